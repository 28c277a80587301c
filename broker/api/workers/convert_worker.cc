#include "broker/api/workers/convert_worker.h"

#include <algorithm>

#include "absl/container/flat_hash_set.h"
#include "broker/api/access/gate.h"
#include "broker/api/fields.h"
#include "broker/api/workers/follow_ups.h"
#include "broker/api/workflows/validate.h"
#include "common/ansi.h"
#include "common/protobuf_compat.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "google/protobuf/arena.h"

namespace penstock::broker {
namespace {

constexpr size_t kSessionIdBytesMax = 64;
constexpr size_t kTaskIdBytesShown = 64;

absl::Status CheckSome(const FieldPath& field, int count, size_t max) {
  if (count == 0) return BadField(field, "is required");
  if (static_cast<size_t>(count) <= max) return absl::OkStatus();
  return BadField(field, fmt::format("must have 1 to {} entries, got {}", max, count));
}

absl::Status ConvertNames(const v1::Hello& hello, const FieldPath& at, const ApiLimits& limits,
                          OpenSessionCommand* command) {
  RETURN_IF_ERROR(CheckSome(FieldPath(at, "queues"), hello.queues_size(), limits.worker_names));
  RETURN_IF_ERROR(CheckSome(FieldPath(at, "types"), hello.types_size(), limits.worker_names));
  absl::flat_hash_set<std::string> seen;
  for (int i = 0; i < hello.queues_size(); ++i) {
    const FieldPath field(at, "queues", i);
    RETURN_IF_ERROR(CheckName(field, hello.queues(i), limits.name));
    RETURN_IF_ERROR(CheckPartition(field, hello.queues(i), limits));
    if (!seen.insert(hello.queues(i)).second)
      return BadField(field, fmt::format("'{}' is listed twice", hello.queues(i)));
    command->queues.push_back(hello.queues(i));
  }
  seen.clear();
  for (int i = 0; i < hello.types_size(); ++i) {
    const FieldPath type_at(at, "types", i);
    const v1::HandledType& type = hello.types(i);
    const FieldPath field(type_at, "type");
    RETURN_IF_ERROR(CheckName(field, type.type(), limits.name));
    if (!seen.insert(type.type()).second) return BadField(field, fmt::format("'{}' is listed twice", type.type()));
    RETURN_IF_ERROR(CheckNumber(FieldPath(type_at, "max_concurrency"), type.max_concurrency(), 0, limits.concurrency));
    command->types.push_back({type.type(), static_cast<uint32_t>(type.max_concurrency()), type.dead_hook()});
  }
  return absl::OkStatus();
}

absl::Status ConvertHeldTasks(const v1::Hello& hello, const FieldPath& at, const ApiLimits& limits,
                              OpenSessionCommand* command) {
  const FieldPath field(at, "held_tasks");
  if (hello.held_tasks().empty()) return absl::OkStatus();
  if (!command->resume) return BadField(field, "requires session_id");
  RETURN_IF_ERROR(CheckSome(field, hello.held_tasks_size(), limits.held_tasks));
  for (int i = 0; i < hello.held_tasks_size(); ++i) {
    const FieldPath held_at(at, "held_tasks", i);
    const v1::HeldTask& held = hello.held_tasks(i);
    ASSIGN_OR_RETURN(const TaskId task, CheckTaskId(FieldPath(held_at, "task_id"), held.task_id()));
    command->held_tasks.push_back({task, FencingToken(held.fencing_token()), held.started()});
  }
  return absl::OkStatus();
}

// Errors are grouped and searched by their text, which must not depend on terminal colors.
void StripColors(v1::TaskError* error) {
  for (std::string* text : {error->mutable_type(), error->mutable_message(), error->mutable_detail()}) {
    if (text->find('\x1b') != std::string::npos) *text = StripAnsi(*text);
  }
}

// Brings message and detail together under the limit; each gets half of it if both need it.
void CutError(v1::TaskError* error, size_t size_max) {
  const size_t message = error->message().size();
  const size_t detail = error->detail().size();
  if (message + detail <= size_max) return;
  const size_t half = size_max / 2;
  const size_t message_max = std::min(message, detail <= half ? size_max - detail : half);
  error->set_message(CutMiddle(error->message(), message_max));
  error->set_detail(CutMiddle(error->detail(), size_max - message_max));
}

// `after`: until when, if that was said, in the field `after_name`.
absl::Status ConvertCool(const FieldPath& at, v1::CoolScope scope, std::optional<Span> after,
                         std::string_view after_name, const ApiLimits& limits, TaskOutcome* outcome) {
  if (scope == v1::COOL_SCOPE_UNSPECIFIED) return absl::OkStatus();
  const FieldPath field(at, "cool");
  RETURN_IF_ERROR(
      CheckEnum(field, v1::CoolScope_IsValid, scope, "not a valid cooldown scope; expected queue, type, group or key"));
  if (after && *after > limits.cool_max) {
    return BadField(FieldPath(at, after_name), fmt::format("must be at most {} when cool is set, got {}",
                                                           absl::FormatDuration(ToDuration(limits.cool_max)),
                                                           absl::FormatDuration(ToDuration(*after))));
  }
  outcome->cool = static_cast<CoolScope>(scope);
  return absl::OkStatus();
}

// The tasks that a completion brings.
absl::Status ConvertEnqueue(const FieldPath& at, const v1::TaskOutcome::Completed& completed, const ApiLimits& limits,
                            Time now, TaskOutcome* outcome) {
  RETURN_IF_ERROR(CheckFollowUpCount(FieldPath(at, "enqueue"), completed.enqueue(), limits));
  ASSIGN_OR_RETURN(Sized<EnqueueCommand> sized, ToTasks(FieldPath(at, "enqueue"), completed.enqueue(), limits, now));
  if (!sized.command.cache_lookups.empty()) {
    const FieldPath task(at, "enqueue", static_cast<int>(sized.command.cache_lookups.front().index));
    return BadField(FieldPath(task, "cache"),
                    "is not allowed in a completion; omit it, or enqueue the task with a client");
  }
  const auto kept = std::make_shared<const EnqueueCommand>(std::move(sized.command));
  outcome->enqueue = {kept, &kept->tasks};
  return absl::OkStatus();
}

absl::Status ConvertSuspension(const FieldPath& at, const v1::TaskOutcome::Snoozed& snoozed, TaskOutcome* outcome) {
  const FieldPath field(at, "steps");
  if (outcome->delay != 0 || snoozed.cool() != v1::COOL_SCOPE_UNSPECIFIED) {
    return BadField(field, "cannot be combined with delay or cool");
  }
  RETURN_IF_ERROR(CheckCount(field, snoozed.steps_size(), flows::kMaxSteps));
  for (int i = 0; i < snoozed.steps_size(); ++i)
    RETURN_IF_ERROR(workflows::CheckStepName(field.At(i), snoozed.steps(i)));
  outcome->steps = std::make_shared<const std::vector<std::string>>(snoozed.steps().begin(), snoozed.steps().end());
  return absl::OkStatus();
}

// An unknown reason must not kill the workflow, or repeat a step that may have had an effect.
void ConvertStop(const v1::TaskOutcome::Failed& failed, TaskOutcome* outcome) {
  if (!failed.reject() || failed.stop() == v1::STOP_REASON_UNSPECIFIED) return;
  outcome->stop =
      failed.stop() == v1::STOP_REASON_MISMATCH ? flows::StopReason::kMismatch : flows::StopReason::kInvalidStep;
  outcome->stop_step = CutEnd(failed.step(), flows::kMaxStopStepBytes);
  outcome->stop_message = CutEnd(failed.error().message(), flows::kMaxStopMessageBytes);
}

absl::Status ConvertOutcome(v1::TaskOutcome* from, const ApiLimits& limits, Time now, TaskOutcome* outcome) {
  RETURN_IF_ERROR(ReadSpan(FieldPath("run_duration"), from->has_run_duration(), from->run_duration(), 0,
                           limits.postpone_max, &outcome->run_duration));
  switch (from->outcome_case()) {
    case v1::TaskOutcome::kCompleted: {
      const FieldPath at("completed");
      if (const size_t size = from->completed().result().size(); size > limits.result) {
        return BadField(
            FieldPath(at, "result"),
            fmt::format("must be at most {} bytes, got {}; attach large data as a file", limits.result, size));
      }
      RETURN_IF_ERROR(
          CheckSize(FieldPath(at, "content_type"), from->completed().content_type(), 0, limits.content_type));
      outcome->kind = OutcomeKind::kCompleted;
      outcome->result = from->completed().result();
      outcome->content_type = from->completed().content_type();
      return from->completed().enqueue().empty() ? absl::OkStatus()
                                                 : ConvertEnqueue(at, from->completed(), limits, now, outcome);
    }
    case v1::TaskOutcome::kFailed: {
      const FieldPath at("failed");
      v1::TaskOutcome::Failed* failed = from->mutable_failed();
      StripColors(failed->mutable_error());
      RETURN_IF_ERROR(CheckSize(FieldPath(FieldPath(at, "error"), "type"), failed->error().type(), 0, limits.label));
      RETURN_IF_ERROR(ReadSpan(FieldPath(at, "retry_after"), failed->has_retry_after(), failed->retry_after(), 0,
                               limits.postpone_max, &outcome->delay));
      RETURN_IF_ERROR(ConvertCool(at, failed->cool(), outcome->delay, "retry_after", limits, outcome));
      if (failed->reject() && outcome->cool != CoolScope::kNone && !outcome->delay)
        return BadField(FieldPath(at, "cool"), "requires retry_after, because a rejected task has no backoff");
      if (failed->child_failed() && !failed->reject())
        return BadField(FieldPath(at, "child_failed"), "requires reject");
      if (failed->stop() != v1::STOP_REASON_UNSPECIFIED && !failed->reject())
        return BadField(FieldPath(at, "stop"), "requires reject");
      outcome->child_failed = failed->child_failed();
      outcome->keep_backoff = failed->keep_backoff();
      CutError(failed->mutable_error(), limits.error_text);
      outcome->kind = failed->reject() ? OutcomeKind::kRejected : OutcomeKind::kFailed;
      outcome->error = {failed->error().type(), failed->error().message(), failed->error().detail(), &failed->error()};
      return absl::OkStatus();
    }
    case v1::TaskOutcome::kSnoozed: {
      const FieldPath at("snoozed");
      ASSIGN_OR_RETURN(outcome->delay,
                       CheckSpan(FieldPath(at, "delay"), from->snoozed().delay(), 0, limits.postpone_max));
      RETURN_IF_ERROR(ConvertCool(at, from->snoozed().cool(), outcome->delay, "delay", limits, outcome));
      outcome->kind = OutcomeKind::kSnoozed;
      return from->snoozed().steps().empty() ? absl::OkStatus() : ConvertSuspension(at, from->snoozed(), outcome);
    }
    case v1::TaskOutcome::kReleased:
      outcome->kind = OutcomeKind::kReleased;
      if (from->released().has_interrupted()) outcome->interrupted = from->released().interrupted();
      return absl::OkStatus();
    case v1::TaskOutcome::kCancelled:
      outcome->kind = OutcomeKind::kCancelled;
      return absl::OkStatus();
    case v1::TaskOutcome::OUTCOME_NOT_SET:
      break;
  }
  return BadField(FieldPath("outcome"), "is required");
}

// Reads the parts of one request; what is wrong with a task's part becomes a refusal.
class WorkReader {
 public:
  WorkReader(v1::WorkRequest* request, const ApiLimits& limits, Time now, const Pass* pass, ConvertedWork* work)
      : request_(*request), limits_(limits), now_(now), pass_(pass), work_(*work) {}

