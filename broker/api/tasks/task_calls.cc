// TaskService.

#include <algorithm>
#include <utility>

#include "broker/api/calls.h"
#include "broker/api/erasure/delete_calls.h"
#include "broker/api/fields.h"
#include "broker/api/lookup/task_key.h"
#include "broker/api/lookup/task_type.h"
#include "broker/api/result_cache/convert.h"
#include "broker/api/search/search_calls.h"
#include "broker/api/spool/enqueue.h"
#include "broker/api/tasks/seen_task.h"
#include "broker/api/tasks/task_reader.h"
#include "broker/api/tasks/task_walk.h"
#include "broker/api/tasks/wait_tasks.h"
#include "broker/api/workflows/permissions.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

void ShowResult(const Api&, const EnqueueReply& reply, v1::EnqueueResponse* response) {
  for (const EnqueueResult& result : reply.results) ToProto(result, response->mutable_result());
  for (const result_cache::LookupReply& lookup : reply.cache_lookups) {
    result_cache::ShowLookup(lookup, response->mutable_result()->mutable_cache());
  }
}

void EnqueueMany(Api& api, const v1::EnqueueManyRequest& request, v1::EnqueueManyResponse* response, Call& call) {
  if (request.has_spool()) return spool::Enqueue(api, request, response, call);
  AskThen<EnqueueReply>(api, call, request, [response, &call](const EnqueueReply& reply) {
    ToProto(reply, response->mutable_results());
    call.End(absl::OkStatus());
  });
}

// Asks the core for a task, then calls `read` in the pool with what it said and a reader of the store as it then was.
template <class Request, class Read>
void ReadTask(Api& api, Call& call, const Request& request, Read read) {
  AskThen<TaskReply>(api, call, request, [&api, &call, read](TaskReply reply) {
    ReadThenEnd(api, call,
                [read, snapshot = std::move(reply.snapshot)](TaskReader* reader) { return read(snapshot, reader); });
  });
}

void GetTask(Api& api, const v1::GetTaskRequest& request, v1::GetTaskResponse* response, Call& call) {
  const TaskParts parts = {
      .payload = request.include_payload(), .attempts = true, .result = true, .as_failed = AsFailed::kOnceCompleted};
  ReadTask(api, call, request, [&request, response, parts](const TaskSnapshot& snapshot, TaskReader* reader) {
    RETURN_IF_ERROR(reader->Read(snapshot, parts, response->mutable_task()));
    return lookup::CheckType(request.type(), response->task());
  });
}

std::string CanonicalTaskId(std::string_view id) { return TaskId::Parse(id).value_or(TaskId()).ToString(); }

void ExplainTask(Api& api, const v1::ExplainTaskRequest& request, v1::ExplainTaskResponse* response, Call& call) {
  AskThen<ExplainReply>(api, call, request, [&request, response, &call](const ExplainReply& reply) {
    ToProto(reply, response);
    response->set_task_id(CanonicalTaskId(request.task_id()));
    call.End(absl::OkStatus());
  });
}

void CancelTask(Api& api, const v1::CancelTaskRequest& request, v1::CancelTaskResponse* response, Call& call) {
  AskThen<CancelReply>(api, call, request, [response, &call](const CancelReply& reply) {
    response->set_state(ToProto(reply.state));
    response->set_task_id(reply.task.ToString());
    call.End(absl::OkStatus());
  });
}

absl::Status ShowPage(const TaskFilter& filter, TaskPage& page, v1::ListTasksResponse* response) {
  if (page.input_missing) {
    return BadField(FieldPath("filter.states"),
                    fmt::format("selects finished tasks, but this queue does not retain their payloads; run "
                                "`penstock queue update {} --keep-input yes` to retain them for future tasks",
                                filter.queue()));
  }
  for (v1::Task& task : page.tasks) *response->add_tasks() = std::move(task);
  if (!page.at_end) response->set_next_page_token(page.next.ToString());
  return absl::OkStatus();
}

void ListTasks(Api& api, const v1::ListTasksRequest& request, v1::ListTasksResponse* response, Call& call) {
  const absl::StatusOr<TaskListing> listing = ToListing(request, api.context.limits);
  if (!listing.ok()) return call.End(listing.status());
  const auto answer = [response, &call, filter = listing->filter](absl::StatusOr<TaskPage> page) {
    call.End(page.ok() ? ShowPage(*filter, *page, response) : page.status());
  };
  TaskWalk::Start(TaskSourceOf(api.context), listing->filter, listing->from, listing->page_size, answer);
}

