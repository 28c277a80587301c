#include "client/task_spec.h"

#include <algorithm>
#include <type_traits>
#include <utility>

#include "absl/strings/ascii.h"
#include "client/files/spec.h"
#include "client/named_costs.h"
#include "client/proto_time.h"
#include "client/workflow_spec.h"
#include "common/names.h"
#include "common/spec_update.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/units.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock {
namespace {

// The most that a broker can be set to take (limits.payload, limits.headers); it refuses what is over its own.
constexpr size_t kPayloadMax = 16 << 20;
constexpr size_t kHeaderBytesMax = 1 << 20;
constexpr absl::Duration kShortest = absl::Milliseconds(1);
constexpr absl::Duration kMonth = absl::Hours(24 * 30);
constexpr absl::Duration kYear = absl::Hours(24 * 365);
constexpr absl::Duration kCentury = absl::Hours(24 * 365 * 100);

absl::Status CheckName(std::string_view field, const std::string& name, size_t size_max = 256) {
  if (name.empty() || name.size() > size_max) {
    return InvalidField(field, "must have 1 to " + std::to_string(size_max) + " characters");
  }
  const std::string problem = ProblemOfName(name, size_max);
  return problem.empty() ? absl::OkStatus() : InvalidField(field, problem);
}

// Of a text that may be anything. One wrong byte would make the whole frame unreadable, with the tasks of others.
absl::Status CheckText(std::string_view field, std::string_view text, size_t size_max) {
  if (text.size() > size_max) return InvalidField(field, fmt::format("must be at most {} bytes", size_max));
  if (!IsUtf8(text)) return InvalidField(field, "must be UTF-8; put binary data in the payload");
  return absl::OkStatus();
}

absl::Status CheckSpan(std::string_view field, absl::Duration value, absl::Duration least, absl::Duration most) {
  if (value >= least && value <= most) return absl::OkStatus();
  return InvalidField(field, "must be " + absl::FormatDuration(least) + " to " + absl::FormatDuration(most) + ", got " +
                                 absl::FormatDuration(value));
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

v1::Backoff ToProto(BackoffKind backoff) {
  constexpr v1::Backoff kBackoffs[] = {v1::BACKOFF_EXPONENTIAL, v1::BACKOFF_LINEAR, v1::BACKOFF_FIXED};
  return kBackoffs[static_cast<size_t>(backoff)];
}

// In place of the whole policy that `options` has.
void SetPolicy(const TaskRetryPolicy& policy, EnqueueOptions* options) {
  options->max_attempts = policy.max_attempts;
  options->backoff = policy.backoff;
  options->initial_backoff = policy.initial_backoff;
  options->backoff_multiplier = policy.backoff_multiplier;
  options->max_backoff = policy.max_backoff;
  options->backoff_jitter = policy.backoff_jitter;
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
  if (options.initial_backoff != absl::ZeroDuration()) {
    RETURN_IF_ERROR(CheckSpan("initial_backoff", options.initial_backoff, kShortest, kMonth));
    SetProto(options.initial_backoff, policy->mutable_initial_backoff());
  }
  if (options.backoff_multiplier != 0 && (options.backoff_multiplier < 1 || options.backoff_multiplier > 100)) {
    return InvalidField("backoff_multiplier", "must be 1 to 100");
  }
  if (options.backoff) {
    if (*options.backoff != BackoffKind::kExponential && options.backoff_multiplier != 0) {
      return InvalidField("backoff_multiplier", "applies only to exponential backoff; omit it");
    }
    policy->set_backoff(ToProto(*options.backoff));
  }
  policy->set_multiplier(options.backoff_multiplier);
  if (options.max_backoff != absl::ZeroDuration()) {
    RETURN_IF_ERROR(CheckSpan("max_backoff", options.max_backoff, kShortest, kYear));
    SetProto(options.max_backoff, policy->mutable_max_backoff());
  }
  if (options.backoff_jitter) {
    if (*options.backoff_jitter < 0 || *options.backoff_jitter > 1)
      return InvalidField("backoff_jitter", "must be 0 to 1");
    policy->set_jitter(*options.backoff_jitter);
  }
  return absl::OkStatus();
}

absl::Status FillUniqueKey(const EnqueueOptions& options, v1::TaskSpec* spec) {
  const bool has_window = options.unique_window != absl::ZeroDuration();
  const bool keeps = options.unique_conflict == UniqueConflict::kKeep;
  if (options.unique_key.empty()) {
    if (has_window) return InvalidField("unique_window", "needs a unique_key");
    if (options.unique_while_waiting) return InvalidField("unique_while_waiting", "needs a unique_key");
    return keeps ? absl::OkStatus() : InvalidField("unique_conflict", "needs a unique_key");
  }
  RETURN_IF_ERROR(CheckText("unique_key", options.unique_key, 256));
  RETURN_IF_ERROR(CheckSpan("unique_window", options.unique_window, absl::ZeroDuration(), kYear));
  if (options.unique_while_waiting && has_window) {
    return InvalidField("unique_while_waiting", "applies only to keys without a unique_window");
  }
  v1::UniqueKey* const unique = spec->mutable_unique_key();
  unique->set_key(options.unique_key);
  if (has_window) SetProto(options.unique_window, unique->mutable_window());
  if (options.unique_while_waiting) unique->set_scope(v1::UNIQUE_SCOPE_WAITING);
  const bool replaces = options.unique_conflict == UniqueConflict::kReplace;
  if (!keeps) unique->set_conflict(replaces ? v1::UNIQUE_CONFLICT_REPLACE : v1::UNIQUE_CONFLICT_DEBOUNCE);
  return absl::OkStatus();
}

void SetUniqueKey(const v1::UniqueKey& unique, EnqueueOptions* options) {
  options->unique_key = unique.key();
  options->unique_window = FromProto(unique.window());
  options->unique_while_waiting = unique.scope() == v1::UNIQUE_SCOPE_WAITING;
  if (unique.conflict() == v1::UNIQUE_CONFLICT_REPLACE) options->unique_conflict = UniqueConflict::kReplace;
  if (unique.conflict() == v1::UNIQUE_CONFLICT_DEBOUNCE) options->unique_conflict = UniqueConflict::kDebounce;
}

absl::Status FillCachePolicy(const CacheOptions& cache, v1::CachePolicy* policy) {
  constexpr absl::Duration kZero = absl::ZeroDuration();
  RETURN_IF_ERROR(CheckText("cache.key", cache.key, 256));
  RETURN_IF_ERROR(CheckSpan("cache.ttl", cache.ttl, kShortest, kYear));
  RETURN_IF_ERROR(CheckSpan("cache.stale_while_revalidate", cache.stale_while_revalidate, kZero, kYear));
  RETURN_IF_ERROR(CheckSpan("cache.stale_if_error", cache.stale_if_error, kZero, kYear));
  policy->set_key(cache.key);
  if (cache.vary) {
    v1::CacheVary* const vary = policy->mutable_vary();
    for (const std::string& header : *cache.vary) {
      RETURN_IF_ERROR(CheckText("cache.vary", header, 256));
      vary->add_headers(header);
    }
  }
  SetProto(cache.ttl, policy->mutable_ttl());
  if (cache.stale_while_revalidate != kZero) {
    SetProto(cache.stale_while_revalidate, policy->mutable_stale_while_revalidate());
  }
  if (cache.stale_if_error != kZero) SetProto(cache.stale_if_error, policy->mutable_stale_if_error());
  return absl::OkStatus();
}

CacheOptions ToCacheOptions(const v1::CachePolicy& policy) {
  CacheOptions cache{policy.key(), FromProto(policy.ttl()), FromProto(policy.stale_while_revalidate()),
                     FromProto(policy.stale_if_error())};
  if (policy.has_vary()) cache.vary.emplace(policy.vary().headers().begin(), policy.vary().headers().end());
  return cache;
}

// --- the options that are one field each ---

using TextMap = std::map<std::string, std::string>;
using CostAmounts = std::map<std::string, uint64_t>;

// A field of TaskSpec, which takes and gives the library's types.
struct SpecField {
  using Spec = v1::TaskSpec;

  const char* name;
  // A map is reached directly, because reflection would make a message of each entry.
  google::protobuf::Map<std::string, std::string>* (Spec::*map)() = nullptr;

  void Put(bool value, Spec* spec) const { Spec::GetReflection()->SetBool(spec, field(), value); }
  void Put(int value, Spec* spec) const { Spec::GetReflection()->SetInt32(spec, field(), value); }
  void Put(uint32_t value, Spec* spec) const { Spec::GetReflection()->SetUInt32(spec, field(), value); }
  void Put(std::string value, Spec* spec) const { Spec::GetReflection()->SetString(spec, field(), std::move(value)); }
  void Put(absl::Duration value, Spec* spec) const { SetProto(value, Part<google::protobuf::Duration>(spec)); }
  void Put(absl::Time value, Spec* spec) const { SetProto(value, Part<google::protobuf::Timestamp>(spec)); }
  void Put(std::vector<std::string> texts, Spec* spec) const {
    for (std::string& text : texts) Spec::GetReflection()->AddString(spec, field(), std::move(text));
  }
  void Put(TextMap entries, Spec* spec) const {
    for (auto& [key, value] : entries) (*(spec->*map)())[key] = std::move(value);
  }
  void Put(const CostAmounts& costs, Spec* spec) const {
    spec->mutable_named_costs()->insert(costs.begin(), costs.end());
  }

  bool IsAbsent(const Spec& spec) const {
    return !field()->is_repeated() && !Spec::GetReflection()->HasField(spec, field());
  }
  // REQUIRES: the field is not absent.
  void Get(Spec* spec, bool* out) const { *out = Spec::GetReflection()->GetBool(*spec, field()); }
  void Get(Spec* spec, int* out) const { *out = Spec::GetReflection()->GetInt32(*spec, field()); }
  void Get(Spec* spec, uint32_t* out) const { *out = Spec::GetReflection()->GetUInt32(*spec, field()); }
  void Get(Spec* spec, std::string* out) const { *out = Spec::GetReflection()->GetString(*spec, field()); }
  void Get(Spec* spec, absl::Duration* out) const { *out = FromProto(*Part<google::protobuf::Duration>(spec)); }
  void Get(Spec* spec, absl::Time* out) const { *out = FromProto(*Part<google::protobuf::Timestamp>(spec)); }
  void Get(Spec* spec, std::vector<std::string>* out) const {
    for (int i = 0; i < Spec::GetReflection()->FieldSize(*spec, field()); ++i) {
      out->push_back(Spec::GetReflection()->GetRepeatedString(*spec, field(), i));
    }
  }
  void Get(Spec* spec, TextMap* out) const { out->insert((spec->*map)()->begin(), (spec->*map)()->end()); }
  void Get(Spec* spec, CostAmounts* out) const { out->insert(spec->named_costs().begin(), spec->named_costs().end()); }

  const google::protobuf::FieldDescriptor* field() const { return Spec::descriptor()->FindFieldByName(name); }
  template <class Message>
  Message* Part(Spec* spec) const {
    return static_cast<Message*>(Spec::GetReflection()->MutableMessage(spec, field()));
  }
};

// The value of an option; an optional one is given a value if it has none.
template <class Value>
Value& ValueOf(Value& option) {
  return option;
}
template <class Value>
Value& ValueOf(std::optional<Value>& option) {
  return option ? *option : option.emplace();
}

// The checks of VisitOptions: each takes the name of a field and its value.
constexpr auto kAnyValue = [](std::string_view, const auto&) { return absl::OkStatus(); };

auto TextUpTo(size_t size_max) {
  return [=](std::string_view field, std::string_view text) { return CheckText(field, text, size_max); };
}

auto SpanFrom(absl::Duration least, absl::Duration most) {
  return [=](std::string_view field, absl::Duration value) { return CheckSpan(field, value, least, most); };
}

auto NumberFrom(int64_t least, int64_t most) {
  return [=](std::string_view field, int64_t value) {
    if (value >= least && value <= most) return absl::OkStatus();
    return InvalidField(field, fmt::format("must be {} to {}", least, FormatCount(static_cast<uint64_t>(most))));
  };
}

absl::Status CheckPlainCost(std::string_view field, int64_t cost) {
  if (cost >= 1 && cost <= 1'000) return absl::OkStatus();
  return InvalidField(field, "must be 1 to 1,000; use named_costs for larger amounts");
}

absl::Status CheckHeaders(std::string_view field, const TextMap& headers) {
  size_t bytes = 0;
  for (const auto& [key, value] : headers) {
    if (key.empty() || key.size() > 256) return InvalidField(field, "keys must have 1 to 256 bytes");
    RETURN_IF_ERROR(CheckText(field, key, 256));
    RETURN_IF_ERROR(CheckText(field, value, kHeaderBytesMax));
    bytes += key.size() + value.size();
  }
  return bytes > kHeaderBytesMax ? InvalidField(field, "must be at most 1 MiB in total") : absl::OkStatus();
}

absl::Status CheckLabels(std::string_view field, const TextMap& labels) {
  if (labels.size() > 8) return InvalidField(field, "must be at most 8");
  for (const auto& [key, value] : labels) {
    RETURN_IF_ERROR(CheckName(field, key, 64));
    RETURN_IF_ERROR(CheckName(field, value, 64));
  }
  return absl::OkStatus();
}

absl::Status CheckTags(std::string_view field, const std::vector<std::string>& tags) {
  if (tags.size() > 16) return InvalidField(field, "must be at most 16");
  for (const std::string& tag : tags) {
    if (tag.empty()) return InvalidField(field, "must have 1 to 128 bytes each");
    RETURN_IF_ERROR(CheckText(field, tag, 128));
  }
  return absl::OkStatus();
}

// Calls `visit` with each option: its field in the API, its places in EnqueueOptions and in TaskChange (null: it cannot
// be changed), and its check. Enqueues, updates and the way back all go by this list. Only the retry policy, the
// cache and the unique key stand apart, because each is made of several options.
template <class Visit>
void VisitOptions(Visit visit) {
  using O = EnqueueOptions;
  using C = TaskChange;
  visit({"content_type"}, &O::content_type, &C::content_type, TextUpTo(128));
  visit({"headers", &v1::TaskSpec::mutable_headers}, &O::headers, &C::headers, CheckHeaders);
  visit({"priority"}, &O::priority, &C::priority, NumberFrom(0, 9));
  visit({"run_time"}, &O::run_time, &C::run_time, kAnyValue);
  visit({"delay"}, &O::delay, &C::delay, SpanFrom(absl::ZeroDuration(), kCentury));
  visit({"expire_time"}, &O::expire_time, &C::expire_time, kAnyValue);
  visit({"start_within"}, &O::start_within, &C::start_within, SpanFrom(kShortest, kYear));
  visit({"life_timeout"}, &O::life_timeout, &C::life_timeout, SpanFrom(kShortest, kYear));
  visit({"run_timeout"}, &O::run_timeout, &C::run_timeout, SpanFrom(kShortest, kMonth));
  visit({"key"}, &O::key, nullptr, TextUpTo(256));
  visit({"group"}, &O::group, &C::group, TextUpTo(256));
  visit({"cost"}, &O::cost, &C::cost, CheckPlainCost);
  visit({"result_retention"}, &O::result_retention, &C::result_retention, SpanFrom(absl::ZeroDuration(), kYear));
  visit({"keep_input"}, &O::keep_input, &C::keep_input, kAnyValue);
  visit({"worker_labels", &v1::TaskSpec::mutable_worker_labels}, &O::worker_labels, &C::worker_labels, CheckLabels);
  visit({"tags"}, &O::tags, &C::tags, CheckTags);
  visit({"named_costs"}, &O::named_costs, &C::named_costs, ValidateCostAmounts);
}

}  // namespace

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

absl::Status FillTaskSpec(NewTask task, v1::TaskSpec* spec) {
  if (task.queue.empty()) return CheckName("queue", task.queue);
  if (task.traits.needs_input && task.payload.empty()) {
    return InvalidField("payload", task.type + " has no request, because AsStep is only for graphs; use With(request)");
  }
  return FillChildSpec(std::move(task), spec);
}

absl::Status RejectCallOptions(const NewTask& task) {
  if (task.options.timeout != absl::ZeroDuration()) {
    return InvalidField("timeout",
                        "limits only a client's call; set run_timeout to limit the attempts of " + task.type);
  }
  if (!task.traits.has_definition || !task.options.cache) return absl::OkStatus();
  return InvalidField(
      "cache",
      "is not allowed in a child, follow-up task, schedule or outbox row; call WithoutCache() on the definition of " +
          task.type);
}

absl::Status FillChildSpec(NewTask task, v1::TaskSpec* spec) {
  RETURN_IF_ERROR(task.payload_status);
  EnqueueOptions& options = task.options;
  if (!task.queue.empty()) RETURN_IF_ERROR(CheckName("queue", task.queue));
  if (task.workflow == nullptr) {
    RETURN_IF_ERROR(CheckName("type", task.type));
  } else if (task.type.empty() || task.type == task.workflow->name) {
    RETURN_IF_ERROR(FillWorkflow(*task.workflow, spec->mutable_workflow()));
    task.type.clear();
  } else {
    return InvalidField("type", "must be empty or the name of the workflow");
  }
  if (task.payload.size() > kPayloadMax) {
    return InvalidField("payload", "must be at most 16 MiB; pass large data in EnqueueOptions::files");
  }
  if (!options.files.empty()) RETURN_IF_ERROR(file_transfer::FillFiles(options.files, spec));
  spec->set_queue(std::move(task.queue));
  spec->set_type(std::move(task.type));
  spec->set_payload(std::move(task.payload));
  if (options.run_time && *options.run_time <= absl::Time()) options.run_time.reset();
  if (options.expire_time && *options.expire_time <= absl::Time()) {
    return InvalidField("expire_time", "is the zero time, so the task would expire at once; leave it unset");
  }
  if (options.run_time && options.delay != absl::ZeroDuration()) {
    return InvalidField("run_time", "set run_time or delay, not both");
  }
  if (options.expire_time && options.start_within != absl::ZeroDuration()) {
    return InvalidField("start_within", "set start_within or expire_time, not both");
  }
  options.delay = std::max(options.delay, absl::ZeroDuration());
  const EnqueueOptions defaults;
  absl::Status status;
  VisitOptions([&](const SpecField& field, auto option, auto, auto check) {
    if (options.*option == defaults.*option || !status.ok()) return;
    status = check(field.name, ValueOf(options.*option));
    if (status.ok()) field.Put(std::move(ValueOf(options.*option)), spec);
  });
  RETURN_IF_ERROR(status);
  if (HasPolicy(options)) RETURN_IF_ERROR(FillPolicy(options, spec->mutable_retry_policy()));
  if (options.cache) {
    if (!options.unique_key.empty() || spec->has_run_time() || spec->has_delay()) {
      return InvalidField("cache", "cannot be combined with unique_key, run_time or delay; omit them");
    }
    RETURN_IF_ERROR(FillCachePolicy(*options.cache, spec->mutable_cache()));
  }
  if (options.signal) {
    RETURN_IF_ERROR(CheckText("signal.name", options.signal->name, 256));
    RETURN_IF_ERROR(CheckText("signal.content_type", options.signal->value.content_type, 128));
    v1::TaskSignal* signal = spec->mutable_signal();
    signal->set_name(std::move(options.signal->name));
    signal->set_data(std::move(options.signal->value.data));
    signal->set_content_type(std::move(options.signal->value.content_type));
  }
  return FillUniqueKey(options, spec);
}

NewTask ToNewTask(v1::TaskSpec spec) {
  NewTask task{spec.queue(), spec.type(), std::move(*spec.mutable_payload()), {}};
  VisitOptions([&](const SpecField& field, auto option, auto, auto) {
    if (!field.IsAbsent(spec)) field.Get(&spec, &ValueOf(task.options.*option));
  });
  SetPolicy(ToRetryPolicy(spec.retry_policy()), &task.options);
  SetUniqueKey(spec.unique_key(), &task.options);
  if (spec.has_cache()) task.options.cache = ToCacheOptions(spec.cache());
  if (spec.has_signal()) {
    task.options.signal = TaskSignal{spec.signal().name(), {spec.signal().data(), spec.signal().content_type()}};
  }
  for (const v1::TaskFile& file : spec.files()) task.options.files.emplace(file.name(), file_transfer::ToFile(file));
  if (spec.has_workflow()) task.workflow = std::make_shared<Workflow>(ToWorkflow(std::move(*spec.mutable_workflow())));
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
    *out = *to;  // NOLINT(bugprone-optional-value-conversion): most fields are not optional
  };
  set("queue", change.queue, &task->queue);
  set("payload", change.payload, &task->payload);
  VisitOptions([&](const SpecField& field, auto option, auto changed, auto) {
    if constexpr (!std::is_null_pointer_v<decltype(changed)>) set(field.name, change.*changed, &(options.*option));
  });
  if (options.expire_time == absl::InfiniteFuture()) options.expire_time.reset();
  if (change.retry_policy) {
    fields.emplace_back("retry_policy");
    SetPolicy(*change.retry_policy, &options);
  }
  return fields;
}

absl::Status MergeChange(TaskChange change, NewTask* task) {
  const EnqueueOptions& options = task->options;
  const auto keep_others = [](const auto& stored, auto* given) {
    if (*given && !(*given)->empty()) (*given)->insert(stored.begin(), stored.end());
  };
  keep_others(options.headers, &change.headers);
  keep_others(options.worker_labels, &change.worker_labels);
  keep_others(options.named_costs, &change.named_costs);
  v1::RetryPolicy given;
  RETURN_IF_ERROR(FillRetryPolicy(change.retry_policy.value_or(TaskRetryPolicy()), &given));
  if (given.ByteSizeLong() != 0) {
    v1::RetryPolicy policy;
    RETURN_IF_ERROR(FillPolicy(options, &policy));
    spec_update::MergeRetryPolicy(given, &policy);
    change.retry_policy = ToRetryPolicy(policy);
  }
  ApplyChange(change, task);
  return absl::OkStatus();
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
  if (change.release) {
    if (!fields.empty()) return InvalidField("release", "cannot be combined with other changes");
    request->set_release(*change.release);
    return absl::OkStatus();
  }
  return fields.empty() ? InvalidField("change", "must set at least one field") : absl::OkStatus();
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
  out->set_text(filter.text);
  out->set_search_payloads(filter.search_payloads);
  if (filter.parent) out->set_parent(filter.parent->ToString());
  out->set_workflows(filter.workflows);
  out->set_unique_key(filter.unique_key);
  out->set_release(filter.release);
  out->set_stopped(filter.stopped);
  out->set_worker(filter.worker);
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
static_assert(static_cast<int>(WaitReason::Code::kNoWorkerWithRelease) == v1::WaitReason::Code_MAX);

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
  explanation.cache = response.cache();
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

TaskParent ToTaskParent(const v1::TaskParent& parent) {
  TaskParent out{TaskId::Parse(parent.task_id()).value_or(TaskId()), parent.step()};
  if (parent.has_index()) out.index = parent.index();
  return out;
}

EnqueueResult ToEnqueueResult(const v1::EnqueueResult& result) {
  EnqueueResult out{TaskId::Parse(result.task_id()).value_or(TaskId()), result.duplicate(), result.replaced()};
  if (result.has_cache()) {
    const v1::CacheLookup& lookup = result.cache();
    out.cache =
        CacheInfo{static_cast<CacheInfo::Status>(lookup.status()), lookup.key(), FromProto(lookup.cached().age())};
  }
  return out;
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
  info.withheld = task.withheld();
  info.content_type = spec.content_type();
  info.headers.insert(spec.headers().begin(), spec.headers().end());
  info.tags.assign(spec.tags().begin(), spec.tags().end());
  info.key = spec.key();
  info.group = spec.group();
  info.named_costs.insert(spec.named_costs().begin(), spec.named_costs().end());
  info.output_entries = task.output_entries();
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
  info.lost_runs = task.lost_runs();
  info.crashes = task.crashes();
  info.is_workflow = task.is_workflow();
  if (spec.has_parent()) info.parent = ToTaskParent(spec.parent());
  info.unique_key = spec.unique_key().key();
  if (task.has_workflow_start_time()) info.workflow_start_time = FromProto(task.workflow_start_time());
  info.current_step = task.current_step();
  info.previous_step = task.previous_step();
  info.dead_letter_source = task.dead_letter_source();
  info.superseded_by = TaskId::Parse(task.superseded_by());
  info.release = task.release();
  info.snoozed = task.snoozed();
  if (task.has_failing_step()) info.failing_step = ToRetriedStep(task.failing_step());
  for (const v1::TaskFile& file : task.files()) info.files.push_back(file_transfer::ToFile(file));
  for (const v1::TaskFile& file : spec.files()) info.input_files.push_back(file_transfer::ToFile(file));
  if (task.has_stop()) {
    const v1::WorkflowStop& stop = task.stop();
    info.stop = WorkflowStop{static_cast<WorkflowStop::Reason>(stop.reason()), stop.step(), stop.message(),
                             FromProto(stop.time())};
  }
  return info;
}

}  // namespace penstock