  absl::Status ReadSession() {
    SessionInput& input = work_.input;
    RETURN_IF_ERROR(CheckNumber(FieldPath("credit"), request_.credit(), 0, limits_.credit));
    input.credit = static_cast<uint32_t>(request_.credit());
    for (int i = 0; i < request_.type_credits_size(); ++i) {
      const FieldPath at("type_credits", i);
      const v1::TypeCredit& credit = request_.type_credits(i);
      RETURN_IF_ERROR(CheckName(FieldPath(at, "type"), credit.type(), limits_.name));
      RETURN_IF_ERROR(CheckNumber(FieldPath(at, "credit"), credit.credit(), 0, limits_.credit));
      input.type_credits.push_back({credit.type(), static_cast<uint32_t>(credit.credit())});
    }
    input.stuck_changed = request_.stuck_changed();
    for (int i = 0; i < request_.stuck_task_ids_size(); ++i) {
      ASSIGN_OR_RETURN(const TaskId task, CheckTaskId(FieldPath("stuck_task_ids", i), request_.stuck_task_ids(i)));
      input.stuck_tasks.push_back(task);
    }
    if (!request_.outcomes().empty() && request_.frame_number() == 0) {
      return BadField(FieldPath("frame_number"), "is required with outcomes and starts at 1");
    }
    input.frame_number = request_.frame_number();
    input.draining = request_.draining();
    input.goodbye = request_.goodbye();
    return absl::OkStatus();
  }

