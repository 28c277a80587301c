// SourceService.

#include <string>
#include <utility>
#include <variant>

#include "broker/api/calls.h"
#include "broker/api/cursors/convert.h"
#include "broker/api/workflows/permissions.h"

namespace penstock::broker {
namespace {

std::string CursorPageToken(const v1::SourceCursor& cursor) { return cursors::CursorId(cursor.name(), cursor.queue()); }

void ShowCursor(const cursors::Cursor& cursor, v1::SourceCursor* out) {
  out->set_queue(cursor.queue);
  out->set_name(cursor.name);
  out->set_version(cursor.version);
  out->set_value(cursor.value);
  out->set_description(cursor.description);
  SetTimestamp(cursor.update_time, out->mutable_update_time());
  out->set_task_count(cursor.task_count);
}

void ShowAdvancedCursor(const Api&, const EnqueueReply& reply, v1::AdvanceCursorResponse* response) {
  response->set_version(reply.cursor_version);
  ToProto(reply, response->mutable_results());
}

// The core filters the list, so that a page token never names another team's cursor.
void ListCursors(Api& api, const v1::ListCursorsRequest& request, v1::ListCursorsResponse* response, Call& call) {
  absl::StatusOr<cursors::ListCommand> command = ToCommand(request, api.context.limits);
  if (!command.ok()) return call.End(command.status());
  if (const auto pass = call.pass()) {
    command->visible = [pass](std::string_view queue) { return HasAnyRight(pass->grant, queue); };
  }
  const auto respond = [response, &call](const Reply& reply) {
    if (const auto* page = std::get_if<cursors::Page>(&reply.value)) {
      for (const cursors::Cursor& cursor : page->items) ShowCursor(cursor, response->add_cursors());
      if (page->more) response->set_next_page_token(CursorPageToken(*response->cursors().rbegin()));
    }
    call.End(reply.status);
  };
  Ask(api.context.door, api.context.tickets, *std::move(command), kSmallCommandBytes, respond, call.Patience());
}

// --- scopes and routes ---

void ClaimAdvanceCursor(const v1::AdvanceCursorRequest& request, Claim* claim) {
  claim->queues = {request.queue()};
  for (const v1::TaskSpec& task : request.tasks()) {
    if (claim->queues.back() != task.queue()) claim->queues.push_back(task.queue());
    if (task.has_workflow()) workflows::ClaimGraph(task, claim);
    ClaimCache(task, claim);
  }
}

// A producer reads its cursors with only the enqueue permission.
void ClaimGetCursor(const v1::GetCursorRequest& request, Claim* claim) {
  claim->queues = {request.queue()};
  claim->any_right = true;
}

void ClaimListCursors(const v1::ListCursorsRequest&, Claim* claim) { claim->any_right = true; }

absl::Status MergeCursors(const v1::ListCursorsRequest& request, const PartAnswers& answers, const ApiLimits& limits,
                          v1::ListCursorsResponse* out) {
  return MergePages(request, answers, limits, &v1::ListCursorsResponse::mutable_cursors, CursorPageToken, out);
}

}  // namespace

std::vector<Method> SourceMethods() {
  return {
      Unaudited(ByCore<v1::AdvanceCursorRequest, v1::AdvanceCursorResponse, EnqueueReply>(
          kChanges, Right::kEnqueue, scope::Of<ClaimAdvanceCursor>(), route::ByQueue(), ShowAdvancedCursor)),
      ByCore<v1::GetCursorRequest, v1::GetCursorResponse, cursors::Page>(
          kAsks, Right::kRead, scope::Of<ClaimGetCursor>(), route::ByQueue(),
          [](auto&, auto& page, auto* out) { ShowCursor(page.items.front(), out->mutable_cursor()); }),
      Unary<v1::ListCursorsRequest, v1::ListCursorsResponse>(
          kAsks, Right::kRead, scope::Of<ClaimListCursors, ScopeRule::Visibility::kFilteredByHandler>(),
          route::FanOut<MergeCursors>(), ListCursors),
      ByCore<v1::ResetCursorRequest, v1::ResetCursorResponse, cursors::Page>(
          kChanges, Right::kAdminister, scope::Queue(), route::ByQueue(),
          [](auto&, auto& page, auto* out) { out->set_version(page.items.front().version); }),
      ByCore<v1::DeleteCursorRequest, v1::DeleteCursorResponse>(kChanges, Right::kAdminister, scope::Queue(),
                                                                route::ByQueue()),
  };
}

}  // namespace penstock::broker
