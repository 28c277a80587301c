#include "broker/api/tasks/rerun.h"

#include <string>
#include <utility>
#include <variant>

#include "absl/strings/match.h"
#include "broker/api/access/producer_check.h"
#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "broker/api/workflows/permissions.h"
#include "broker/api/workflows/specs.h"
#include "broker/model/queue_metadata.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr char kHeader[] = "penstock-rerun-of";
constexpr char kQueueRefuses[] = "the new task was rejected: ";

// It is rerun in the queue in which it failed.
bool IsWaitingDeadLetter(const v1::Task& task) {
  return !task.dead_letter_source().empty() && !IsFinal(static_cast<State>(task.state()));
}

// What is enqueued of a finished task: all but what belonged to its first run.
absl::StatusOr<v1::TaskSpec> SpecToRerun(v1::Task task) {
  const bool waits = IsWaitingDeadLetter(task);
  if (!waits && !IsFinal(static_cast<State>(task.state()))) {
    return absl::FailedPreconditionError("the task is not finished; use RetryTask to run a waiting task now");
  }
  if (task.spec().queue().empty()) return absl::NotFoundError("the task's queue was deleted");
  if (!waits && task.state() != v1::TASK_STATE_DEAD && !task.input_kept()) {
    return absl::FailedPreconditionError(
        fmt::format("the task's input was not retained; run `penstock queue update {} --keep-input yes` to retain the "
                    "input of future tasks",
                    task.spec().queue()));
  }
  v1::TaskSpec spec = std::move(*task.mutable_spec());
  workflows::ClearShownType(&spec);
  if (waits) {
    spec.set_queue(task.dead_letter_source());
    spec.mutable_headers()->erase(kDeadLetterSourceHeader);
    if (const auto key = spec.headers().find(kFormerUniqueKeyHeader); key != spec.headers().end()) {
      spec.mutable_unique_key()->set_key(key->second);
      spec.mutable_headers()->erase(kFormerUniqueKeyHeader);
    }
  }
  spec.clear_parent();
  spec.clear_cache();
  spec.clear_start();
  spec.clear_expire_time();
  // The old task may still have such a key.
  if (spec.unique_key().window().seconds() != 0 || spec.unique_key().window().nanos() != 0) spec.clear_unique_key();
  (*spec.mutable_headers())[kHeader] = task.task_id();
  return spec;
}

}  // namespace

absl::Status CheckRerunPermission(const std::optional<Grant>& grant, const v1::Task& task) {
  if (!grant) return absl::OkStatus();
  RETURN_IF_ERROR(workflows::CheckGraphPermissions(*grant, task.spec()));
  return IsWaitingDeadLetter(task) ? grant->Check(Right::kSubmit, task.dead_letter_source()) : absl::OkStatus();
}

absl::StatusOr<TaskId> RerunTaskOf(const Reply& reply, size_t index) {
  if (absl::IsFailedPrecondition(reply.status)) {
    return absl::FailedPreconditionError(kQueueRefuses + std::string(reply.status.message()));
  }
  const auto* enqueued = std::get_if<EnqueueReply>(&reply.value);
  if (enqueued == nullptr) return reply.status;
  const EnqueueResult& result = enqueued->results[index];
  if (!result.duplicate) return result.task;
  return absl::AlreadyExistsError(fmt::format("task {} holds the same unique key", result.task.ToString()));
}

absl::StatusOr<Sized<EnqueueCommand>> ToRerun(v1::Task task, ApiLimits limits) {
  ASSIGN_OR_RETURN(const v1::TaskSpec spec, SpecToRerun(std::move(task)));
  AllowStoredHeaders(spec, &limits);
  auto sized = ToTasks(FieldPath("task"), spec, limits, /*now=*/0);
  // The caller has not sent these fields.
  if (!sized.ok()) {
    return absl::FailedPreconditionError(
        fmt::format("the task's input is no longer valid: {}", ToStd(sized.status().message())));
  }
  sized->command.single = true;
  // Old input must not take the place of a task that waits with the same unique key.
  sized->command.tasks.front().unique_conflict = UniqueConflict::kKeep;
  // The handler gets the same headers as in the first run.
  sized->command.tasks.front().check_headers = false;
  return sized;
}

void Rerun(std::shared_ptr<TaskSource> source, const ApiLimits& limits, TaskId task, RequestId request,
           const std::optional<Grant>& grant, std::function<void(absl::StatusOr<TaskId>)> done,
           std::shared_ptr<const std::string> principal, bool is_producer) {
  ReadTaskNow(source, task, {.payload = true}, [=, &limits](absl::StatusOr<v1::Task> found) {
    if (!found.ok()) return done(found.status());
    if (const absl::Status allowed = CheckRerunPermission(grant, *found); !allowed.ok()) return done(allowed);
    auto sized = ToRerun(*std::move(found), limits);
    if (!sized.ok()) return done(sized.status());
    sized->command.request_id = request;
    sized->command.principal = principal;
    sized->command.is_producer = is_producer;
    source->Ask(std::move(sized->command), sized->bytes, [done](const Reply& reply) { done(RerunTaskOf(reply, 0)); });
  });
}

bool RerunNeedsOperator(const absl::Status& status) {
  if (absl::IsFailedPrecondition(status)) return absl::StartsWith(status.message(), kQueueRefuses);
  return (LimitOf(status) == "max_waiting_bytes" || LimitOf(status) == "max_stored_bytes" ||
          LimitOf(status) == "quota.stored_bytes") &&
         RetryAfterOf(status).value_or(absl::ZeroDuration()) == absl::ZeroDuration();
}

void RerunTask(Api& api, const v1::RerunTaskRequest& request, v1::RerunTaskResponse* response, Call& call) {
  const ApiLimits& limits = api.context.limits;
  const auto task = CheckTaskId(FieldPath("task_id"), request.task_id());
  if (!task.ok()) return call.End(task.status());
  const auto id = CallId(request.request_id(), limits);
  if (!id.ok()) return call.End(id.status());
  const auto respond = [response, &call](const absl::StatusOr<TaskId>& made) {
    if (made.ok()) response->set_task_id(made->ToString());
    call.End(made.status());
  };
  // Rerunning another producer's task must not reveal its result.
  const std::shared_ptr<const std::string> principal = PrincipalOf(call.pass());
  const std::optional<Grant> grant = GrantOf(call.pass());
  IsProducerOf(api.context, request.task_id(), principal == nullptr ? "" : *principal,
               [=, &api](const absl::StatusOr<bool>& own) {
                 if (!own.ok()) return respond(own.status());
                 Rerun(TaskSourceOf(api.context), api.context.limits, *task, *id, grant, respond, principal, *own);
               });
}

}  // namespace penstock::broker