  void ReadTasks() {
    SessionInput& input = work_.input;
    input.starts.reserve(static_cast<size_t>(request_.starts_size()));
    for (const v1::TaskStart& start : request_.starts()) {
      if (auto task = Parse(start)) input.starts.push_back({*task, FencingToken(start.fencing_token())});
    }
    input.outcomes.reserve(static_cast<size_t>(request_.outcomes_size()));
    for (v1::TaskOutcome& outcome : *request_.mutable_outcomes()) {
      if (auto task = Parse(outcome)) ReadOutcome(*task, &outcome);
    }
    for (const v1::ProgressReport& report : request_.progress_reports()) {
      if (auto task = Parse(report)) ReadProgress(*task, report);
    }
    for (const v1::LogReport& report : request_.log_reports()) {
      if (auto task = Parse(report)) ReadLog(*task, report);
    }
  }

 private:
  template <class Part>
  std::optional<TaskId> Parse(const Part& part) {
    auto task = CheckTaskId(FieldPath("task_id"), part.task_id());
    if (task.ok()) return *task;
    Refuse(part, task.status());
    return std::nullopt;
  }

  template <class Part>
  void Refuse(const Part& part, const absl::Status& problem) {
    v1::Refusal& refusal = work_.refusals.emplace_back();
    refusal.set_task_id(std::string(CutEnd(part.task_id(), kTaskIdBytesShown)));
    refusal.set_fencing_token(part.fencing_token());
    refusal.set_reason(v1::Refusal::REASON_INVALID);
    refusal.set_message(std::string(problem.message()));
    if (absl::IsPermissionDenied(problem) || absl::IsUnauthenticated(problem)) work_.denied.push_back(problem);
  }

