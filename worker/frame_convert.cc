#include "worker/frame_convert.h"

#include <errno.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "client/files/spec.h"
#include "client/proto_time.h"
#include "client/task_spec.h"
#include "common/utf8.h"
#include "common/version.h"
#include "fmt/format.h"
#include "worker/follow_ups.h"
#include "worker/handler_run.h"

namespace penstock {
namespace {

// The longest that a task may be put off.
constexpr absl::Duration kDelayMax = absl::Hours(24 * 365);
// Bytes of a worker's name.
constexpr size_t kNameMax = 256;

std::string HostName() {
  char bytes[256] = {};
  gethostname(bytes, sizeof(bytes) - 1);
  std::string name = bytes;
  CleanUtf8(&name);  // a host, too, may be called anything
  return name;
}

// What the outcome's delay cools; nothing for no time is nothing.
v1::CoolScope CoolOf(const Outcome& outcome) {
  static_assert(static_cast<int>(CoolScope::kKey) == v1::COOL_SCOPE_KEY, "the API's numbers are ours");
  return outcome.delay() > absl::ZeroDuration() ? static_cast<v1::CoolScope>(outcome.cool())
                                                : v1::COOL_SCOPE_UNSPECIFIED;
}

absl::Duration DelayOf(const Outcome& outcome) {
  const absl::Duration longest = outcome.cool() == CoolScope::kTask ? kDelayMax : kCoolMax;
  return std::clamp(outcome.delay(), absl::ZeroDuration(), longest);
}

void SetOutcome(const WorkerCore::OutcomeReport& report, size_t result_max, v1::TaskOutcome* out) {
  const Outcome& outcome = report.outcome;
  out->set_task_id(report.task.ToString());
  out->set_fencing_token(report.token);
  if (report.run_duration > absl::ZeroDuration()) SetProto(report.run_duration, out->mutable_run_duration());
  switch (outcome.kind()) {
    case Outcome::Kind::kDone:
      if (outcome.result().size() > result_max) {
        auto* failed = out->mutable_failed();
        const HandlerError error = ResultTooLarge(outcome.result().size(), result_max);
        failed->mutable_error()->set_type(error.type);
        failed->mutable_error()->set_message(error.message);
        failed->set_reject(true);
        return;
      }
      out->mutable_completed()->set_result(outcome.result());
      out->mutable_completed()->set_content_type(outcome.content_type());
      if (outcome.follow_ups() != nullptr) {
        for (const v1::TaskSpec& task : outcome.follow_ups()->tasks) *out->mutable_completed()->add_enqueue() = task;
      }
      return;
    case Outcome::Kind::kRetry:
    case Outcome::Kind::kReject:
      out->mutable_failed()->mutable_error()->set_type(outcome.error().type);
      out->mutable_failed()->mutable_error()->set_message(outcome.error().message);
      out->mutable_failed()->mutable_error()->set_detail(outcome.error().detail);
      for (const std::string& type : outcome.error().base_types)
        out->mutable_failed()->mutable_error()->add_base_types(type);
      out->mutable_failed()->set_reject(outcome.kind() == Outcome::Kind::kReject);
      out->mutable_failed()->set_child_failed(outcome.child_failed());
      static_assert(static_cast<int>(steps::Stop::kInvalidStep) == v1::STOP_REASON_INVALID_STEP);
      out->mutable_failed()->set_stop(static_cast<v1::StopReason>(outcome.stop().reason));
      out->mutable_failed()->set_step(outcome.stop().step);
      if (outcome.delay() != -absl::InfiniteDuration()) {
        SetProto(DelayOf(outcome), out->mutable_failed()->mutable_retry_after());
        out->mutable_failed()->set_keep_backoff(outcome.keep_backoff());
        out->mutable_failed()->set_cool(CoolOf(outcome));
      } else {
        out->mutable_failed()->set_cool(static_cast<v1::CoolScope>(outcome.cool()));  // for the task's backoff
      }
      return;
    case Outcome::Kind::kSnooze:
      if (!outcome.awaited_steps().empty()) {
        for (const std::string& step : outcome.awaited_steps()) out->mutable_snoozed()->add_steps(step);
        return;
      }
      SetProto(DelayOf(outcome), out->mutable_snoozed()->mutable_delay());
      out->mutable_snoozed()->set_cool(CoolOf(outcome));
      return;
    case Outcome::Kind::kRelease:
      out->mutable_released()->set_interrupted(outcome.interrupted());
      return;
    case Outcome::Kind::kCancelled:
      out->mutable_cancelled();
      return;
  }
}

}  // namespace

TaskDelivery ToDelivery(v1::Delivery* in) {
  TaskDelivery task;
  task.id = TaskId::Parse(in->task_id()).value_or(TaskId());
  task.fencing_token = in->fencing_token();
  task.attempt = in->attempt();
  task.max_attempts = in->max_attempts();
  task.create_time = FromProto(in->create_time());
  task.clock_offset = absl::Microseconds(in->clock_offset_micros());
  task.run_timeout = FromProto(in->run_timeout());
  v1::TaskSpec& spec = *in->mutable_spec();
  task.queue = std::move(*spec.mutable_queue());
  task.type = std::move(*spec.mutable_type());
  task.payload = std::move(*spec.mutable_payload());
  task.content_type = std::move(*spec.mutable_content_type());
  for (auto& [key, value] : *spec.mutable_headers()) task.headers[key] = std::move(value);
  for (auto& tag : *spec.mutable_tags()) task.tags.push_back(std::move(tag));
  task.key = std::move(*spec.mutable_key());
  task.group = std::move(*spec.mutable_group());
  task.checkpoint = std::move(*in->mutable_checkpoint());
  if (!in->follow_ups().empty()) task.follow_ups = std::make_shared<FollowUps>();
  for (v1::TaskSpec& follow_up : *in->mutable_follow_ups()) task.follow_ups->Inherit(std::move(follow_up));
  task.has_steps = in->has_steps();
  if (task.has_steps) task.first_step = in->first_step();
  for (const v1::TaskFile& file : spec.files()) task.files.push_back(file_transfer::ToFile(file));
  if (spec.has_parent()) task.parent = ToTaskParent(spec.parent());
  return task;
}

void FillHello(const WorkerOptions& options, const std::map<std::string, int>& types, const std::string& session_id,
               const std::vector<WorkerCore::HeldTask>& held_tasks, v1::Hello* hello) {
  std::string name = options.name;
  if (name.empty()) name = fmt::format("{}@{}", program_invocation_short_name, HostName());
  CleanText(kNameMax, &name);  // a program's file may be called anything, and be as long as a name may be
  hello->set_worker_name(std::move(name));
  for (const std::string& queue : options.queues) hello->add_queues(queue);
  for (const auto& [type, limit] : types) {
    auto* handled = hello->add_types();
    handled->set_type(type);
    handled->set_max_concurrency(limit);
    handled->set_dead_hook(options.hooks.on_dead != nullptr);
  }
  for (const auto& [key, value] : options.labels) (*hello->mutable_labels())[key] = value;
  hello->set_concurrency(options.concurrency);
  SetProto(options.lease, hello->mutable_lease());
  hello->set_host(HostName());
  hello->set_pid(getpid());
  hello->set_version(options.version.empty() ? fmt::format("penstock {}", kVersion) : options.version);
  hello->set_late_acknowledgements(true);
  hello->set_durable_steps(options.durable_steps);
  if (options.durable_steps) hello->set_release(options.release);
  hello->set_retiring(options.retiring.value_or(false));
  if (session_id.empty()) return;
  hello->set_session_id(session_id);
  for (const WorkerCore::HeldTask& task : held_tasks) {
    auto* held = hello->add_held_tasks();
    held->set_task_id(task.task.ToString());
    held->set_fencing_token(task.token);
    held->set_started(task.started);
  }
}

ReportLimits ToLimits(const v1::Welcome& welcome, ReportLimits before) {
  const auto take = [](uint64_t said, size_t* limit) {
    if (said > 0) *limit = said;
  };
  take(welcome.max_result_bytes(), &before.result);
  take(welcome.max_error_bytes(), &before.error_text);
  take(welcome.max_log_line_bytes(), &before.log_line);
  if (welcome.has_max_log_bytes()) before.log = welcome.max_log_bytes();
  take(welcome.max_checkpoint_bytes(), &before.checkpoint);
  take(welcome.max_message_bytes(), &before.message);
  return before;
}

void FillRequest(const WorkerCore::Frame& frame, size_t result_max, v1::WorkRequest* request) {
  request->set_credit(frame.credit);
  for (const auto& [type, credit] : frame.type_credits) {
    auto* out = request->add_type_credits();
    out->set_type(type);
    out->set_credit(credit);
  }
  for (const auto& [task, token] : frame.starts) {
    auto* start = request->add_starts();
    start->set_task_id(task.ToString());
    start->set_fencing_token(token);
  }
  for (const WorkerCore::OutcomeReport* report : frame.outcomes) {
    SetOutcome(*report, result_max, request->add_outcomes());
  }
  for (const WorkerCore::ProgressReport& report : frame.progress) {
    auto* out = request->add_progress_reports();
    out->set_task_id(report.task.ToString());
    out->set_fencing_token(report.token);
    out->set_percent(report.percent);
    out->set_text(report.text);
    if (report.checkpoint) out->set_checkpoint(*report.checkpoint);
    report.follow_ups.CopyTo(out->mutable_follow_ups());
  }
  for (const WorkerCore::LogReport& report : frame.logs) {
    auto* out = request->add_log_reports();
    out->set_task_id(report.task.ToString());
    out->set_fencing_token(report.token);
    for (const auto& [time, text] : report.lines) {
      auto* line = out->add_lines();
      SetProto(time, line->mutable_time());
      line->set_text(text);
    }
  }
  request->set_frame_number(frame.number);
  request->set_stuck_changed(frame.stuck_changed);
  for (TaskId task : frame.stuck) request->add_stuck_task_ids(task.ToString());
  request->set_draining(frame.draining);
}

}  // namespace penstock
