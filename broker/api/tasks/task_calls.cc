// TaskService.

#include <utility>

#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "broker/api/tasks/task_reader.h"
#include "broker/api/tasks/task_walk.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

void ShowResult(const Api&, const EnqueueReply& reply, v1::EnqueueResponse* response) {
  for (const EnqueueResult& result : reply.results) ToProto(result, response->mutable_result());
}

void ShowResults(const Api&, const EnqueueReply& reply, v1::EnqueueManyResponse* response) {
  for (const EnqueueResult& result : reply.results) ToProto(result, response->add_results());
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
  const TaskParts parts = {.payload = request.include_payload(), .attempts = true, .result = true};
  ReadTask(api, call, request, [response, parts](const TaskSnapshot& snapshot, TaskReader* reader) {
    return reader->Read(snapshot, parts, response->mutable_task());
  });
}

absl::Status ShowPage(const TaskFilter& filter, TaskPage page, v1::ListTasksResponse* response) {
  if (page.input_missing) {
    return BadField(FieldPath("filter.states"),
                    fmt::format("are those of finished tasks, of which this queue keeps no tag, key, group and "
                                "payload; `penstock queue update {} --keep-input yes` keeps them from then on",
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
    call.End(page.ok() ? ShowPage(*filter, *std::move(page), response) : page.status());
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

}  // namespace

std::vector<Method> TaskMethods() {
  return {
      Unaudited(ByCore<v1::EnqueueRequest, v1::EnqueueResponse, EnqueueReply>(kChanges, Right::kEnqueue, ShowResult)),
      Unaudited(ByCore<v1::EnqueueManyRequest, v1::EnqueueManyResponse, EnqueueReply>(kChanges, Right::kEnqueue,
                                                                                      ShowResults)),
      Unaudited(BothWays<v1::EnqueueStreamRequest, v1::EnqueueStreamResponse>(kChanges, Right::kEnqueue)),
      Shared(Unary<v1::GetTaskRequest, v1::GetTaskResponse>(kAsks, Right::kRead, GetTask)),
      Shared(Unary<v1::ListTasksRequest, v1::ListTasksResponse>(kAsks, Right::kRead, ListTasks)),
      Unary<v1::WaitTaskRequest, v1::WaitTaskResponse>(kAsks, Right::kReadPayloads, WaitTask),
      Stream<v1::WatchTaskRequest, v1::WatchTaskResponse>(kAsks, Right::kRead, WatchTask),
      Shared(Unary<v1::ListTaskLogLinesRequest, v1::ListTaskLogLinesResponse>(kAsks, Right::kRead, ListTaskLogLines)),
      Unary<v1::UpdateTaskRequest, v1::UpdateTaskResponse>(kChanges, Right::kOperate, UpdateTask),
      ByCore<v1::DeleteTaskRequest, v1::DeleteTaskResponse>(kChanges, Right::kOperate),
      Shared(ByCore<v1::ExplainTaskRequest, v1::ExplainTaskResponse, ExplainReply>(
          kAsks, Right::kRead, [](auto&, auto& reply, auto* out) { ToProto(reply, out); })),
      Stream<v1::SubscribeTasksRequest, v1::SubscribeTasksResponse>(kAsks, Right::kRead, SubscribeTasks),
      ByCore<v1::CancelTaskRequest, v1::CancelTaskResponse, CancelReply>(
          kChanges, Right::kOperate, [](auto&, auto& reply, auto* out) { out->set_state(ToProto(reply.state)); }),
      ByCore<v1::RetryTaskRequest, v1::RetryTaskResponse, RetryReply>(
          kChanges, Right::kOperate,
          [](auto&, auto& reply, auto* out) { SetTimestamp(reply.run_time, out->mutable_run_time()); }),
      Unary<v1::RerunTaskRequest, v1::RerunTaskResponse>(kChanges, Right::kEnqueue, RerunTask),
      Unary<v1::CreateResultLinkRequest, v1::CreateResultLinkResponse>(kChanges, Right::kReadPayloads,
                                                                       CreateResultLink),
  };
}

}  // namespace penstock::broker