  void ReadOutcome(TaskId task, v1::TaskOutcome* from) {
    TaskOutcome outcome;
    absl::Status status = ConvertOutcome(from, limits_, now_, &outcome);
    if (pass_ != nullptr && !from->completed().enqueue().empty()) {
      status.Update(CheckMayEnqueueFollowUps(pass_, from->completed().enqueue()));
    }
    if (!status.ok()) {
      Refuse(*from, status);
      outcome = {};
      // A retry would repeat finished work, or run a task that its handler has rejected.
      const bool permanent = from->has_completed() || from->failed().reject();
      work_.refusals.back().set_permanent(permanent);
      outcome.kind = permanent ? OutcomeKind::kRejected : OutcomeKind::kFailed;
      // The refusal's message goes into the request, so that its bytes live as long as the views of the input.
      v1::TaskError* error = from->mutable_failed()->mutable_error();
      error->Clear();
      error->set_type("invalid outcome");
      error->set_message(std::string(status.message()));
      outcome.error = {error->type(), error->message(), {}};
    }
    if (outcome.kind == OutcomeKind::kRejected) ConvertStop(from->failed(), &outcome);
    outcome.task = task;
    outcome.token = FencingToken(from->fencing_token());
    work_.input.outcomes.push_back(std::move(outcome));
  }

