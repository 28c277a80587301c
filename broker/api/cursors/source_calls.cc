// SourceService.

#include <unistd.h>

#include <array>
#include <string>
#include <utility>
#include <variant>

#include "broker/api/calls.h"
#include "broker/api/cursors/convert.h"
#include "broker/api/uids/reject_rows.h"
#include "broker/api/workflows/permissions.h"
#include "common/crypto/digest.h"

namespace penstock::broker {
namespace {

std::string CursorPageToken(const v1::SourceCursor& cursor) { return cursors::CursorId(cursor.name(), cursor.queue()); }

void ShowCursor(const cursors::Cursor& cursor, v1::SourceCursor* out) {
  out->set_queue(cursor.queue);
  out->set_name(cursor.name);
  out->set_version(cursor.version);
  out->set_value(cursor.value);
  out->set_value_before_reset(cursor.value_before_reset);
  out->set_description(cursor.description);
  SetTimestamp(cursor.update_time, out->mutable_update_time());
  out->set_task_count(cursor.task_count);
  if (cursor.seek.version == 0) return;
  v1::CursorSeek& seek = *out->mutable_seek();
  seek.set_version(cursor.seek.version);
  seek.set_pending(cursor.seek.pending);
  seek.set_error(cursor.seek.error);
  seek.set_description(cursor.seek.description);
  if (!cursor.seek.target.empty() && !seek.mutable_target()->ParseFromString(cursor.seek.target)) seek.clear_target();
}

void ShowSource(const cursors::Source& source, v1::Source* out) {
  out->set_name(source.name);
  out->set_queue(source.queue);
  out->set_kind(source.kind);
  out->set_multi_queue(source.multi_queue);
  out->set_state(static_cast<v1::SourceState>(source.state));
  out->set_message(source.message);
  for (const cursors::RelayReport& report : source.relays) {
    v1::RelayReport& relay = *out->add_relays();
    relay.set_instance(report.instance);
    relay.set_state(static_cast<v1::SourceState>(report.state));
    relay.set_message(report.message);
  }
  for (const cursors::Gap& gap : source.gaps) {
    v1::SourceGap& shown = *out->add_gaps();
    shown.set_number(gap.number);
    SetTimestamp(gap.time, shown.mutable_time());
    shown.set_message(gap.message);
  }
}

void ShowSourcePage(const cursors::Page& page, v1::ListCursorsResponse* response) {
  for (const cursors::Cursor& cursor : page.items) ShowCursor(cursor, response->add_cursors());
  if (page.more) response->set_next_page_token(CursorPageToken(*response->cursors().rbegin()));
}

void ShowSourcePage(const cursors::Page& page, v1::ListSourcesResponse* response) {
  const size_t shown = FillPage(page.sources, response->mutable_sources(), ShowSource);
  if (!page.more && shown == page.sources.size()) return;
  const cursors::Source& last = page.sources[shown - 1];
  response->set_next_page_token(cursors::CursorId(last.name, last.queue));
}

void ShowAdvancedCursor(const Api&, const EnqueueReply& reply, v1::AdvanceCursorResponse* response) {
  response->set_version(reply.cursor_version);
  ToProto(reply, response->mutable_results());
}

// The core filters the list, so that a page token never names another team's cursor.
template <class Request, class Response>
void ListVisible(Api& api, const Request& request, Response* response, Call& call) {
  absl::StatusOr<cursors::ListCommand> command = ToCommand(request, api.context.limits);
  if (!command.ok()) return call.End(command.status());
  if (const auto pass = call.pass()) {
    command->visible = [pass](std::string_view queue) { return HasAnyRight(pass->grant, queue); };
  }
  const auto respond = [response, &call](const Reply& reply) {
    if (const auto* page = std::get_if<cursors::Page>(&reply.value)) ShowSourcePage(*page, response);
    call.End(reply.status);
  };
  Ask(api.context.door, api.context.tickets, *std::move(command), kSmallCommandBytes, respond, call.Patience());
}

// An outbox has no queue of its own, so it belongs to the team that its relay enqueues for.
std::string FirstEnqueuePattern(const Pass* pass) {
  if (pass == nullptr) return std::string(kAllQueues);
  for (const AccessRule& rule : *pass->grant.rules) {
    if (rule.rights.Has(Right::kEnqueue) && !rule.queues.empty()) return rule.queues.front();
  }
  return std::string(kAllQueues);
}

// An in-memory broker gets a new key at each start, so its address identifies it instead.
std::string SourceOwner(const Api& api, const std::string& id) {
  constexpr size_t kOwnerDigits = 24;
  std::string seed = api.signing_key.Seal("source owner", id);
  if (const v1::BrokerStatus broker = api.facts.Read(); broker.data_dir() == "(memory)" && !broker.web_url().empty()) {
    std::array<char, 256> host = {};
    gethostname(host.data(), host.size() - 1);
    seed = host.data() + broker.web_url() + id;
  }
  return HexSha256(seed).substr(0, kOwnerDigits);
}

void ReportSource(Api& api, const v1::ReportSourceRequest& request, v1::ReportSourceResponse* response, Call& call) {
  const std::shared_ptr<const Pass> pass = call.pass();
  auto command = ToReportCommand(request, api.context.limits, pass == nullptr ? "" : pass->grant.name);
  if (!command.ok()) return call.End(command.status());
  if (command->queue.empty()) command->queue = FirstEnqueuePattern(pass.get());
  auto respond = [&api, response, &call, id = cursors::CursorId(request.name(), request.queue())](const Reply& reply) {
    if (!reply.status.ok()) return call.End(reply.status);
    response->set_owner(SourceOwner(api, id));
    api.signing_key.Keep([&call](const absl::Status& kept) { call.End(kept); });
  };
  Ask(api.context.door, api.context.tickets, *std::move(command), kSmallCommandBytes + request.ByteSizeLong(),
      std::move(respond), call.Patience());
}

// --- scopes and routes ---

void ClaimAdvanceCursor(const v1::AdvanceCursorRequest& request, Claim* claim) {
  claim->queues = {request.queue()};
  for (const v1::TaskSpec& task : request.tasks()) {
    if (claim->queues.back() != task.queue()) claim->queues.push_back(task.queue());
    if (task.has_workflow()) workflows::ClaimGraph(task, claim);
    ClaimCache(task, claim);
    ClaimEnqueuedSignal(task, claim);
  }
}

// A producer reads its cursors with only the enqueue permission.
void ClaimGetCursor(const v1::GetCursorRequest& request, Claim* claim) {
  claim->queues = {request.queue()};
  claim->any_right = true;
}

void ClaimListCursors(const google::protobuf::Message&, Claim* claim) { claim->any_right = true; }

void ClaimReportSource(const v1::ReportSourceRequest& request, Claim* claim) {
  if (!request.queue().empty()) claim->queues = {request.queue()};
}

absl::Status MergeCursors(const v1::ListCursorsRequest& request, const PartAnswers& answers, const ApiLimits& limits,
                          v1::ListCursorsResponse* out) {
  return MergePages(request, answers, limits, &v1::ListCursorsResponse::mutable_cursors, CursorPageToken, out);
}

}  // namespace

std::vector<Method> SourceMethods() {
  return {
      Unaudited(ByCore<v1::AdvanceCursorRequest, v1::AdvanceCursorResponse, EnqueueReply>(
          kChanges, Right::kEnqueue, scope::Of<ClaimAdvanceCursor>(), route::ByQueue(), ShowAdvancedCursor)),
      uids::RejectRowsMethod(),
      ByCore<v1::GetCursorRequest, v1::GetCursorResponse, cursors::Page>(
          kAsks, Right::kRead, scope::Of<ClaimGetCursor>(), route::ByQueue(),
          [](auto&, auto& page, auto* out) { ShowCursor(page.items.front(), out->mutable_cursor()); }),
      Unary<v1::ListCursorsRequest, v1::ListCursorsResponse>(
          kAsks, Right::kRead, scope::Of<ClaimListCursors, ScopeRule::Visibility::kFilteredByHandler>(),
          route::FanOut<MergeCursors>(), ListVisible),
      ByCore<v1::ResetCursorRequest, v1::ResetCursorResponse, cursors::Page>(
          kChanges, Right::kAdminister, scope::Queue(), route::ByQueue(),
          [](auto&, auto& page, auto* out) { out->set_version(page.items.front().version); }),
      ByCore<v1::DeleteCursorRequest, v1::DeleteCursorResponse>(kChanges, Right::kAdminister, scope::Queue(),
                                                                route::ByQueue()),
      ByCore<v1::SeekCursorRequest, v1::SeekCursorResponse, cursors::Page>(
          kChanges, Right::kAdminister, scope::Queue(), route::ByQueue(),
          [](auto&, auto& page, auto* out) { out->set_version(page.items.front().version); }),
      Unaudited(Unary<v1::ReportSourceRequest, v1::ReportSourceResponse>(
          kChanges, Right::kEnqueue, scope::Of<ClaimReportSource, ScopeRule::Visibility::kNoQueueData>(),
          route::FirstPartition(), ReportSource)),
      Unary<v1::ListSourcesRequest, v1::ListSourcesResponse>(
          kAsks, Right::kRead, scope::Of<ClaimListCursors, ScopeRule::Visibility::kFilteredByHandler>(),
          route::FirstPartition(), ListVisible),
      ByCore<v1::AcknowledgeGapsRequest, v1::AcknowledgeGapsResponse>(kChanges, Right::kAdminister, scope::Queue(),
                                                                      route::FirstPartition()),
      ByCore<v1::DeleteSourceRequest, v1::DeleteSourceResponse>(kChanges, Right::kAdminister, scope::Queue(),
                                                                route::FirstPartition()),
  };
}

}  // namespace penstock::broker