void ListTaskLogLines(Api& api, const v1::ListTaskLogLinesRequest& request, v1::ListTaskLogLinesResponse* response,
                      Call& call) {
  const uint64_t after_position = request.after_position();
  ReadTask(api, call, request, [response, after_position](const TaskSnapshot& snapshot, TaskReader* reader) {
    v1::Task task;  // only whether there is one
    RETURN_IF_ERROR(reader->Read(snapshot, {}, &task));
    return reader->ReadLog(snapshot.task, after_position, response);
  });
}

// --- scopes and routes ---

void ClaimEnqueue(const v1::EnqueueRequest& request, Claim* claim) {
  claim->queues = {request.task().queue()};
  workflows::ClaimGraph(request.task(), claim);
  ClaimCache(request.task(), claim);
  ClaimEnqueuedSignal(request.task(), claim);
  ClaimReplacement(request.task(), claim);
}

constexpr auto kClaimQueuesOfTasks = [](const auto& request, Claim* claim) {
  for (const v1::TaskSpec& task : request.tasks()) {
    if (claim->queues.empty() || claim->queues.back() != task.queue()) claim->queues.push_back(task.queue());
    if (task.has_workflow()) workflows::ClaimGraph(task, claim);
    ClaimCache(task, claim);
    ClaimEnqueuedSignal(task, claim);
    ClaimReplacement(task, claim);
  }
};

void ClaimEnqueueMany(const v1::EnqueueManyRequest& request, Claim* claim) {
  kClaimQueuesOfTasks(request, claim);
  for (const v1::FollowingEnqueue& next : request.following()) kClaimQueuesOfTasks(next, claim);
}

void ClaimListTasks(const v1::ListTasksRequest& request, Claim* claim) { ClaimTaskFilter(request.filter(), claim); }

void ClaimGetTask(const v1::GetTaskRequest& request, Claim* claim) {
  claim->subject = {&kTaskResource, request.task_id()};
  if (request.include_payload()) claim->rights.push_back(Right::kReadPayloads);
}

void ClaimWaitTask(const v1::WaitTaskRequest& request, Claim* claim) {
  claim->subject = {&kAwaitedTaskResource, request.task_id()};
  claim->or_producer = true;
}

void ClaimWatchTask(const v1::WatchTaskRequest& request, Claim* claim) {
  claim->subject = {&kAwaitedTaskResource, request.task_id()};
}

void ClaimUpdateTask(const v1::UpdateTaskRequest& request, Claim* claim) {
  claim->subject = {&kTaskResource, request.task_id()};
  const v1::TaskSpec& spec = request.spec();
  const auto& paths = request.update_mask().paths();
  const auto named = [&](const char* field) {
    return std::any_of(paths.begin(), paths.end(), [&](const std::string& path) { return path.starts_with(field); });
  };
  // Another payload makes another task.
  if (!spec.payload().empty() || !spec.headers().empty() || named("payload") || named("headers")) {
    claim->rights.push_back(Right::kEnqueue);
  }
  // In another queue its payload might be read.
  if (!spec.queue().empty()) {
    claim->rights.push_back(Right::kReadPayloads);
    claim->enqueues_into = spec.queue();
  }
}

// The tasks that fill a throttle may belong to other queues.
void FilterExplanation(const Grant&, v1::ExplainTaskResponse* response) {
  for (v1::WaitReason& reason : *response->mutable_reasons()) {
    if (!reason.throttle().empty()) reason.clear_task_ids();
  }
}

}  // namespace

