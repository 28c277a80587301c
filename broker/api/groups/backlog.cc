#include "broker/api/groups/backlog.h"

#include <utility>

#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "common/clock.h"

namespace penstock::broker::groups {
namespace {

void ScanGroups(Api& api, GroupBacklogCommand command, absl::Duration deadline, v1::GetQueueResponse* response,
                Call& call) {
  auto on_reply = [&api, queue = command.queue, deadline, response, &call](Reply reply) {
    auto* scan = std::get_if<Scan>(&reply.value);
    if (scan == nullptr) return call.End(reply.status);
    if (call.IsGone()) return call.End(CallerIsGone());
    if (!scan->complete) return ScanGroups(api, {Ticket(), queue, std::move(*scan)}, deadline, response, call);
    for (const Backlog& backlog : scan->top) {
      v1::GroupStats* out = response->add_groups();
      out->set_group(backlog.group);
      out->set_available(backlog.available);
      SetDuration(backlog.oldest_age, out->mutable_oldest_age());
    }
    call.End(absl::OkStatus());
  };
  Ask(api.context.door, api.context.tickets, std::move(command), kSmallCommandBytes, std::move(on_reply),
      deadline - ElapsedNow());
}

}  // namespace

void ShowBacklogs(Api& api, const std::string& queue, v1::GetQueueResponse* response, Call& call) {
  ScanGroups(api, {Ticket(), queue, Scan()}, ElapsedNow() + call.Patience(), response, call);
}

}  // namespace penstock::broker::groups
