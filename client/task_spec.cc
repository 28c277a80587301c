#include "client/task_spec.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "client/proto_time.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock {
namespace {

// The most that a broker can be set to take (limits.payload, limits.headers); it refuses what is over its own.
constexpr size_t kPayloadMax = 16 << 20;
constexpr size_t kHeaderBytesMax = 1 << 20;
constexpr absl::Duration kMonth = absl::Hours(24 * 30);
constexpr absl::Duration kYear = absl::Hours(24 * 365);

absl::Status CheckName(std::string_view field, const std::string& name, size_t size_max = 256) {
  if (name.empty() || name.size() > size_max) {
    return InvalidField(field, "must have 1 to " + std::to_string(size_max) + " characters");
  }
  for (char c : name) {
    if (!absl::ascii_isalnum(static_cast<unsigned char>(c)) && c != '.' && c != '_' && c != ':' && c != '-' &&
        c != '/') {
      return InvalidField(field, "may hold A-Z a-z 0-9 . _ : - / only, is '" + name + "'");
    }
  }
  return absl::OkStatus();
}

// Of a text that may be anything. One wrong byte would make the whole frame unreadable, with the tasks of others.
absl::Status CheckText(std::string_view field, std::string_view text, size_t size_max) {
  if (text.size() > size_max) return InvalidField(field, fmt::format("must be at most {} bytes", size_max));
  if (!IsUtf8(text)) return InvalidField(field, "must be UTF-8; bytes of another kind belong into the payload");
  return absl::OkStatus();
}

absl::Status CheckSpan(std::string_view field, absl::Duration value, absl::Duration least, absl::Duration most) {
  if (value >= least && value <= most) return absl::OkStatus();
  return InvalidField(field, "must be " + absl::FormatDuration(least) + " to " + absl::FormatDuration(most) + ", is " +
                                 absl::FormatDuration(value));
}

// A span of which 0 says nothing.
template <class Message>
absl::Status FillSpan(std::string_view field, absl::Duration value, absl::Duration most, Message* out,
                      google::protobuf::Duration* (Message::*span)()) {
  if (value == absl::ZeroDuration()) return absl::OkStatus();
  RETURN_IF_ERROR(CheckSpan(field, value, absl::Milliseconds(1), most));
  SetProto(value, (out->*span)());
  return absl::OkStatus();
}

// "TASK_STATE_DEAD" without its prefix, in small letters and words.
std::string Words(std::string name, size_t prefix) {
  name.erase(0, prefix);
  absl::AsciiStrToLower(&name);
  for (char& c : name) {
    if (c == '_') c = ' ';
  }
  return name;
}

bool HasPolicy(const EnqueueOptions& options) {
  return options.max_attempts != 0 || options.initial_backoff != absl::ZeroDuration() ||
         options.backoff_multiplier != 0 || options.max_backoff != absl::ZeroDuration() ||
         options.backoff_jitter.has_value() || options.backoff.has_value();
}

absl::Status FillPolicy(const EnqueueOptions& options, v1::RetryPolicy* policy) {
  if (options.max_attempts < 0 || options.max_attempts > 1'000)
    return InvalidField("max_attempts", "must be 1 to 1000");
  policy->set_max_attempts(options.max_attempts);
  RETURN_IF_ERROR(
      FillSpan("initial_backoff", options.initial_backoff, kMonth, policy, &v1::RetryPolicy::mutable_initial_backoff));
  if (options.backoff_multiplier != 0 && (options.backoff_multiplier < 1 || options.backoff_multiplier > 100)) {
    return InvalidField("backoff_multiplier", "must be 1 to 100");
  }
  if (options.backoff) {
    if (*options.backoff != BackoffKind::kExponential && options.backoff_multiplier != 0) {
      return InvalidField("backoff_multiplier", "counts with an exponential backoff only: leave it out");
    }
    policy->set_backoff(ToProto(*options.backoff));
  }
  policy->set_multiplier(options.backoff_multiplier);
  RETURN_IF_ERROR(FillSpan("max_backoff", options.max_backoff, kYear, policy, &v1::RetryPolicy::mutable_max_backoff));
  if (options.backoff_jitter) {
    if (*options.backoff_jitter < 0 || *options.backoff_jitter > 1)
      return InvalidField("backoff_jitter", "must be 0 to 1");
    policy->set_jitter(*options.backoff_jitter);
  }
  return absl::OkStatus();
}

}  // namespace

v1::Backoff ToProto(BackoffKind backoff) {
  constexpr v1::Backoff kBackoffs[] = {v1::BACKOFF_EXPONENTIAL, v1::BACKOFF_LINEAR, v1::BACKOFF_FIXED};
  return kBackoffs[static_cast<size_t>(backoff)];
}

absl::Status FillRetryPolicy(const TaskRetryPolicy& policy, v1::RetryPolicy* out) {
  EnqueueOptions options;
  SetPolicy(policy, &options);
  return FillPolicy(options, out);
}

TaskRetryPolicy ToRetryPolicy(const v1::RetryPolicy& policy) {
  TaskRetryPolicy out;
  out.max_attempts = policy.max_attempts();
  for (BackoffKind kind : {BackoffKind::kExponential, BackoffKind::kLinear, BackoffKind::kFixed}) {
    if (policy.backoff() == ToProto(kind)) out.backoff = kind;
  }
  out.initial_backoff = FromProto(policy.initial_backoff());
  out.backoff_multiplier = policy.multiplier();
  out.max_backoff = FromProto(policy.max_backoff());
  if (policy.has_jitter()) out.backoff_jitter = policy.jitter();
  return out;
}

void SetPolicy(const TaskRetryPolicy& policy, EnqueueOptions* options) {
  options->max_attempts = policy.max_attempts;
  options->backoff = policy.backoff;
  options->initial_backoff = policy.initial_backoff;
  options->backoff_multiplier = policy.backoff_multiplier;
  options->max_backoff = policy.max_backoff;
  options->backoff_jitter = policy.backoff_jitter;
}

absl::Status FillTaskSpec(NewTask task, v1::TaskSpec* spec) {
  EnqueueOptions& options = task.options;
  RETURN_IF_ERROR(CheckName("queue", task.queue));
  RETURN_IF_ERROR(CheckName("type", task.type));
  if (task.payload.size() > kPayloadMax) return InvalidField("payload", "must be at most 16 MiB");
  spec->set_queue(std::move(task.queue));
  spec->set_type(std::move(task.type));
  spec->set_payload(std::move(task.payload));
  RETURN_IF_ERROR(CheckText("content_type", options.content_type, 128));
  spec->set_content_type(std::move(options.content_type));
  size_t header_bytes = 0;
  for (auto& [key, value] : options.headers) {
    if (key.empty() || key.size() > 256) return InvalidField("headers", "keys must have 1 to 256 bytes");
    RETURN_IF_ERROR(CheckText("headers", key, 256));
    RETURN_IF_ERROR(CheckText("headers", value, kHeaderBytesMax));
    header_bytes += key.size() + value.size();
    (*spec->mutable_headers())[key] = std::move(value);
  }
  if (header_bytes > kHeaderBytesMax) return InvalidField("headers", "must be at most 1 MiB together");
  if (options.priority) {
    if (*options.priority < 0 || *options.priority > 9) return InvalidField("priority", "must be 0 to 9");
    spec->set_priority(*options.priority);
  }
  if (options.run_time && options.delay != absl::ZeroDuration())
    return InvalidField("run_time", "set run_time or delay, not both");
  if (options.run_time) {
    SetProto(*options.run_time, spec->mutable_run_time());
  } else if (options.delay != absl::ZeroDuration()) {
    RETURN_IF_ERROR(CheckSpan("delay", options.delay, absl::ZeroDuration(), 100 * kYear));
    SetProto(options.delay, spec->mutable_delay());
  }
  if (options.expire_time) SetProto(*options.expire_time, spec->mutable_expire_time());
  if (options.expire_time && options.start_within != absl::ZeroDuration()) {
    return InvalidField("start_within", "set start_within or expire_time, not both");
  }
  RETURN_IF_ERROR(FillSpan("start_within", options.start_within, kYear, spec, &v1::TaskSpec::mutable_start_within));
  RETURN_IF_ERROR(FillSpan("life_timeout", options.life_timeout, kYear, spec, &v1::TaskSpec::mutable_life_timeout));
  RETURN_IF_ERROR(FillSpan("run_timeout", options.run_timeout, kMonth, spec, &v1::TaskSpec::mutable_run_timeout));
  if (HasPolicy(options)) RETURN_IF_ERROR(FillPolicy(options, spec->mutable_retry_policy()));
  if (!options.unique_key.empty()) {
    RETURN_IF_ERROR(CheckText("unique_key", options.unique_key, 256));
    RETURN_IF_ERROR(CheckSpan("unique_window", options.unique_window, absl::ZeroDuration(), kYear));
    spec->mutable_unique_key()->set_key(std::move(options.unique_key));
    if (options.unique_window != absl::ZeroDuration())
      SetProto(options.unique_window, spec->mutable_unique_key()->mutable_window());
    if (options.unique_while_waiting && options.unique_window != absl::ZeroDuration()) {
      return InvalidField("unique_while_waiting", "is for keys without a unique_window");
    }
    if (options.unique_while_waiting) spec->mutable_unique_key()->set_scope(v1::UNIQUE_SCOPE_WAITING);
    if (options.unique_conflict != UniqueConflict::kKeep) {
      const bool replaces = options.unique_conflict == UniqueConflict::kReplace;
      spec->mutable_unique_key()->set_conflict(replaces ? v1::UNIQUE_CONFLICT_REPLACE : v1::UNIQUE_CONFLICT_DEBOUNCE);
    }
  } else if (options.unique_window != absl::ZeroDuration()) {
    return InvalidField("unique_window", "needs a unique_key");
  } else if (options.unique_while_waiting || options.unique_conflict != UniqueConflict::kKeep) {
    return InvalidField(options.unique_while_waiting ? "unique_while_waiting" : "unique_conflict",
                        "needs a unique_key");
  }
  RETURN_IF_ERROR(CheckText("key", options.key, 256));
  spec->set_key(std::move(options.key));
  RETURN_IF_ERROR(CheckText("group", options.group, 256));
  spec->set_group(std::move(options.group));
  if (options.cost < 1 || options.cost > 1'000) return InvalidField("cost", "must be 1 to 1,000");
  if (options.cost != 1) spec->set_cost(options.cost);
  if (options.result_retention) {
    RETURN_IF_ERROR(CheckSpan("result_retention", *options.result_retention, absl::ZeroDuration(), kYear));
    SetProto(*options.result_retention, spec->mutable_result_retention());
  }
  if (options.keep_input) spec->set_keep_input(*options.keep_input);
  if (options.worker_labels.size() > 8) return InvalidField("worker_labels", "must be at most 8");
  for (auto& [key, value] : options.worker_labels) {
    RETURN_IF_ERROR(CheckName("worker_labels", key, 64));
    RETURN_IF_ERROR(CheckName("worker_labels", value, 64));
    (*spec->mutable_worker_labels())[key] = std::move(value);
  }
  if (options.tags.size() > 16) return InvalidField("tags", "must be at most 16");
  for (std::string& tag : options.tags) {
    if (tag.empty()) return InvalidField("tags", "must have 1 to 128 bytes each");
    RETURN_IF_ERROR(CheckText("tags", tag, 128));
    spec->add_tags(std::move(tag));
  }
  return absl::OkStatus();
}

NewTask ToNewTask(v1::TaskSpec spec) {
  NewTask task{spec.queue(), spec.type(), std::move(*spec.mutable_payload()), {}};
  EnqueueOptions& options = task.options;
  const v1::UniqueKey& unique = spec.unique_key();
  options.unique_key = unique.key();
  options.unique_window = FromProto(unique.window());
  options.unique_while_waiting = unique.scope() == v1::UNIQUE_SCOPE_WAITING;
  if (unique.conflict() == v1::UNIQUE_CONFLICT_REPLACE) options.unique_conflict = UniqueConflict::kReplace;
  if (unique.conflict() == v1::UNIQUE_CONFLICT_DEBOUNCE) options.unique_conflict = UniqueConflict::kDebounce;
  options.key = spec.key();
  options.group = spec.group();
  if (spec.cost() != 0) options.cost = static_cast<uint32_t>(spec.cost());
  if (spec.has_priority()) options.priority = spec.priority();
  options.delay = FromProto(spec.delay());
  if (spec.has_run_time()) options.run_time = FromProto(spec.run_time());
  if (spec.has_expire_time()) options.expire_time = FromProto(spec.expire_time());
  options.start_within = FromProto(spec.start_within());
  options.life_timeout = FromProto(spec.life_timeout());
  options.run_timeout = FromProto(spec.run_timeout());
  if (spec.has_retry_policy()) SetPolicy(ToRetryPolicy(spec.retry_policy()), &options);
  if (spec.has_result_retention()) options.result_retention = FromProto(spec.result_retention());
  if (spec.has_keep_input()) options.keep_input = spec.keep_input();
  options.headers.insert(spec.headers().begin(), spec.headers().end());
  options.tags.assign(spec.tags().begin(), spec.tags().end());
  options.worker_labels.insert(spec.worker_labels().begin(), spec.worker_labels().end());
  options.content_type = spec.content_type();
  return task;
}

std::vector<std::string> ApplyChange(const TaskChange& change, NewTask* task) {
  EnqueueOptions& options = task->options;
  // Of run_time and delay one takes the other's place, and of expire_time and start_within, as in the broker.
  if (change.delay) options.run_time.reset();
  if (change.run_time) options.delay = absl::ZeroDuration();
  if (change.start_within.value_or(absl::ZeroDuration()) != absl::ZeroDuration()) options.expire_time.reset();
  if (change.expire_time.value_or(absl::InfiniteFuture()) != absl::InfiniteFuture()) {
    options.start_within = absl::ZeroDuration();
  }
  std::vector<std::string> fields;
  const auto set = [&](const char* field, const auto& to, auto* out) {
    if (!to) return;
    fields.emplace_back(field);
    *out = *to;
  };
  set("queue", change.queue, &task->queue);
  set("payload", change.payload, &task->payload);
  set("content_type", change.content_type, &options.content_type);
  set("headers", change.headers, &options.headers);
  set("tags", change.tags, &options.tags);
  set("priority", change.priority, &options.priority);
  set("run_time", change.run_time, &options.run_time);
  set("delay", change.delay, &options.delay);
  set("expire_time", change.expire_time, &options.expire_time);
  if (options.expire_time == absl::InfiniteFuture()) options.expire_time.reset();
  set("start_within", change.start_within, &options.start_within);
  set("life_timeout", change.life_timeout, &options.life_timeout);
  if (change.retry_policy) {
    fields.emplace_back("retry_policy");
    SetPolicy(*change.retry_policy, &options);
  }
  set("run_timeout", change.run_timeout, &options.run_timeout);
  set("result_retention", change.result_retention, &options.result_retention);
  set("keep_input", change.keep_input, &options.keep_input);
  set("group", change.group, &options.group);
  set("cost", change.cost, &options.cost);
  set("worker_labels", change.worker_labels, &options.worker_labels);
  return fields;
}

absl::Status FillUpdate(TaskId id, const TaskChange& change, v1::UpdateTaskRequest* request) {
  if (change.run_time && change.delay) return InvalidField("run_time", "set run_time or delay, not both");
  // Checked as a new task's: what is not changed has a value that is right.
  NewTask task{"queue", "type", "", {}};
  const std::vector<std::string> fields = ApplyChange(change, &task);
  RETURN_IF_ERROR(FillTaskSpec(std::move(task), request->mutable_spec()));
  request->mutable_spec()->clear_type();
  if (!change.queue) request->mutable_spec()->clear_queue();
  request->set_task_id(id.ToString());
  if (change.revision) request->set_revision(*change.revision);
  request->mutable_update_mask()->mutable_paths()->Assign(fields.begin(), fields.end());
  return fields.empty() ? InvalidField("change", "names nothing to change") : absl::OkStatus();
}

void FillTaskFilter(const TaskFilter& filter, v1::TaskFilter* out) {
  out->set_queue(filter.queue);
  for (TaskState state : filter.states) out->add_states(static_cast<v1::TaskState>(state));
  out->set_type(filter.type);
  out->set_tag(filter.tag);
  out->set_key(filter.key);
  out->set_group(filter.group);
  if (filter.start_create_time) SetProto(*filter.start_create_time, out->mutable_start_create_time());
  if (filter.end_create_time) SetProto(*filter.end_create_time, out->mutable_end_create_time());
  out->set_error(filter.error);
  out->set_where(filter.where);
}

FinishedTask ToFinishedTask(const v1::TaskEvent& event) {
  FinishedTask task;
  task.id = TaskId::Parse(event.task_id()).value_or(TaskId());
  task.state = static_cast<TaskState>(event.state());
  task.type = event.type();
  task.attempt = event.attempt();
  task.time = FromProto(event.time());
  if (event.dead_reason() != v1::DEAD_REASON_UNSPECIFIED) {
    task.dead_reason = Words(v1::DeadReason_Name(event.dead_reason()), sizeof("DEAD_REASON_") - 1);
  }
  return task;
}

// The library has the contract's numbers in words of its own; a reason that the contract gets is one of these, too.
static_assert(static_cast<int>(WaitReason::Code::kReclaim) == v1::WaitReason::Code_MAX);

TaskExplanation ToExplanation(const v1::ExplainTaskResponse& response) {
  TaskExplanation explanation;
  explanation.state = static_cast<TaskState>(response.state());
  for (const v1::WaitReason& reason : response.reasons()) {
    WaitReason& out = explanation.reasons.emplace_back();
    out.code = static_cast<WaitReason::Code>(reason.code());
    out.text = reason.text();
    for (const std::string& id : reason.task_ids()) out.tasks.push_back(TaskId::Parse(id).value_or(TaskId()));
    out.throttle = reason.throttle();
    if (reason.has_end_time()) out.end_time = FromProto(reason.end_time());
  }
  if (response.has_position()) {
    explanation.position = {response.position().expected(), response.position().low(), response.position().high()};
  }
  if (response.has_starts_in()) explanation.starts_in = ToTimeEstimate(response.starts_in());
  return explanation;
}

TimeEstimate ToTimeEstimate(const v1::TimeEstimate& estimate) {
  return {FromProto(estimate.expected()), FromProto(estimate.low()), FromProto(estimate.high())};
}

TaskLog ToTaskLog(v1::ListTaskLogLinesResponse response) {
  TaskLog log;
  for (v1::LogLine& line : *response.mutable_lines()) {
    log.lines.push_back({FromProto(line.time()), line.attempt(), std::move(*line.mutable_text())});
  }
  log.last_position = response.last_position();
  log.truncated = response.truncated();
  return log;
}

TaskInfo ToTaskInfo(v1::Task task) {
  TaskInfo info;
  info.id = TaskId::Parse(task.task_id()).value_or(TaskId());
  info.state = static_cast<TaskState>(task.state());
  v1::TaskSpec& spec = *task.mutable_spec();
  info.queue = spec.queue();
  info.type = spec.type();
  if (task.has_priority()) info.priority = task.priority();
  info.payload = std::move(*spec.mutable_payload());
  info.revision = task.revision();
  info.content_type = spec.content_type();
  info.headers.insert(spec.headers().begin(), spec.headers().end());
  info.tags.assign(spec.tags().begin(), spec.tags().end());
  info.key = spec.key();
  info.group = spec.group();
  info.create_time = FromProto(task.create_time());
  if (task.has_run_time()) info.run_time = FromProto(task.run_time());
  if (task.has_end_time()) info.end_time = FromProto(task.end_time());
  if (task.has_forget_time()) info.forget_time = FromProto(task.forget_time());
  info.attempt = task.attempt();
  info.max_attempts = task.max_attempts();
  for (auto& attempt : *task.mutable_attempts()) {
    TaskAttempt& out = info.attempts.emplace_back();
    out.number = attempt.number();
    out.worker = attempt.worker();
    out.start_time = FromProto(attempt.start_time());
    if (attempt.has_end_time()) {
      out.end_time = FromProto(attempt.end_time());
      out.outcome = Words(v1::AttemptOutcome_Name(attempt.outcome()), sizeof("ATTEMPT_OUTCOME_") - 1);
    }
    out.error_type = attempt.error().type();
    out.error_message = attempt.error().message();
    out.error_detail = attempt.error().detail();
  }
  info.progress_percent = task.progress().percent();
  info.progress_text = task.progress().text();
  if (task.progress().has_remaining()) info.remaining = FromProto(task.progress().remaining());
  info.checkpoint = std::move(*task.mutable_checkpoint());
  info.worker = task.worker();
  info.result = std::move(*task.mutable_result());
  info.result_content_type = task.result_content_type();
  if (task.dead_reason() != v1::DEAD_REASON_UNSPECIFIED) {
    info.dead_reason = Words(v1::DeadReason_Name(task.dead_reason()), sizeof("DEAD_REASON_") - 1);
  }
  info.waiting_reason = task.waiting_reason();
  info.cancel_requested = task.cancel_requested();
  info.cancel_reason = task.cancel_reason();
  info.stuck = task.stuck();
  return info;
}

}  // namespace penstock