  void ReadProgress(TaskId task, const v1::ProgressReport& report) {
    const absl::Status status = CheckReal(FieldPath("percent"), report.percent(), 0, 100);
    if (!status.ok()) return Refuse(report, status);
    ProgressReport progress{task, FencingToken(report.fencing_token()), report.percent(),
                            CutEnd(report.text(), limits_.text)};
    if (report.has_checkpoint()) {
      // Half of one would be of no use: what was saved before stays.
      if (report.checkpoint().size() > limits_.checkpoint) {
        return Refuse(
            report,
            BadField(
                FieldPath("checkpoint"),
                fmt::format("must be at most {} bytes (limits.checkpoint), got {}; the previous checkpoint is kept",
                            limits_.checkpoint, report.checkpoint().size())));
      }
      progress.checkpoint = report.checkpoint();
    }
    absl::StatusOr<std::string> follow_ups = ToCheckpointFollowUps(FieldPath("follow_ups"), report.has_checkpoint(),
                                                                   report.follow_ups(), limits_, now_, pass_);
    if (!follow_ups.ok()) {
      const std::string message =
          fmt::format("{}; the previous checkpoint is kept", ToStd(follow_ups.status().message()));
      return Refuse(report, absl::Status(follow_ups.status().code(), message));
    }
    progress.follow_ups = *std::move(follow_ups);
    work_.input.progress_reports.push_back(std::move(progress));
  }

  void ReadLog(TaskId task, const v1::LogReport& report) {
    LogReport log{task, FencingToken(report.fencing_token()), {}};
    log.lines.reserve(static_cast<size_t>(report.lines_size()));
    for (int i = 0; i < report.lines_size(); ++i) {
      const v1::LogLine& line = report.lines(i);
      Time time = now_;
      if (line.has_time()) {
        auto checked = CheckTime(FieldPath(FieldPath("lines", i), "time"), line.time());
        if (!checked.ok()) return Refuse(report, checked.status());
        time = *checked;
      }
      log.lines.push_back({time, CutEnd(line.text(), limits_.log_line)});
    }
    if (!log.lines.empty()) work_.input.log_reports.push_back(std::move(log));
  }

  v1::WorkRequest& request_;
  const ApiLimits& limits_;
  const Time now_;
  const Pass* const pass_;
  ConvertedWork& work_;
};

size_t BytesOf(const SessionInput& input, size_t request_bytes) {
  size_t bytes = sizeof(SessionInput) + request_bytes;
  bytes += input.starts.size() * sizeof(TaskStart) + input.outcomes.size() * sizeof(TaskOutcome);
  for (const TaskOutcome& outcome : input.outcomes) {
    if (outcome.enqueue == nullptr) continue;
    for (const NewTask& task : *outcome.enqueue) bytes += sizeof(NewTask) + task.spec.size();
  }
  for (const ProgressReport& report : input.progress_reports)
    bytes += sizeof(ProgressReport) + report.follow_ups.size();
  bytes += input.log_reports.size() * sizeof(LogReport);
  return bytes + input.type_credits.size() * sizeof(TypeCredit) + input.stuck_tasks.size() * sizeof(TaskId);
}

}  // namespace

absl::StatusOr<Sized<OpenSessionCommand>> ToCommand(const v1::Hello& hello, const ApiLimits& limits) {
  const FieldPath at("hello");
  Sized<OpenSessionCommand> sized;
  OpenSessionCommand& command = sized.command;
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "worker_name"), hello.worker_name(), 1, limits.label));
  RETURN_IF_ERROR(ConvertNames(hello, at, limits, &command));
  RETURN_IF_ERROR(CheckNumber(FieldPath(at, "concurrency"), hello.concurrency(), 1, limits.concurrency));
  RETURN_IF_ERROR(ReadSpan(FieldPath(at, "lease"), hello.has_lease(), hello.lease(), limits.lease_min, limits.lease_max,
                           &command.lease));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "session_id"), hello.session_id(), 0, kSessionIdBytesMax));
  command.session_id = hello.session_id();
  command.resume = !hello.session_id().empty();
  RETURN_IF_ERROR(ConvertHeldTasks(hello, at, limits, &command));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "host"), hello.host(), 0, limits.label));
  RETURN_IF_ERROR(CheckNumber(FieldPath(at, "pid"), hello.pid(), 0, INT32_MAX));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "version"), hello.version(), 0, limits.label));
  RETURN_IF_ERROR(CheckLabels(FieldPath(at, "labels"), hello.labels(), limits.worker_labels, limits.label_part));
  command.labels.insert(hello.labels().begin(), hello.labels().end());
  RETURN_IF_ERROR(CheckRelease(FieldPath(at, "release"), hello.release()));
  if (hello.retiring() && hello.release().empty()) {
    return BadField(FieldPath(at, "retiring"), "requires a release, because the worker would take no task");
  }
  command.release = hello.release();
  command.retiring = hello.retiring();
  command.worker_name = hello.worker_name();
  command.concurrency = static_cast<uint32_t>(hello.concurrency());
  command.host = hello.host();
  command.durable_steps = hello.durable_steps();
  command.is_library = hello.late_acknowledgements();
  if (hello.has_declared_schedules()) {
    constexpr size_t kMaxDeclaredSchedules = 10'000;
    const auto& names = hello.declared_schedules().names();
    RETURN_IF_ERROR(CheckCount(FieldPath(at, "declared_schedules.names"), static_cast<size_t>(names.size()),
                               kMaxDeclaredSchedules));
    auto declared = std::make_shared<std::vector<std::string>>();
    // CreateSchedule reports an invalid name.
    for (const std::string& name : names)
      declared->push_back(name.substr(0, std::min<size_t>(name.find('@'), limits.name)));
    command.declared_schedules = std::move(declared);
  }
  command.pid = hello.pid();
  command.version = hello.version();
  sized.bytes = sizeof(OpenSessionCommand) + hello.ByteSizeLong() + command.held_tasks.size() * sizeof(HeldTask);
  return sized;
}

