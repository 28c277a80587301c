#include "broker/api/tasks/update_task.h"

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "broker/api/admin/convert_queue.h"
#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "broker/api/tasks/header_update.h"
#include "broker/api/tasks/task_walk.h"
#include "broker/api/tasks/task_watch.h"
#include "broker/api/ticket_table.h"
#include "broker/api/workflows/permissions.h"
#include "broker/api/workflows/specs.h"
#include "common/spec_update.h"
#include "common/status.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "google/protobuf/field_mask.pb.h"

namespace penstock::broker {
namespace {

// What of a TaskSpec may change while the task waits: all but what it is known by.
const std::vector<std::string_view>& Changeable() {
  static const auto* const fields = [] {
    auto* const all = new std::vector<std::string_view>;
    const google::protobuf::Descriptor& spec = *v1::TaskSpec::descriptor();
    for (int i = 0; i < spec.field_count(); ++i) {
      const std::string_view name = spec.field(i)->name();
      if (name != "type" && name != "unique_key" && name != "key" && name != "workflow" && name != "parent" &&
          name != "cache" && name != "signal" && name != "files")
        all->push_back(name);
    }
    return all;
  }();
  return *fields;
}

bool IsStart(std::string_view field) { return field == "run_time" || field == "delay"; }

// Whether the path names a map entry or a field of the retry policy.
bool IsNestedTaskPath(std::string_view path) {
  const std::string_view field = spec_update::FieldOfPath(path);
  if (path.size() <= field.size() + 1) return false;
  if (field != "retry_policy") return spec_update::IsMap(field);
  return v1::RetryPolicy::descriptor()->FindFieldByName(std::string(path.substr(field.size() + 1))) != nullptr;
}

// One UpdateTask call: reads what the task is, changes what the caller named, and hands the whole to the core. If the
// task was changed in between, it begins again, unless the caller named a revision. Lives until it has answered.
class TaskUpdater final : public std::enable_shared_from_this<TaskUpdater> {
 public:
  TaskUpdater(Api& api, const v1::UpdateTaskRequest& request, v1::UpdateTaskResponse* response, Call& call)
      : api_(api), context_(api.context), request_(request), response_(*response), call_(call) {}

  absl::Status Start() {
    ASSIGN_OR_RETURN(task_, CheckTaskId(FieldPath("task_id"), request_.task_id()));
    if (request_.has_release()) return SetRelease();
    ASSIGN_OR_RETURN(fields_, ChangedFields(request_));
    Try();
    return absl::OkStatus();
  }

 private:
  absl::Status SetRelease() {
    const FieldPath field("release");
    RETURN_IF_ERROR(CheckRelease(field, request_.release()));
    if (request_.spec().ByteSizeLong() != 0 || !request_.update_mask().paths().empty()) {
      return BadField(field, "cannot be combined with changes of the spec; send only the release");
    }
    SetReleaseCommand command{{}, task_, request_.release()};
    if (request_.has_revision()) command.revision = request_.revision();
    command.redrive = request_.retry();
    Ask(context_.door, context_.tickets, std::move(command), kSmallCommandBytes,
        [self = shared_from_this()](const Reply& reply) { self->OnReply(reply); });
    return absl::OkStatus();
  }

  void Try() {
    ReadTaskNow(TaskSourceOf(context_), task_, {.payload = true},
                [self = shared_from_this()](absl::StatusOr<v1::Task> task) {
                  const absl::Status status = task.ok() ? self->Change(*std::move(task)) : task.status();
                  if (!status.ok()) self->call_.End(status);
                });
  }

