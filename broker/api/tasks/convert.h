#ifndef PENSTOCK_BROKER_API_TASKS_CONVERT_H_
#define PENSTOCK_BROKER_API_TASKS_CONVERT_H_

// What services call, in the core's words and back: TaskService. Every field of a request is checked here and nowhere
// else. convert_worker.h does the same for WorkerService, convert_queue.h for AdminService.

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/api/api_limits.h"
#include "broker/api/fields.h"
#include "broker/core/command.h"
#include "broker/core/effects.h"
#include "common/status.h"
#include "penstock/v1/task.pb.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker {

// Of texts that callers, or the broker, name what they repeat by; the first byte keeps their kinds apart.
RequestId HashId(std::string_view bytes);
// Of the field `request_id` of a unary call; it may be empty.
absl::StatusOr<RequestId> CallId(const std::string& request_id, const ApiLimits& limits);

// A command and about what it holds in memory, for the mailbox's limit.
template <class CommandType>
struct Sized {
  CommandType command;
  size_t bytes = 0;
};

// The views of the command point into one buffer, which it keeps alive; the request may be used again at once. `now` is
// wall time.
absl::StatusOr<Sized<EnqueueCommand>> ToCommand(const v1::EnqueueRequest& request, const ApiLimits& limits, Time now);
absl::StatusOr<Sized<EnqueueCommand>> ToCommand(const v1::EnqueueManyRequest& request, const ApiLimits& limits,
                                                Time now);
// A frame of the producer with this id.
absl::StatusOr<Sized<EnqueueCommand>> ToCommand(const v1::EnqueueStreamRequest& request, std::string_view producer_id,
                                                const ApiLimits& limits, Time now);

// The field `tasks` of a batch, which must not be empty.
absl::StatusOr<Sized<EnqueueCommand>> ConvertMany(const google::protobuf::RepeatedPtrField<v1::TaskSpec>& tasks,
                                                  const ApiLimits& limits, Time now);

inline constexpr size_t kProducerIdBytes = 16;

// Tasks of a message that is none of the above, checked as for an enqueue: one, or the elements of a list.
absl::StatusOr<Sized<EnqueueCommand>> ToTasks(const FieldPath& field, const v1::TaskSpec& spec, const ApiLimits& limits,
                                              Time now);
absl::StatusOr<Sized<EnqueueCommand>> ToTasks(const FieldPath& field,
                                              const google::protobuf::RepeatedPtrField<v1::TaskSpec>& specs,
                                              const ApiLimits& limits, Time now);
// Like ToTasks, for the updated spec of a stored task, which may have a parent.
absl::StatusOr<Sized<EnqueueCommand>> ToUpdatedTask(const FieldPath& field, const v1::TaskSpec& spec,
                                                    const ApiLimits& limits, Time now);
// Raises limits.headers to the size of a stored task's headers. SQS attributes and the broker's own headers can exceed
// it.
void AllowStoredHeaders(const v1::TaskSpec& stored, ApiLimits* limits);
// Checks all fields of a new task except its queue, type and workflow.
absl::Status CheckTaskOptions(const FieldPath& at, const v1::TaskSpec& spec, const ApiLimits& limits, Time now);

// How long a call waits for which task.
struct TaskWait {
  TaskId task;
  Span timeout = 0;
};
absl::StatusOr<TaskWait> ToWait(const v1::WaitTaskRequest& request, const ApiLimits& limits);
// The states are the edge's to look at (rpc/subscribe_stream.cc).
absl::StatusOr<SubscribeCommand> ToCommand(const v1::SubscribeTasksRequest& request, const ApiLimits& limits);
absl::StatusOr<CancelTaskCommand> ToCommand(const v1::CancelTaskRequest& request, const ApiLimits& limits);

// Of requests that name a task, and nothing else for the core.
template <class Command, class Request>
absl::StatusOr<Command> ToTaskCommand(const Request& request) {
  Command command;
  ASSIGN_OR_RETURN(command.task, CheckTaskId(FieldPath("task_id"), request.task_id()));
  return command;
}
inline auto ToCommand(const v1::GetTaskRequest& request, const ApiLimits&) {
  return ToTaskCommand<GetTaskCommand>(request);
}
inline auto ToCommand(const v1::ListTaskLogLinesRequest& request, const ApiLimits&) {
  return ToTaskCommand<GetTaskCommand>(request);
}
inline auto ToCommand(const v1::ExplainTaskRequest& request, const ApiLimits&) {
  return ToTaskCommand<ExplainTaskCommand>(request);
}
inline auto ToCommand(const v1::RetryTaskRequest& request, const ApiLimits&) {
  auto command = ToTaskCommand<RetryTaskCommand>(request);
  if (command.ok()) command->force = request.force();
  return command;
}

absl::StatusOr<RetryPolicyChange> ToRetryPolicyChange(const FieldPath& field, const v1::RetryPolicy& policy,
                                                      const ApiLimits& limits);
void ToProto(const RetryPolicy& policy, v1::RetryPolicy* out);

void ToProto(const EnqueueResult& result, v1::EnqueueResult* out);
// REQUIRES: `out` is empty.
void ToProto(const EnqueueReply& reply, google::protobuf::RepeatedPtrField<v1::EnqueueResult>* out);
void ToProto(const ExplainReply& explain, v1::ExplainTaskResponse* out);
// REQUIRES: it is known.
void ToProto(const SpanEstimate& estimate, v1::TimeEstimate* out);
inline v1::TaskState ToProto(State state) { return static_cast<v1::TaskState>(state); }

// Refuses a queue of another partition than that of `limits`.
absl::Status CheckPartition(const FieldPath& field, std::string_view queue, const ApiLimits& limits);

// page_size as it counts: the default for 0.
absl::StatusOr<uint32_t> ToPageSize(int32_t page_size, const ApiLimits& limits);
// The page of a list in the order of names: its token is the last name of the page before. `method`: that lists them.
template <class Command, class Request>
absl::StatusOr<Command> ToNamePage(const Request& request, std::string_view method, const ApiLimits& limits) {
  Command command;
  ASSIGN_OR_RETURN(command.limit, ToPageSize(request.page_size(), limits));
  std::string_view name = request.page_token();
  if (name.ends_with('@')) name.remove_suffix(1);  // starts at the qualified forms of a name
  // There may be longer names than new ones can be.
  if (!request.page_token().empty() && !CheckQualifiedName(FieldPath("page_token"), name, ApiLimits().name).ok()) {
    return BadField(FieldPath("page_token"),
                    "is invalid; use the next_page_token that " + std::string(method) + " returned");
  }
  command.after = request.page_token();
  return command;
}
// Of a request that names something, and no more.
template <class Command, class Verb, class Request>
absl::StatusOr<Command> ToNamedCommand(Verb verb, const Request& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckQualifiedName(FieldPath("name"), request.name(), limits.name));
  Command command;
  command.verb = verb;
  command.name = request.name();
  return command;
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_TASKS_CONVERT_H_