std::vector<Method> TaskMethods() {
  return {
      Unaudited(ByCore<v1::EnqueueRequest, v1::EnqueueResponse, EnqueueReply>(
          kChanges, Right::kSubmit, scope::Of<ClaimEnqueue>(), route::ByQueue(), ShowResult)),
      Unaudited(Unary<v1::EnqueueManyRequest, v1::EnqueueManyResponse>(
          kChanges, Right::kSubmit, scope::Of<ClaimEnqueueMany>(), route::ByQueue(), EnqueueMany)),
      Unaudited(BothWays<v1::EnqueueStreamRequest, v1::EnqueueStreamResponse>(
          kChanges, Right::kSubmit, scope::Of<kClaimQueuesOfTasks>(), route::ByPartitionField())),
      lookup::ByIdOrKey<v1::GetTaskRequest>(Shared(Unary<v1::GetTaskRequest, v1::GetTaskResponse>(
          kAsks, Right::kRead, scope::Of<ClaimGetTask>(), route::ByTask(), GetTask))),
      Shared(Unary<v1::ListTasksRequest, v1::ListTasksResponse>(kAsks, Right::kRead, scope::Of<ClaimListTasks>(),
                                                                route::ByQueue(), ListTasks)),
      search::SearchTasksMethod(),
      lookup::ByIdOrKey<v1::WaitTaskRequest>(LongPoll(Unary<v1::WaitTaskRequest, v1::WaitTaskResponse>(
          kAsks, Right::kReadPayloads, scope::Of<ClaimWaitTask>(), route::ByTask(), WaitTask))),
      WaitTasksMethod(),
      lookup::ByIdOrKey<v1::WatchTaskRequest>(Stream<v1::WatchTaskRequest, v1::WatchTaskResponse>(
          kAsks, Right::kRead, scope::Of<ClaimWatchTask>(), route::ByTask(), WatchTask)),
      Shared(Unary<v1::ListTaskLogLinesRequest, v1::ListTaskLogLinesResponse>(kAsks, Right::kRead, scope::Task(),
                                                                              route::ByTask(), ListTaskLogLines)),
      Unary<v1::UpdateTaskRequest, v1::UpdateTaskResponse>(kChanges, Right::kOperate, scope::Of<ClaimUpdateTask>(),
                                                           route::ByTask(), UpdateTask),
      CheckingSeen<v1::DeleteTaskRequest>(erasure::DeleteTaskMethod()),
      erasure::PreviewDeleteTaskMethod(),
      lookup::ByIdOrKey<v1::ExplainTaskRequest>(Shared(lookup::CheckingType<v1::ExplainTaskRequest>(Unary(
          kAsks, Right::kRead, scope::Filtered<scope::Task, FilterExplanation>(), route::ByTask(), ExplainTask)))),
      Stream<v1::SubscribeTasksRequest, v1::SubscribeTasksResponse>(kAsks, Right::kRead, scope::Queue(),
                                                                    route::ByQueue(), SubscribeTasks),
      lookup::ByIdOrKey<v1::CancelTaskRequest>(
          lookup::CheckingType<v1::CancelTaskRequest>(CheckingSeen<v1::CancelTaskRequest>(
              Unary(kChanges, Right::kOperate, scope::Task(), route::ByTask(), CancelTask)))),
      CheckingSeen<v1::RetryTaskRequest>(ByCore<v1::RetryTaskRequest, v1::RetryTaskResponse, RetryReply>(
          kChanges, Right::kOperate, scope::Task(), route::ByTask(),
          [](auto&, auto& reply, auto* out) { SetTimestamp(reply.run_time, out->mutable_run_time()); })),
      CheckingSeen<v1::RerunTaskRequest>(Unary<v1::RerunTaskRequest, v1::RerunTaskResponse>(
          kChanges, Right::kEnqueue, scope::Task(), route::ByTask(), RerunTask)),
      Unary<v1::CreateResultLinkRequest, v1::CreateResultLinkResponse>(kChanges, Right::kReadPayloads, scope::Task(),
                                                                       route::ByTask(), CreateResultLink),
      ByCore<v1::GetCachedResultRequest, v1::GetCachedResultResponse, result_cache::CachedResult>(
          kAsks, Right::kReadPayloads, scope::Queue(), route::ByQueue(),
          [](auto&, auto& reply, auto* out) { result_cache::ShowCachedResult(reply, out->mutable_cached()); }),
      ByCore<v1::InvalidateCacheRequest, v1::InvalidateCacheResponse, result_cache::InvalidateReply>(
          kChanges, Right::kOperate, scope::Queue(), route::ByQueue(),
          [](auto&, auto& reply, auto* out) { out->set_found(reply.found); }),
  };
}

}  // namespace penstock::broker
