#include "tests/languages/driver_json.h"

#include <algorithm>
#include <map>
#include <optional>
#include <stdexcept>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/string_view.h"
#include "common/clock.h"
#include "common/status_details.h"

namespace penstock::languages {
namespace {

// --- words of enumerations, in the order of their values ---

template <class Enum>
struct Words;
template <>
struct Words<TaskState> {
  static constexpr int kFirst = 0;
  static constexpr const char* kWords[] = {"unspecified", "scheduled", "blocked",   "available", "running",
                                           "retryable",   "completed", "cancelled", "dead"};
};
template <>
struct Words<UniqueConflict> {
  static constexpr int kFirst = 0;
  static constexpr const char* kWords[] = {"keep", "replace", "debounce"};
};
template <>
struct Words<BackoffKind> {
  static constexpr int kFirst = 0;
  static constexpr const char* kWords[] = {"exponential", "linear", "fixed"};
};
template <>
struct Words<Durability> {
  static constexpr int kFirst = 1;
  static constexpr const char* kWords[] = {"sync", "relaxed"};
};
template <>
struct Words<OverflowPolicy> {
  static constexpr int kFirst = 1;
  static constexpr const char* kWords[] = {"reject", "drop_oldest"};
};
template <>
struct Words<DeadKeyPolicy> {
  static constexpr int kFirst = 1;
  static constexpr const char* kWords[] = {"release", "block"};
};
template <>
struct Words<CatchUp> {
  static constexpr int kFirst = 1;
  static constexpr const char* kWords[] = {"none", "one", "all"};
};
template <>
struct Words<Overlap> {
  static constexpr int kFirst = 1;
  static constexpr const char* kWords[] = {"allow", "skip", "cancel_previous"};
};
template <>
struct Words<ThrottlePer> {
  static constexpr int kFirst = 1;
  static constexpr const char* kWords[] = {"all", "queue", "type", "group", "key"};
};
template <>
struct Words<BulkAction> {
  static constexpr int kFirst = 1;
  static constexpr const char* kWords[] = {"cancel", "retry", "delete", "rerun", "move", "set_release"};
};
template <>
struct Words<BulkJobState> {
  static constexpr int kFirst = 0;
  static constexpr const char* kWords[] = {"unspecified", "running", "done", "stopped", "failed"};
};
template <>
struct Words<WaitReason::Code> {
  static constexpr int kFirst = 0;
  static constexpr const char* kWords[] = {"unspecified",      "not_due",         "queue_paused",
                                           "key_held",         "key_turn",        "throttled",
                                           "cooling",          "no_worker",       "no_worker_with_labels",
                                           "workers_draining", "workers_busy",    "turn",
                                           "broker_stopping",  "reclaim",         "prefetched",
                                           "suspect",          "sleep",           "signal",
                                           "children",         "queue_full",      "circuit_open",
                                           "leased",           "unique_key_held", "stuck_handler",
                                           "dead_lettered",    "stopped",         "no_worker_with_release"};
};
template <>
struct Words<WorkflowStop::Reason> {
  static constexpr int kFirst = 0;
  static constexpr const char* kWords[] = {"unspecified", "mismatch", "invalid_step"};
};
template <>
struct Words<StepValueView::Extent> {
  static constexpr int kFirst = 0;
  static constexpr const char* kWords[] = {"unspecified", "complete",     "preview",
                                           "truncated",   "not_retained", "withheld"};
};
template <>
struct Words<StepCondition> {
  static constexpr int kFirst = 1;
  static constexpr const char* kWords[] = {"success", "failure", "always"};
};
template <>
struct Words<StepKind> {
  static constexpr int kFirst = 0;
  static constexpr const char* kWords[] = {"unspecified", "run",      "sleep",  "signal", "call",
                                           "map",         "callback", "select", "defer"};
};
template <>
struct Words<StepState> {
  static constexpr int kFirst = 0;
  static constexpr const char* kWords[] = {"unspecified", "pending", "running",  "completed",
                                           "failed",      "skipped", "cancelled"};
};

// --- from JSON ---

void Take(const Json& from, std::string* to) { *to = from.get<std::string>(); }
void Take(const Json& from, bool* to) { *to = from.get<bool>(); }
void Take(const Json& from, int* to) { *to = from.get<int>(); }
void Take(const Json& from, uint32_t* to) { *to = from.get<uint32_t>(); }
void Take(const Json& from, uint64_t* to) { *to = from.get<uint64_t>(); }
void Take(const Json& from, double* to) { *to = from.get<double>(); }
void Take(const Json& from, absl::Duration* to) { *to = absl::Seconds(from.get<double>()); }
void Take(const Json& from, absl::Time* to) {
  std::string problem;
  if (!absl::ParseTime(absl::RFC3339_full, from.get<std::string>(), to, &problem)) {
    throw std::invalid_argument(problem);
  }
}
template <class Enum, class = std::enable_if_t<std::is_enum_v<Enum>>>
void Take(const Json& from, Enum* to) {
  int value = Words<Enum>::kFirst;
  for (const char* word : Words<Enum>::kWords) {
    if (from == word) {
      *to = static_cast<Enum>(value);
      return;
    }
    ++value;
  }
  throw std::invalid_argument("no such word: " + from.dump());
}
template <class Item>
void Take(const Json& from, std::vector<Item>* to) {
  to->clear();
  for (const Json& item : from) Take(item, &to->emplace_back());
}
template <class Item>
void Take(const Json& from, std::map<std::string, Item>* to) {
  to->clear();
  for (const auto& [key, item] : from.items()) Take(item, &(*to)[key]);
}
void Take(const Json& from, TaskRetryPolicy* to);
void Take(const Json& from, ThrottleRate* to);
void Take(const Json& from, CircuitBreaker* to);
void Take(const Json& from, NewTask* to) { *to = ToNewTask(from); }
void Take(const Json& from, ScheduleTimes* to) { *to = ToScheduleTimes(from); }
template <class Item>
void Take(const Json& from, std::optional<Item>* to) {
  Take(from, &to->emplace());
}

// A field, if it is there.
template <class Item>
void Take(const Json& from, const char* field, Item* to) {
  if (const auto found = from.find(field); found != from.end()) Take(*found, to);
}

void Take(const Json& from, TaskRetryPolicy* to) {
  Take(from, "max_attempts", &to->max_attempts);
  Take(from, "backoff", &to->backoff);
  Take(from, "initial_backoff", &to->initial_backoff);
  Take(from, "multiplier", &to->backoff_multiplier);
  Take(from, "max_backoff", &to->max_backoff);
  Take(from, "jitter", &to->backoff_jitter);
}

void Take(const Json& from, ThrottleRate* to) {
  Take(from, "tasks", &to->tasks);
  Take(from, "period", &to->period);
  Take(from, "burst", &to->burst);
}

void Take(const Json& from, CircuitBreaker* to) {
  Take(from, "failure_percent", &to->failure_percent);
  Take(from, "window", &to->window);
  Take(from, "open_for", &to->open_for);
  Take(from, "max_open_for", &to->max_open_for);
  Take(from, "error_types", &to->error_types);
}

void TakeUniqueKey(const Json& from, EnqueueOptions* to) {
  Take(from, "key", &to->unique_key);
  Take(from, "window", &to->unique_window);
  to->unique_while_waiting = from.value("scope", "") == "waiting";
  Take(from, "conflict", &to->unique_conflict);
}

Workflow BuildWorkflow(const Json& from) {
  Workflow flow;
  Take(from, "name", &flow.name);
  Take(from, "output", &flow.output);
  Take(from, "fail_fast", &flow.fail_fast);
  for (const Json& step : from.value("steps", Json::array())) {
    const std::string name = step.at("name");
    StepOptions options;
    Take(step, "depends_on", &options.depends_on);
    Take(step, "files_from", &options.files_from);
    Take(step, "for_each", &options.for_each);
    Take(step, "input", &options.input);
    Take(step, "inputs", &options.inputs);
    Take(step, "when", &options.when);
    Take(step, "allow_failure", &options.allow_failure);
    Take(step, "max_failures", &options.max_failures);
    if (step.contains("task")) {
      flow.Add(name, ToNewTask(step.at("task")), options);
    } else if (step.contains("signal")) {
      flow.AddSignal(name, {step.value("signal", ""), ToDuration(step, "timeout", absl::InfiniteDuration())}, options);
    } else {
      flow.AddSleep(name, ToDuration(step, "sleep", {}), options);
    }
  }
  return flow;
}

// --- to JSON; what is empty is left out ---

Json Show(const std::string& value) { return value; }
Json Show(bool value) { return value; }
Json Show(int value) { return value; }
Json Show(uint32_t value) { return value; }
Json Show(uint64_t value) { return value; }
Json Show(double value) { return value; }
Json Show(absl::Duration value) { return absl::ToDoubleSeconds(value); }
Json Show(absl::Time value) { return ToJson(value); }
Json Show(TaskId value) { return value.ToString(); }
Json Show(const File& file) { return ToJson(file); }
Json Show(const NewTask& task);
Json Show(const TaskRetryPolicy& policy);
Json Show(const QueuePause& pause);
Json Show(const TaskParent& parent);
Json Show(const StepInfo& step);
Json Show(const WorkflowInfo::UnreadSignal& unread);
Json Show(const StepValueView& value);
Json Show(const RelatedTaskCounts& counts) {
  return {{"deleted", counts.deleted}, {"pending", counts.pending}, {"kept", counts.kept}};
}
template <class Enum, class = std::enable_if_t<std::is_enum_v<Enum>>>
Json Show(Enum value) {
  return Words<Enum>::kWords[static_cast<int>(value) - Words<Enum>::kFirst];
}
template <class Item>
Json Show(const std::vector<Item>& items) {
  Json list = Json::array();
  for (const Item& item : items) list.push_back(Show(item));
  return list;
}
template <class Item>
Json Show(const std::map<std::string, Item>& items) {
  Json object = Json::object();
  for (const auto& [key, item] : items) object[key] = Show(item);
  return object;
}
template <class Item>
void Put(const char* field, const Item& value, Json* to) {
  Json shown = Show(value);
  // NOLINTNEXTLINE(readability-container-size-empty): to the JSON library no text is empty()
  if (shown.empty() || shown == "" || shown == 0 || shown == false) return;
  (*to)[field] = std::move(shown);
}
template <class Item>
void Put(const char* field, const std::optional<Item>& value, Json* to) {
  if (value) (*to)[field] = Show(*value);
}
void PutBytes(const char* field, const std::string& bytes, Json* to) {
  if (!bytes.empty()) (*to)[field] = absl::Base64Escape(bytes);
}

// "attempts used up" as the API says it.
std::string Word(const std::string& words) { return absl::StrReplaceAll(words, {{" ", "_"}}); }

Json Show(const TaskRetryPolicy& policy) {
  Json json = Json::object();
  Put("max_attempts", policy.max_attempts, &json);
  Put("backoff", policy.backoff, &json);
  Put("initial_backoff", policy.initial_backoff, &json);
  Put("multiplier", policy.backoff_multiplier, &json);
  Put("max_backoff", policy.max_backoff, &json);
  Put("jitter", policy.backoff_jitter, &json);
  return json;
}

Json Show(const NewTask& task) {
  Json json = {{"queue", task.queue}, {"type", task.type}};
  PutBytes("payload", task.payload, &json);
  Put("content_type", task.options.content_type, &json);
  Put("headers", task.options.headers, &json);
  Put("priority", task.options.priority, &json);
  Put("tags", task.options.tags, &json);
  Put("key", task.options.key, &json);
  Put("group", task.options.group, &json);
  return json;
}

Json Show(const QueueSettings& settings) {
  Json json = Json::object();
  Put("durability", settings.durability, &json);
  Put("retry_policy", settings.retry_policy, &json);
  Put("run_timeout", settings.run_timeout, &json);
  Put("result_retention", settings.result_retention, &json);
  Put("cancelled_retention", settings.cancelled_retention, &json);
  Put("dead_retention", settings.dead_retention, &json);
  Put("dead_letter_queue", settings.dead_letter_queue, &json);
  if (settings.events) {
    Json& events = json["events"] = Json::object();
    Put("queue", settings.events->queue, &events);
    Put("states", settings.events->states, &events);
    Put("include_result", settings.events->include_result, &events);
  }
  Put("late_threshold", settings.late_threshold, &json);
  Put("max_waiting", settings.max_waiting, &json);
  Put("max_waiting_bytes", settings.max_waiting_bytes, &json);
  Put("max_stored_bytes", settings.max_stored_bytes, &json);
  Put("max_retention", settings.max_retention, &json);
  Put("overflow_policy", settings.overflow_policy, &json);
  Put("dead_key_policy", settings.dead_key_policy, &json);
  Put("group_weights", settings.group_weights, &json);
  Put("keep_input", settings.keep_input, &json);
  Put("max_crashes", settings.max_crashes, &json);
  return json;
}

Json Show(const QueuePause& pause) {
  Json json = Json::object();
  Put("type", pause.part.type, &json);
  Put("group", pause.part.group, &json);
  Put("key", pause.part.key, &json);
  Put("end_time", pause.end_time, &json);
  Put("cooled", pause.cooled, &json);
  return json;
}

Json Show(const TaskParent& parent) {
  Json json = {{"task_id", parent.id.ToString()}, {"step", parent.step}};
  Put("index", parent.index, &json);
  return json;
}

Json Show(const StepValueView& value) {
  Json json = {{"extent", Show(value.extent)}, {"size", value.size}};
  PutBytes("data", value.data, &json);
  Put("content_type", value.content_type, &json);
  return json;
}

Json Show(const WorkflowInfo::UnreadSignal& unread) {
  Json json = {{"name", unread.name}, {"sender", unread.sender}};
  Put("value", unread.value, &json);
  return json;
}

Json Show(const StepInfo& step) {
  Json json = {{"name", step.name}, {"sealed", step.sealed}};
  Put("kind", step.kind, &json);
  Put("state", step.state, &json);
  Put("start_time", step.start_time, &json);
  Put("end_time", step.end_time, &json);
  Put("wake_time", step.wake_time, &json);
  Put("depends_on", step.depends_on, &json);
  Put("type", step.type, &json);
  Put("timed_out", step.timed_out, &json);
  Put("sender", step.sender, &json);
  Put("children", step.children, &json);
  Put("completed", step.completed, &json);
  Put("failed", step.failed, &json);
  Put("winner", step.winner, &json);
  Put("attempts", step.attempts, &json);
  Put("value", step.value, &json);
  Put("handled", step.handled, &json);
  Put("task_id", step.task, &json);
  if (step.state == StepState::kFailed) json["error"] = {{"type", step.error_type}, {"message", step.error_message}};
  return json;
}

}  // namespace

std::string ToBytes(const Json& from, const char* field) {
  std::string bytes;
  if (!absl::Base64Unescape(from.value(field, ""), &bytes)) {
    throw std::invalid_argument(std::string(field) + " is no base64");
  }
  return bytes;
}

bool ToContent(const Json& from, const char* field, std::string* bytes, std::string* content_type) {
  if (from.contains("json")) {
    *bytes = from.at("json").dump();
    *content_type = "application/json";
  } else if (from.contains(field)) {
    *bytes = ToBytes(from, field);
  } else {
    return false;
  }
  return true;
}

absl::Duration ToDuration(const Json& request, const char* field, absl::Duration otherwise) {
  Take(request, field, &otherwise);
  return otherwise;
}

NewTask ToNewTask(const Json& spec) {
  NewTask task;
  EnqueueOptions& options = task.options;
  Take(spec, "queue", &task.queue);
  Take(spec, "type", &task.type);
  ToContent(spec, "payload", &task.payload, &options.content_type);
  Take(spec, "content_type", &options.content_type);
  if (spec.contains("unique_key")) TakeUniqueKey(spec.at("unique_key"), &options);
  if (spec.contains("retry_policy")) {
    TaskRetryPolicy policy;
    Take(spec.at("retry_policy"), &policy);
    options.max_attempts = policy.max_attempts;
    options.backoff = policy.backoff;
    options.initial_backoff = policy.initial_backoff;
    options.backoff_multiplier = policy.backoff_multiplier;
    options.max_backoff = policy.max_backoff;
    options.backoff_jitter = policy.backoff_jitter;
  }
  Take(spec, "key", &options.key);
  Take(spec, "group", &options.group);
  Take(spec, "cost", &options.cost);
  Take(spec, "named_costs", &options.named_costs);
  if (spec.contains("signal")) {
    TaskSignal& signal = options.signal.emplace();
    Take(spec.at("signal"), "name", &signal.name);
    ToContent(spec.at("signal"), "data", &signal.value.data, &signal.value.content_type);
  }
  Take(spec, "priority", &options.priority);
  Take(spec, "delay", &options.delay);
  Take(spec, "run_time", &options.run_time);
  Take(spec, "expire_time", &options.expire_time);
  Take(spec, "start_within", &options.start_within);
  Take(spec, "life_timeout", &options.life_timeout);
  Take(spec, "run_timeout", &options.run_timeout);
  Take(spec, "result_retention", &options.result_retention);
  Take(spec, "keep_input", &options.keep_input);
  Take(spec, "headers", &options.headers);
  Take(spec, "tags", &options.tags);
  Take(spec, "worker_labels", &options.worker_labels);
  for (const Json& source : spec.value("files", Json::array())) {
    options.files[source.at("name").get<std::string>()] = ToFileSource(source);
  }
  if (spec.contains("cache")) {
    const Json& given = spec.at("cache");
    CacheOptions& cache = options.cache.emplace();
    Take(given, "key", &cache.key);
    Take(given, "ttl", &cache.ttl);
    Take(given, "stale_while_revalidate", &cache.stale_while_revalidate);
    Take(given, "stale_if_error", &cache.stale_if_error);
  }
  if (spec.contains("workflow")) return BuildWorkflow(spec.at("workflow")).ToTask(task.queue, task.payload, options);
  return task;
}

FileSource ToFileSource(const Json& source) {
  FileSource content = FileSource::Bytes(ToBytes(source, "data"));
  if (source.contains("path")) content = FileSource::Path(source.at("path").get<std::string>());
  if (source.contains("file")) {
    Json file = File();
    file.update(source.at("file"));
    content = file.get<File>();
  }
  if (source.contains("reader")) {
    // Short reads, as from a pipe.
    content = FileSource::Reader(
        [bytes = ToBytes(source, "reader"), position = size_t{0}](char* buffer, size_t size) mutable {
          const size_t count = bytes.copy(buffer, std::min<size_t>(size, 10'000), position);
          position += count;
          return count;
        });
  }
  return content.WithContentType(source.value("content_type", ""));
}

std::vector<NewTask> ToNewTasks(const Json& specs) {
  std::vector<NewTask> tasks;
  for (const Json& spec : specs) tasks.push_back(ToNewTask(spec));
  return tasks;
}

TaskChange ToTaskChange(const Json& change) {
  TaskChange out;
  Take(change, "queue", &out.queue);
  std::string payload;
  std::string content_type;
  if (ToContent(change, "payload", &payload, &content_type)) out.payload = payload;
  if (!content_type.empty()) out.content_type = content_type;
  Take(change, "content_type", &out.content_type);
  Take(change, "headers", &out.headers);
  Take(change, "tags", &out.tags);
  Take(change, "priority", &out.priority);
  Take(change, "run_time", &out.run_time);
  Take(change, "delay", &out.delay);
  Take(change, "expire_time", &out.expire_time);
  Take(change, "start_within", &out.start_within);
  Take(change, "life_timeout", &out.life_timeout);
  Take(change, "run_timeout", &out.run_timeout);
  Take(change, "retry_policy", &out.retry_policy);
  Take(change, "result_retention", &out.result_retention);
  Take(change, "group", &out.group);
  Take(change, "cost", &out.cost);
  Take(change, "named_costs", &out.named_costs);
  Take(change, "worker_labels", &out.worker_labels);
  return out;
}

TaskFilter ToTaskFilter(const Json& filter) {
  TaskFilter out;
  Take(filter, "queue", &out.queue);
  Take(filter, "states", &out.states);
  Take(filter, "type", &out.type);
  Take(filter, "tag", &out.tag);
  Take(filter, "key", &out.key);
  Take(filter, "unique_key", &out.unique_key);
  Take(filter, "group", &out.group);
  Take(filter, "start_create_time", &out.start_create_time);
  Take(filter, "end_create_time", &out.end_create_time);
  Take(filter, "error", &out.error);
  Take(filter, "where", &out.where);
  Take(filter, "workflows", &out.workflows);
  Take(filter, "release", &out.release);
  Take(filter, "stopped", &out.stopped);
  Take(filter, "worker", &out.worker);
  out.parent = TaskId::Parse(filter.value("parent", ""));
  return out;
}

SubscribeOptions ToSubscribeOptions(const Json& request) {
  SubscribeOptions out;
  Take(request, "type", &out.type);
  Take(request, "states", &out.states);
  return out;
}

QueueSettings ToQueueSettings(const Json& settings) {
  QueueSettings out;
  Take(settings, "durability", &out.durability);
  Take(settings, "retry_policy", &out.retry_policy);
  Take(settings, "run_timeout", &out.run_timeout);
  Take(settings, "result_retention", &out.result_retention);
  Take(settings, "cancelled_retention", &out.cancelled_retention);
  Take(settings, "dead_retention", &out.dead_retention);
  Take(settings, "dead_letter_queue", &out.dead_letter_queue);
  if (settings.contains("events")) {
    EventSettings& events = out.events.emplace();
    Take(settings.at("events"), "queue", &events.queue);
    Take(settings.at("events"), "states", &events.states);
    Take(settings.at("events"), "include_result", &events.include_result);
  }
  Take(settings, "late_threshold", &out.late_threshold);
  Take(settings, "max_waiting", &out.max_waiting);
  Take(settings, "max_waiting_bytes", &out.max_waiting_bytes);
  Take(settings, "max_stored_bytes", &out.max_stored_bytes);
  Take(settings, "max_retention", &out.max_retention);
  Take(settings, "overflow_policy", &out.overflow_policy);
  Take(settings, "dead_key_policy", &out.dead_key_policy);
  Take(settings, "group_weights", &out.group_weights);
  Take(settings, "keep_input", &out.keep_input);
  Take(settings, "max_crashes", &out.max_crashes);
  return out;
}

QueuePart ToQueuePart(const Json& part) {
  QueuePart out;
  Take(part, "type", &out.type);
  Take(part, "group", &out.group);
  Take(part, "key", &out.key);
  return out;
}

ScheduleTimes ToScheduleTimes(const Json& times) {
  ScheduleTimes out;
  Take(times, "cron", &out.cron);
  Take(times, "time_zone", &out.time_zone);
  Take(times, "interval", &out.interval);
  Take(times, "start_time", &out.start_time);
  Take(times, "end_time", &out.end_time);
  return out;
}

NewSchedule ToNewSchedule(const Json& schedule) {
  NewSchedule out;
  Take(schedule, "name", &out.name);
  Take(schedule, "times", &out.times);
  Take(schedule, "task", &out.task);
  Take(schedule, "start_within", &out.start_within);
  Take(schedule, "catch_up", &out.catch_up);
  Take(schedule, "overlap", &out.overlap);
  Take(schedule, "note", &out.note);
  Take(schedule, "paused", &out.paused);
  Take(schedule, "reset", &out.reset);
  return out;
}

ScheduleChange ToScheduleChange(const Json& schedule) {
  ScheduleChange out;
  Take(schedule, "times", &out.times);
  Take(schedule, "task", &out.task);
  Take(schedule, "start_within", &out.start_within);
  Take(schedule, "catch_up", &out.catch_up);
  Take(schedule, "overlap", &out.overlap);
  Take(schedule, "note", &out.note);
  Take(schedule, "reset", &out.reset);
  return out;
}

NewThrottle ToNewThrottle(const Json& throttle) {
  NewThrottle out;
  Take(throttle, "name", &out.name);
  Take(throttle, "unit", &out.unit);
  Take(throttle, "circuit_breaker", &out.circuit_breaker);
  Take(throttle, "reset", &out.reset);
  Take(throttle, "queues", &out.queues);
  Take(throttle, "types", &out.types);
  Take(throttle, "per", &out.per);
  Take(throttle, "max_running", &out.max_running);
  Take(throttle, "rate", &out.rate);
  Take(throttle, "note", &out.note);
  Take(throttle, "groups", &out.groups);
  Take(throttle, "keys", &out.keys);
  return out;
}

ThrottleChange ToThrottleChange(const Json& throttle) {
  ThrottleChange out;
  Take(throttle, "queues", &out.queues);
  Take(throttle, "types", &out.types);
  Take(throttle, "per", &out.per);
  Take(throttle, "max_running", &out.max_running);
  Take(throttle, "no_max_running", &out.no_max_running);
  Take(throttle, "rate", &out.rate);
  Take(throttle, "no_rate", &out.no_rate);
  Take(throttle, "unit", &out.unit);
  Take(throttle, "circuit_breaker", &out.circuit_breaker);
  Take(throttle, "reset", &out.reset);
  Take(throttle, "no_circuit_breaker", &out.no_circuit_breaker);
  Take(throttle, "note", &out.note);
  Take(throttle, "groups", &out.groups);
  Take(throttle, "keys", &out.keys);
  return out;
}

BulkJobSpec ToBulkJobSpec(const Json& spec) {
  BulkJobSpec out;
  Take(spec, "action", &out.action);
  if (spec.contains("filter")) out.filter = ToTaskFilter(spec.at("filter"));
  Take(spec, "rate", &out.rate);
  Take(spec, "limit", &out.limit);
  Take(spec, "reason", &out.reason);
  Take(spec, "dry_run", &out.dry_run);
  Take(spec, "target_release", &out.target_release);
  return out;
}

Json ToJson(absl::Time time) { return absl::FormatTime("%Y-%m-%dT%H:%M:%E*SZ", time, absl::UTCTimeZone()); }

Json ToJson(const absl::Status& error) {
  Json json = {{"code", absl::StatusCodeToString(error.code())}, {"message", std::string(error.message())}};
  Put("field", FieldOf(error), &json);
  Put("limit", LimitOf(error), &json);
  Put("retry_after", RetryAfterOf(error), &json);
  return json;
}

Json ToJson(const EnqueueResult& result) {
  Json json = {{"task_id", result.id.ToString()}, {"duplicate", result.duplicate}, {"replaced", result.replaced}};
  if (result.cache) {
    constexpr const char* kCacheStatuses[] = {"unknown", "miss", "hit", "stale", "joined"};
    json["cache"] = {{"status", kCacheStatuses[static_cast<int>(result.cache->status)]},
                     {"key", result.cache->key},
                     {"age", Show(result.cache->age)}};
  }
  return json;
}

Json ToJson(const File& file) {
  Json json = file;
  if (file.size == 0) json.erase("size");
  return json;
}

Json ToJson(const DeleteTaskResult& result) {
  return {{"deleted", result.deleted}, {"related", Show(result.related)}, {"warnings", Show(result.warnings)}};
}

Json ToJson(const FetchResult& fetched) {
  Json json = {{"task_id", fetched.id.ToString()}, {"stale", fetched.stale}};
  PutBytes("result", fetched.result, &json);
  Put("result_content_type", fetched.content_type, &json);
  return json;
}

Json ToJson(const SpoolStatus& status) {
  return {{"pending", status.pending}, {"pending_bytes", status.pending_bytes}, {"failed", status.failed}};
}

Json ToJson(const TaskInfo& task) {
  Json json = {{"task_id", task.id.ToString()}, {"state", Show(task.state)}};
  Json spec = {{"queue", task.queue}, {"type", task.type}};
  PutBytes("payload", task.payload, &spec);
  Put("content_type", task.content_type, &spec);
  Put("headers", task.headers, &spec);
  Put("tags", task.tags, &spec);
  Put("key", task.key, &spec);
  Put("group", task.group, &spec);
  if (!task.named_costs.empty()) spec["named_costs"] = task.named_costs;
  Put("parent", task.parent, &spec);
  Put("files", task.input_files, &spec);
  Put("files", task.files, &json);
  if (!task.unique_key.empty()) spec["unique_key"] = {{"key", task.unique_key}};
  json["spec"] = std::move(spec);
  json["priority"] = task.priority;
  Put("attempt", task.attempt, &json);
  Put("max_attempts", task.max_attempts, &json);
  Put("revision", task.revision, &json);
  Put("lost_runs", task.lost_runs, &json);
  Put("crashes", task.crashes, &json);
  Put("is_workflow", task.is_workflow, &json);
  Put("current_step", task.current_step, &json);
  Put("previous_step", task.previous_step, &json);
  Put("workflow_start_time", task.workflow_start_time, &json);
  Put("dead_letter_source", task.dead_letter_source, &json);
  Put("release", task.release, &json);
  if (task.stop) {
    json["stop"] = {{"reason", Show(task.stop->reason)},
                    {"step", task.stop->step},
                    {"message", task.stop->message},
                    {"time", ToJson(task.stop->time)}};
  }
  json["withheld"] = task.withheld;
  Put("run_time", task.run_time, &json);
  PutBytes("checkpoint", task.checkpoint, &json);
  PutBytes("result", task.result, &json);
  Put("result_content_type", task.result_content_type, &json);
  Put("dead_reason", Word(task.dead_reason), &json);
  Put("cancel_requested", task.cancel_requested, &json);
  Put("cancel_reason", task.cancel_reason, &json);
  if (task.progress_percent != 0 || !task.progress_text.empty()) {
    json["progress"] = {{"percent", task.progress_percent}, {"text", task.progress_text}};
  }
  if (!task.attempts.empty() && !(task.attempts.back().error_type + task.attempts.back().error_message).empty()) {
    json["error"] = {{"type", task.attempts.back().error_type}, {"message", task.attempts.back().error_message}};
  }
  return json;
}

Json ToJson(const TaskLog& log) {
  Json json = {{"lines", Json::array()}, {"last_position", log.last_position}, {"truncated", log.truncated}};
  for (const TaskLogLine& line : log.lines) json["lines"].push_back({{"attempt", line.attempt}, {"text", line.text}});
  return json;
}

Json ToJson(const TaskPage& page) {
  Json json = {{"tasks", Json::array()}, {"next_page_token", page.next_page_token}};
  for (const TaskInfo& task : page.tasks) json["tasks"].push_back(ToJson(task));
  return json;
}

Json ToJson(const TaskExplanation& explanation) {
  Json json = {{"state", Show(explanation.state)}, {"reasons", Json::array()}};
  for (const WaitReason& reason : explanation.reasons) {
    Json shown = {{"code", Show(reason.code)}, {"text", reason.text}};
    Put("task_ids", reason.tasks, &shown);
    Put("throttle", reason.throttle, &shown);
    Put("end_time", reason.end_time, &shown);
    json["reasons"].push_back(std::move(shown));
  }
  return json;
}

Json ToJson(const FinishedTask& task) {
  Json json = {{"task_id", task.id.ToString()}, {"state", Show(task.state)}, {"type", task.type}};
  Put("attempt", task.attempt, &json);
  Put("dead_reason", Word(task.dead_reason), &json);
  return json;
}

Json ToJson(const QueueInfo& queue) {
  Json stats = Json::object();
  Put("scheduled", queue.scheduled, &stats);
  Put("available", queue.available, &stats);
  Put("running", queue.running, &stats);
  Put("retryable", queue.retryable, &stats);
  Put("dead", queue.dead, &stats);
  Put("enqueued_total", queue.enqueued_total, &stats);
  Put("completed_total", queue.completed_total, &stats);
  Put("cancelled_total", queue.cancelled_total, &stats);
  Put("dead_total", queue.dead_total, &stats);
  Put("failed_total", queue.failed_total, &stats);
  Put("suspects", queue.suspects, &stats);
  Put("blocked", queue.blocked, &stats);
  Put("stored_bytes", queue.stored_bytes, &stats);
  Put("dead_lettered", queue.dead_lettered, &stats);
  Put("stopped", queue.stopped, &stats);
  for (const ReleaseStats& each : queue.releases) {
    stats["releases"].push_back(Json{{"release", each.release}, {"tasks", each.tasks}, {"workers", each.workers}});
  }
  Json findings = Json::array();
  for (const QueueFinding& each : queue.findings) {
    findings.push_back(Json{{"code", each.code},
                            {"severity", each.severity == QueueFinding::Severity::kProblem ? "problem" : "notice"},
                            {"type", each.type},
                            {"cause", each.cause},
                            {"command", each.command}});
  }
  return {{"name", queue.name},
          {"findings", std::move(findings)},
          {"settings", Show(queue.settings)},
          {"paused", queue.paused},
          {"draining", queue.draining},
          {"pauses", Show(queue.pauses)},
          {"stats", std::move(stats)},
          {"dead_letter_sources", Show(queue.dead_letter_sources)}};
}

Json ToJson(const ScheduleInfo& schedule) {
  Json times = Json::object();
  Put("cron", schedule.times.cron, &times);
  Put("time_zone", schedule.times.time_zone, &times);
  Put("interval", schedule.times.interval, &times);
  Put("start_time", schedule.times.start_time, &times);
  Put("end_time", schedule.times.end_time, &times);
  Json json = {{"name", schedule.name}, {"times", std::move(times)}, {"task", Show(schedule.task)}};
  Put("start_within", schedule.start_within, &json);
  json["catch_up"] = Show(schedule.catch_up);
  json["overlap"] = Show(schedule.overlap);
  Put("note", schedule.note, &json);
  Put("paused", schedule.paused, &json);
  Put("next_times", schedule.next_times, &json);
  Put("last_tick_time", schedule.last_tick_time, &json);
  Put("last_task_id", schedule.last_task, &json);
  Put("fired_total", schedule.fired_total, &json);
  Put("skipped_total", schedule.skipped_total, &json);
  Put("missed_total", schedule.missed_total, &json);
  Put("failed_total", schedule.failed_total, &json);
  Put("error", schedule.error, &json);
  for (const ScheduleRun& run : schedule.runs) {
    json["runs"].push_back(Json{{"task_id", run.task.ToString()}, {"state", Show(run.state)}, {"error", run.error}});
  }
  Put("failed_runs", schedule.failed_runs, &json);
  Put("last_run_error", schedule.last_run_error, &json);
  return json;
}

Json ToJson(const ThrottleInfo& throttle) {
  Json json = {{"name", throttle.name}, {"per", Show(throttle.per)}};
  Put("queues", throttle.queues, &json);
  Put("types", throttle.types, &json);
  Put("groups", throttle.groups, &json);
  Put("keys", throttle.keys, &json);
  Put("max_running", throttle.max_running, &json);
  if (throttle.rate) {
    json["rate"] = {{"tasks", throttle.rate->tasks}, {"period", Show(throttle.rate->period)}};
    Put("burst", throttle.rate->burst, &json["rate"]);
  }
  if (const auto& breaker = throttle.circuit_breaker) {
    json["circuit_breaker"] = {{"failure_percent", breaker->failure_percent},
                               {"window", breaker->window},
                               {"open_for", Show(breaker->open_for)}};
    Put("max_open_for", breaker->max_open_for, &json["circuit_breaker"]);
    Put("error_types", breaker->error_types, &json["circuit_breaker"]);
  }
  Put("open_circuits", throttle.open_circuits, &json);
  Put("note", throttle.note, &json);
  Put("unit", throttle.unit, &json);
  for (const ThrottleMeter& meter : throttle.meters) json["meters"].push_back({{"available", meter.available}});
  Put("running", throttle.running, &json);
  Put("waiting_meters", throttle.waiting_meters, &json);
  return json;
}

Json ToJson(const BulkJobInfo& job) {
  Json json = {{"job_id", job.id}, {"state", Show(job.state)}};
  json["spec"] = {{"action", Show(job.spec.action)}, {"filter", {{"queue", job.spec.filter.queue}}}};
  Put("seen", job.seen, &json);
  Put("matched", job.matched, &json);
  Put("changed", job.changed, &json);
  Put("skipped", job.skipped, &json);
  Put("related", job.related, &json);
  Put("running", job.running, &json);
  Put("not_due", job.not_due, &json);
  for (const auto& [state, count] : job.matched_states) {
    json["matched_states"].push_back(Json{{"state", Show(state)}, {"count", count}});
  }
  Put("error", job.error, &json);
  return json;
}

Json ToJson(const WorkflowInfo& workflow) {
  Json json = {{"steps", Show(workflow.steps)}, {"graph", workflow.graph}};
  Put("unread_signals", workflow.unread_signals, &json);
  Put("ending", workflow.ending, &json);
  return json;
}

Json ToJson(const TaskContext& context, std::string_view payload) {
  Json spec = {{"queue", context.queue()}, {"type", context.type()}};
  PutBytes("payload", std::string(payload), &spec);
  Put("content_type", context.content_type(), &spec);
  Put("headers", context.headers(), &spec);
  Put("tags", context.tags(), &spec);
  Put("key", context.key(), &spec);
  Put("group", context.group(), &spec);
  Put("parent", context.parent(), &spec);
  Put("files", context.files(), &spec);
  Json json = {{"task_id", context.id().ToString()},
               {"attempt", context.attempt()},
               {"max_attempts", context.max_attempts()},
               {"fencing_token", context.fencing_token()},
               {"spec", std::move(spec)},
               {"time_left", absl::ToDoubleSeconds(context.deadline() - WallNow())}};
  PutBytes("checkpoint", context.checkpoint(), &json);
  return json;
}

}  // namespace penstock::languages