  absl::Status Change(v1::Task task) {
    switch (task.state()) {
      case v1::TASK_STATE_SCHEDULED:
      case v1::TASK_STATE_AVAILABLE:
      case v1::TASK_STATE_RETRYABLE:
        break;
      case v1::TASK_STATE_DEAD:
        if (request_.retry()) break;
        return absl::FailedPreconditionError("the task is dead; set retry (--retry) to update it and run it again");
      case v1::TASK_STATE_RUNNING:
        return absl::FailedPreconditionError("the task is running and can no longer be changed");
      case v1::TASK_STATE_BLOCKED:
        return absl::FailedPreconditionError("the workflow has started and can no longer be changed");
      default:
        return absl::FailedPreconditionError("the task is finished");
    }
    if (request_.has_revision() && request_.revision() != task.revision()) {
      return absl::AbortedError(fmt::format("the task is at revision {}, not {}: it was modified concurrently",
                                            task.revision(), request_.revision()));
    }
    if (task.spec().has_workflow() || task.spec().has_parent()) RETURN_IF_ERROR(CheckWorkflowChange(task.spec()));
    const bool moves = Changes("queue") && request_.spec().queue() != task.spec().queue();
    ASSIGN_OR_RETURN(Sized<UpdateTaskCommand> sized, ToCommand(request_, fields_, std::move(*task.mutable_spec()),
                                                               context_.limits, context_.WallNow()));
    sized.command.task = task_;
    sized.command.revision = task.revision();
    moves&& call_.caller().dashboard ? PostIfQueueExists(std::move(sized)) : Post(std::move(sized));
    return absl::OkStatus();
  }

  // A program's move creates the queue, as its enqueue does. A name typed into the dashboard is more likely misspelled,
  // which would strand the task without workers.
  void PostIfQueueExists(Sized<UpdateTaskCommand> sized) {
    v1::GetQueueRequest target;
    target.set_name(request_.spec().queue());
    AskCore(api_, call_, target, [self = shared_from_this(), sized = std::move(sized)](const Reply& reply) {
      if (reply.status.ok()) return self->Post(sized);
      if (!absl::IsNotFound(reply.status)) return self->call_.End(reply.status);
      self->call_.End(absl::FailedPreconditionError(
          fmt::format("queue {0} does not exist; correct the name, or run `penstock queue create {0}` first",
                      self->request_.spec().queue())));
    });
  }

  void Post(Sized<UpdateTaskCommand> sized) {
    Ask(context_.door, context_.tickets, std::move(sized.command), sized.bytes,
        [self = shared_from_this()](const Reply& reply) { self->OnReply(reply); });
  }

  bool Changes(std::string_view field) const { return std::count(fields_.begin(), fields_.end(), field) > 0; }

  // The checks that depend on the stored spec of a graph or a child.
  absl::Status CheckWorkflowChange(v1::TaskSpec spec) const {
    const bool moves = Changes("queue") && request_.spec().queue() != spec.queue();
    if (moves && spec.has_parent() && (!spec.key().empty() || spec.has_workflow())) {
      return absl::FailedPreconditionError(
          "a child with a FIFO key or a graph cannot move to another queue, where an ancestor might hold its key");
    }
    const std::shared_ptr<const Pass> pass = call_.pass();
    if (pass == nullptr || !(moves || Changes("payload") || Changes("headers"))) return absl::OkStatus();
    if (moves) spec.set_queue(request_.spec().queue());
    if (moves && spec.has_parent()) RETURN_IF_ERROR(pass->grant.Check(Right::kReadPayloads, spec.queue()));
    return workflows::CheckGraphPermissions(pass->grant, spec);
  }

  void OnReply(const Reply& reply) {
    if (absl::IsAborted(reply.status) && !request_.has_revision() && --tries_left_ > 0) return Try();
    if (!reply.status.ok()) return call_.End(reply.status);
    const auto* update = std::get_if<UpdateReply>(&reply.value);
    if (update == nullptr)
      return call_.End(absl::InternalError("internal error: unexpected response from the broker core"));
    response_.set_revision(update->revision);
    if (update->run_time != 0) SetTimestamp(update->run_time, response_.mutable_run_time());
    call_.End(absl::OkStatus());
  }