std::shared_ptr<v1::WorkRequest> NewWorkRequest() {
  auto arena = std::make_shared<google::protobuf::Arena>();
  return {arena, NewOnArena<v1::WorkRequest>(arena.get())};
}

bool HasInput(const v1::WorkRequest& request) {
  return request.credit() != 0 || request.type_credits_size() > 0 || request.starts_size() > 0 ||
         request.outcomes_size() > 0 || request.progress_reports_size() > 0 || request.log_reports_size() > 0 ||
         request.stuck_changed() || request.draining() || request.goodbye();
}

absl::StatusOr<ConvertedWork> ToInput(const std::shared_ptr<v1::WorkRequest>& request, size_t request_bytes,
                                      const ApiLimits& limits, Time now, const Pass* pass) {
  ConvertedWork work;
  WorkReader reader(request.get(), limits, now, pass, &work);
  RETURN_IF_ERROR(reader.ReadSession());
  reader.ReadTasks();
  work.input.keepalive = request;
  work.bytes = BytesOf(work.input, request_bytes);
  return work;
}

void ToProto(const Refusal& refusal, v1::Refusal* out) {
  out->set_task_id(refusal.task.ToString());
  out->set_fencing_token(refusal.token.value());
  out->set_reason(static_cast<v1::Refusal::Reason>(refusal.reason));
  out->set_permanent(refusal.permanent);
  out->set_message(refusal.reason == RefusalReason::kStaleLease        ? "this session no longer holds the lease"
                   : refusal.reason == RefusalReason::kAlreadyFinished ? "already finished under this lease"
                                                                       : refusal.message);
}

void ToProto(const SessionWelcome& welcome, const ApiLimits& limits, const std::string& broker_version,
             v1::Welcome* out) {
  out->set_session_id(welcome.session_id);
  out->set_resumed(welcome.resumed);
  SetDuration(welcome.lease, out->mutable_lease());
  for (TaskId task : welcome.lost_tasks) out->add_lost_task_ids(task.ToString());
  for (TaskId task : welcome.cancelled_tasks) out->add_cancelled_task_ids(task.ToString());
  out->set_broker_version(broker_version);
  out->set_max_result_bytes(limits.result);
  out->set_max_error_bytes(limits.error_text);
  out->set_max_log_line_bytes(limits.log_line);
  out->set_max_log_bytes(limits.log);
  out->set_max_checkpoint_bytes(limits.checkpoint);
  out->set_max_message_bytes(limits.message);
}

}  // namespace penstock::broker