  Api& api_;
  ApiContext& context_;
  const v1::UpdateTaskRequest& request_;
  v1::UpdateTaskResponse& response_;
  Call& call_;
  TaskId task_;
  std::vector<std::string> fields_;
  int tries_left_ = 10;
};

}  // namespace

absl::StatusOr<std::vector<std::string>> ChangedFields(const v1::UpdateTaskRequest& request) {
  std::vector<std::string> fields;
  const FieldPath mask("update_mask");
  for (int i = 0; i < request.update_mask().paths_size(); ++i) {
    std::string path = request.update_mask().paths(i);
    if (IsNestedTaskPath(path)) path.resize(path.find('.'));
    if (std::find(Changeable().begin(), Changeable().end(), path) == Changeable().end()) {
      return BadField(FieldPath(mask, "paths", i), fmt::format("'{}' cannot be changed; updatable fields: {}",
                                                               CutEnd(path, 128), fmt::join(Changeable(), ", ")));
    }
    if (std::find(fields.begin(), fields.end(), path) == fields.end()) fields.push_back(path);
  }
  if (!fields.empty()) return fields;
  if (request.spec().has_workflow()) {
    return BadField(FieldPath(FieldPath("spec"), "workflow"), "cannot be changed; enqueue a new workflow instead");
  }
  if (request.spec().has_signal()) {
    return BadField(FieldPath(FieldPath("spec"), "signal"), "is only for an enqueue; use SignalTask");
  }
  if (!request.spec().files().empty()) {
    return BadField(FieldPath(FieldPath("spec"), "files"), "cannot be changed; enqueue a new task instead");
  }
  if (request.spec().has_cache()) {
    return BadField(FieldPath(FieldPath("spec"), "cache"),
                    "cannot be changed; invalidate the key and enqueue a new task");
  }
  for (std::string_view field : Changeable()) {
    if (IsSet(request.spec(), field)) fields.emplace_back(field);
  }
  if (fields.empty()) return BadField(FieldPath("spec"), "nothing to update; set a field, or list one in update_mask");
  return fields;
}

absl::StatusOr<Sized<UpdateTaskCommand>> ToCommand(const v1::UpdateTaskRequest& request,
                                                   const std::vector<std::string>& fields, v1::TaskSpec spec,
                                                   const ApiLimits& limits, Time now) {
  ApiLimits allowed = limits;
  AllowStoredHeaders(spec, &allowed);
  google::protobuf::FieldMask mask;
  for (const std::string& path : request.update_mask().paths()) {
    if (!IsStart(path)) mask.add_paths(path);
  }
  if (request.update_mask().paths().empty()) {
    for (const std::string& field : fields) {
      const bool merges_nothing = field == "retry_policy" && request.spec().retry_policy().ByteSizeLong() == 0;
      if (!IsStart(field) && !merges_nothing) mask.add_paths(field);
    }
  }
  const bool starts_anew = std::any_of(fields.begin(), fields.end(), IsStart);
  if (starts_anew) {
    spec.clear_start();
    mask.add_paths(request.spec().has_delay() ? "delay" : "run_time");
  }
  // Likewise of the two ways to expire, unless both are named: then both have to be right together.
  const auto named = [&](std::string_view field) {
    return std::find(fields.begin(), fields.end(), field) != fields.end();
  };
  if (named("expire_time") && request.spec().has_expire_time()) spec.clear_start_within();
  if (named("start_within") && request.spec().has_start_within()) spec.clear_expire_time();
  // The task would no longer compute what its cache key stands for, or would keep new callers waiting.
  if (starts_anew || named("queue") || named("group") || named("payload") || named("content_type") ||
      named("headers")) {
    spec.clear_cache();
  }
  if (named("headers")) RETURN_IF_ERROR(CheckReservedHeaders(request.spec(), spec));
  spec_update::Apply(request.spec(), mask, &spec);
  workflows::ClearShownType(&spec);
  ASSIGN_OR_RETURN(const Sized<EnqueueCommand> converted, ToUpdatedTask(FieldPath("spec"), spec, allowed, now));
  Sized<UpdateTaskCommand> sized;
  sized.command.changed = converted.command.tasks.front();
  sized.command.redrive = request.retry();
  sized.command.keep_start = !starts_anew;
  sized.command.keepalive = converted.command.keepalive;
  sized.bytes = sizeof(UpdateTaskCommand) + converted.bytes;
  return sized;
}

void UpdateTask(Api& api, const v1::UpdateTaskRequest& request, v1::UpdateTaskResponse* response, Call& call) {
  const absl::Status status = std::make_shared<TaskUpdater>(api, request, response, call)->Start();
  if (!status.ok()) call.End(status);
}

}  // namespace penstock::broker
