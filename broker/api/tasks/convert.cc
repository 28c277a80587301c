#include "broker/api/tasks/convert.h"

#include <algorithm>
#include <cstring>
#include <memory>

#include "broker/api/costs/convert.h"
#include "broker/api/fields.h"
#include "broker/api/files/validate.h"
#include "broker/api/result_cache/convert.h"
#include "broker/api/wire_writer.h"
#include "broker/api/workflows/enqueued_signals.h"
#include "broker/api/workflows/lint.h"
#include "broker/api/workflows/specs.h"
#include "broker/api/workflows/validate.h"
#include "broker/core/files/specs.h"
#include "broker/core/flows/graph.h"
#include "broker/model/labels.h"
#include "broker/model/reserved_headers.h"
#include "common/coding.h"
#include "common/random.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "xxhash.h"

namespace penstock::broker {
namespace {

using google::protobuf::RepeatedPtrField;

RequestId FrameId(std::string_view producer_id, uint64_t frame_number) {
  std::string bytes = "s";
  bytes += producer_id;
  PutBig64(&bytes, frame_number);
  return HashId(bytes);
}

// For a limit that operators set: the refusal names it.
absl::Status CheckLimit(const FieldPath& field, std::string_view bytes, size_t size_max, std::string_view limit) {
  if (bytes.size() <= size_max) return absl::OkStatus();
  return BadField(field, fmt::format("must be at most {} bytes ({}), got {}", size_max, limit, bytes.size()));
}

absl::Status PayloadTooLarge(const FieldPath& task, size_t size, const ApiLimits& limits) {
  return BadField(FieldPath(task, "payload"),
                  fmt::format("must be at most {} bytes (limits.payload), got {}; pass large data in the task's files",
                              limits.payload, size));
}

absl::Status CheckHeaders(const FieldPath& field, const v1::TaskSpec& spec, const ApiLimits& limits) {
  size_t size = 0;
  for (const auto& [key, value] : spec.headers()) {
    if (key.empty()) return BadField(field, "has an empty key");
    if (key.size() > limits.key) {
      return BadField(field, fmt::format("keys must be at most {} bytes (limits.key), got {}", limits.key, key.size()));
    }
    size += key.size() + value.size();
  }
  if (size <= limits.headers) return absl::OkStatus();
  return BadField(field,
                  fmt::format("must be at most {} bytes in total (limits.headers), got {}", limits.headers, size));
}

absl::Status ConvertStart(const FieldPath& at, const v1::TaskSpec& spec, const ApiLimits& limits, Time now,
                          NewTask* task) {
  RETURN_IF_ERROR(ReadSpan(FieldPath(at, "delay"), spec.has_delay(), spec.delay(), 0, limits.start_max, &task->delay));
  if (spec.has_run_time()) {
    const FieldPath field(at, "run_time");
    ASSIGN_OR_RETURN(const Time run_time, CheckTime(field, spec.run_time()));
    if (run_time > now + limits.start_max) return BadField(field, "is more than 100 years in the future");
    task->run_time = std::max<Time>(run_time, 0);
  }
  if (spec.has_expire_time()) {
    const FieldPath field(at, "expire_time");
    ASSIGN_OR_RETURN(task->expire_time, CheckTime(field, spec.expire_time()));
    // Whether a delay is over by then says the core, which knows a request that comes again, however late.
    if (spec.has_run_time() && task->expire_time <= task->run_time) return BadField(field, "must be after run_time");
    // 1970 and before is as far past as any time that has passed; the core's times are not negative.
    task->expire_time = std::max<Time>(task->expire_time, 1);
  }
  if (spec.has_start_within()) {
    const FieldPath field(at, "start_within");
    if (spec.has_expire_time()) return BadField(field, "cannot be combined with expire_time; set only one of them");
    ASSIGN_OR_RETURN(task->start_within, CheckSpan(field, spec.start_within(), kMilli, limits.postpone_max));
  }
  return absl::OkStatus();
}

absl::Status ConvertUniqueKey(const FieldPath& at, const v1::UniqueKey& key, const ApiLimits& limits, NewTask* task) {
  RETURN_IF_ERROR(
      ReadSpan(FieldPath(at, "window"), key.has_window(), key.window(), 0, limits.postpone_max, &task->unique_window));
  RETURN_IF_ERROR(
      CheckEnum(FieldPath(at, "scope"), v1::UniqueScope_IsValid, key.scope(), "not a valid unique key scope"));
  if (key.scope() != v1::UNIQUE_SCOPE_UNSPECIFIED && task->unique_window > 0) {
    return BadField(FieldPath(at, "scope"),
                    "cannot be combined with window, which already determines how long the key is held");
  }
  task->unique_waiting = key.scope() == v1::UNIQUE_SCOPE_WAITING;
  RETURN_IF_ERROR(
      CheckEnum(FieldPath(at, "conflict"), v1::UniqueConflict_IsValid, key.conflict(), "not a valid conflict policy"));
  if (key.conflict() != v1::UNIQUE_CONFLICT_UNSPECIFIED) {
    task->unique_conflict = static_cast<UniqueConflict>(key.conflict());
  }
  return absl::OkStatus();
}

absl::Status CheckNames(const FieldPath& at, const v1::TaskSpec& spec, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath(at, "queue"), spec.queue(), limits.name));
  if (limits.placement.divided()) RETURN_IF_ERROR(CheckPartition(FieldPath(at, "queue"), spec.queue(), limits));
  if (spec.has_workflow()) return absl::OkStatus();  // CheckGraph checks its name
  return CheckName(FieldPath(at, "type"), spec.type(), limits.name);
}

absl::Status RejectParent(const FieldPath& at) {
  return BadField(FieldPath(at, "parent"), "is set by the broker; omit it, and create children with workflow steps");
}

// Of a spec that has nothing but what most tasks have, in the order of its fields.
size_t PlainSize(const v1::TaskSpec& spec) {
  size_t size = WireWriter::SizeOfBytes(v1::TaskSpec::kQueueFieldNumber, spec.queue().size()) +
                WireWriter::SizeOfBytes(v1::TaskSpec::kTypeFieldNumber, spec.type().size());
  if (!spec.payload().empty()) {
    size += WireWriter::SizeOfBytes(v1::TaskSpec::kPayloadFieldNumber, spec.payload().size());
  }
  return size;
}

void WritePlain(const v1::TaskSpec& spec, char* to) {
  WireWriter writer(to);
  writer.Bytes(v1::TaskSpec::kQueueFieldNumber, spec.queue());
  writer.Bytes(v1::TaskSpec::kTypeFieldNumber, spec.type());
  if (!spec.payload().empty()) writer.Bytes(v1::TaskSpec::kPayloadFieldNumber, spec.payload());
}

// Everything but the names and the payload; nothing of a plain spec.
absl::Status ConvertOptions(const FieldPath& at, const v1::TaskSpec& spec, const ApiLimits& limits, Time now,
                            NewTask* task) {
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "content_type"), spec.content_type(), 0, limits.content_type));
  if (!spec.headers().empty()) RETURN_IF_ERROR(CheckHeaders(FieldPath(at, "headers"), spec, limits));
  task->check_headers = HasReservedHeader(spec.headers());
  if (spec.has_priority()) {
    RETURN_IF_ERROR(CheckNumber(FieldPath(at, "priority"), spec.priority(), 0, 9));
    task->priority = static_cast<uint8_t>(spec.priority());
  }
  RETURN_IF_ERROR(ConvertStart(at, spec, limits, now, task));
  RETURN_IF_ERROR(ReadSpan(FieldPath(at, "run_timeout"), spec.has_run_timeout(), spec.run_timeout(), kMilli,
                           limits.run_timeout_max, &task->run_timeout));
  RETURN_IF_ERROR(ReadSpan(FieldPath(at, "life_timeout"), spec.has_life_timeout(), spec.life_timeout(), kMilli,
                           limits.postpone_max, &task->life_timeout));
  if (spec.has_retry_policy()) {
    ASSIGN_OR_RETURN(task->retry, ToRetryPolicyChange(FieldPath(at, "retry_policy"), spec.retry_policy(), limits));
  }
  if (spec.has_unique_key()) {
    const FieldPath field(at, "unique_key");
    if (spec.unique_key().key().empty()) return BadField(FieldPath(field, "key"), "is required");
    RETURN_IF_ERROR(CheckLimit(FieldPath(field, "key"), spec.unique_key().key(), limits.key, "limits.key"));
    RETURN_IF_ERROR(ConvertUniqueKey(field, spec.unique_key(), limits, task));
  }
  if (!spec.key().empty()) RETURN_IF_ERROR(CheckLimit(FieldPath(at, "key"), spec.key(), limits.key, "limits.key"));
  if (!spec.group().empty())
    RETURN_IF_ERROR(CheckLimit(FieldPath(at, "group"), spec.group(), limits.key, "limits.key"));
  if (spec.has_cost()) {
    if (spec.cost() > limits.cost) {
      return BadField(FieldPath(at, "cost"), fmt::format("must be 1 to {}, got {}; use named_costs for larger amounts",
                                                         limits.cost, spec.cost()));
    }
    RETURN_IF_ERROR(CheckNumber(FieldPath(at, "cost"), spec.cost(), 1, limits.cost));
    task->cost = static_cast<uint16_t>(spec.cost());
  }
  if (!spec.named_costs().empty()) {
    RETURN_IF_ERROR(costs::CheckAmounts(FieldPath(at, "named_costs"), spec.named_costs()));
  }
  if (!spec.worker_labels().empty()) {
    RETURN_IF_ERROR(
        CheckLabels(FieldPath(at, "worker_labels"), spec.worker_labels(), limits.task_labels, limits.label_part));
  }
  RETURN_IF_ERROR(ReadSpan(FieldPath(at, "result_retention"), spec.has_result_retention(), spec.result_retention(), 0,
                           limits.postpone_max, &task->result_retention));
  if (spec.has_keep_input()) task->keep_input = spec.keep_input();
  if (!spec.files().empty()) RETURN_IF_ERROR(files::CheckFiles(at, spec));
  task->has_files = files::HasFiles(spec);
  RETURN_IF_ERROR(CheckCount(FieldPath(at, "tags"), static_cast<size_t>(spec.tags_size()), limits.tags));
  for (int i = 0; i < spec.tags_size(); ++i) {
    RETURN_IF_ERROR(CheckSize(FieldPath(at, "tags", i), spec.tags(i), 1, limits.tag));
  }
  return absl::OkStatus();
}

// Lays texts one behind the other into a buffer that was made large enough.
class TextBuffer {
 public:
  explicit TextBuffer(size_t size) : bytes_(std::make_shared_for_overwrite<char[]>(size)), next_(bytes_.get()) {}

  std::string_view Copy(std::string_view text) {
    if (text.empty()) return {};
    char* begin = Take(text.size());
    std::memcpy(begin, text.data(), text.size());
    return {begin, text.size()};
  }
  // REQUIRES: ByteSizeLong was called since the last change, and the spec has names.
  std::string_view Serialize(const v1::TaskSpec& spec) {
    const size_t size = static_cast<size_t>(spec.GetCachedSize());
    char* begin = Take(size);
    if (size == PlainSize(spec)) {
      WritePlain(spec, begin);  // as Protobuf does, which looks at each of twenty fields
    } else {
      spec.SerializeWithCachedSizesToArray(reinterpret_cast<uint8_t*>(begin));
    }
    return {begin, size};
  }
  std::shared_ptr<const void> keepalive() const { return bytes_; }

 private:
  char* Take(size_t size) {
    char* begin = next_;
    next_ += size;
    return begin;
  }

  std::shared_ptr<char[]> bytes_;
  char* next_;
};

// A hash of what makes tasks what they are. Not of the serialized specs: a client that sends a request again may order
// headers otherwise.
class ContentHash {
 public:
  // `same_names`: queue and type are those of the task before.
  void Add(const v1::TaskSpec& spec, bool same_names) {
    if (!same_names) {
      queue_ = Hash(spec.queue());
      type_ = spec.has_workflow() ? Hash(workflows::CanonicalBytes(spec.workflow())) : Hash(spec.type());
    }
    for (uint64_t part : {queue_, type_, Hash(spec.unique_key().key()), Hash(spec.payload())}) Mix(part);
    if (!spec.files().empty()) Mix(Hash(files::Fingerprint(spec)));
    if (!spec.key().empty()) Mix(Hash(spec.key()));
    if (!spec.group().empty()) Mix(Hash(spec.group()));
    if (!spec.worker_labels().empty()) Mix(Hash(LabelText(spec.worker_labels())));
  }
  uint64_t value() const { return hash_; }

 private:
  // With a seed, long texts would cost far more.
  static uint64_t Hash(std::string_view text) { return XXH3_64bits(text.data(), text.size()); }
  void Mix(uint64_t part) { hash_ = MixBits(hash_ ^ part); }

  uint64_t hash_ = 0;
  uint64_t queue_ = 0;
  uint64_t type_ = 0;
};

// Only an enqueue may have a signal, and only an update a parent.
enum class SpecUse { kEnqueue, kUpdate, kOther };

// `field`: of the list or, if it is none, of the only task.
absl::StatusOr<Sized<EnqueueCommand>> ConvertTasks(const FieldPath& field, bool is_list, size_t count,
                                                   const v1::TaskSpec* const* specs, const ApiLimits& limits, Time now,
                                                   SpecUse use) {
  Sized<EnqueueCommand> sized;
  std::vector<NewTask>& tasks = sized.command.tasks;
  tasks.resize(count);
  bool uses_cache = false;
  bool has_signals = false;
  size_t size = 0;
  for (size_t i = 0; i < count; ++i) {
    const v1::TaskSpec& spec = *specs[i];
    const FieldPath at = is_list ? field.At(static_cast<int>(i)) : field;
    // Neighbours mostly agree: their names are checked and copied once. Until then those of a task that agrees with the
    // one before it are empty. Graphs have no type to compare.
    if (i == 0 || spec.type().empty() || spec.queue() != specs[i - 1]->queue() || spec.type() != specs[i - 1]->type()) {
      RETURN_IF_ERROR(CheckNames(at, spec, limits));
      tasks[i].queue = spec.queue();
      tasks[i].type = flows::TypeOf(spec);
      size += spec.queue().size() + tasks[i].type.size();
    }
    if (spec.payload().size() > limits.payload) return PayloadTooLarge(at, spec.payload().size(), limits);
    const size_t spec_size = spec.ByteSizeLong();
    size += spec_size;
    if (spec_size == PlainSize(spec)) continue;
    RETURN_IF_ERROR(ConvertOptions(at, spec, limits, now, &tasks[i]));
    if (spec.has_parent() && use != SpecUse::kUpdate) return RejectParent(at);
    if (spec.has_signal() && use != SpecUse::kEnqueue) return workflows::RejectSignal(at);
    has_signals |= spec.has_signal();
    uses_cache |= spec.has_cache();
    if (spec.has_workflow()) {
      RETURN_IF_ERROR(workflows::CheckGraph(at, spec, limits, now));
      // A single task may be a stored one, so its caller decides.
      if (is_list) RETURN_IF_ERROR(workflows::LintGraph(at, spec));
      tasks[i].labels = flows::kGraphLabel;
    }
    size += spec.unique_key().key().size() + spec.key().size() + spec.group().size();
    if (!spec.worker_labels().empty()) size += LabelText(spec.worker_labels()).size();
  }
  TextBuffer buffer(size);
  ContentHash hash;
  for (size_t i = 0; i < count; ++i) {
    const v1::TaskSpec& spec = *specs[i];
    NewTask& task = tasks[i];
    const bool same_names = task.queue.empty();
    task.queue = same_names ? tasks[i - 1].queue : buffer.Copy(spec.queue());
    task.type = same_names ? tasks[i - 1].type : buffer.Copy(task.type);
    task.unique_key = buffer.Copy(spec.unique_key().key());
    if (!spec.key().empty()) task.key = buffer.Copy(spec.key());
    if (!spec.group().empty()) task.group = buffer.Copy(spec.group());
    if (!spec.worker_labels().empty()) task.labels = buffer.Copy(LabelText(spec.worker_labels()));
    task.spec = buffer.Serialize(spec);
    hash.Add(spec, same_names);
  }
  sized.command.content_hash = hash.value();
  sized.command.keepalive = buffer.keepalive();
  sized.bytes = sizeof(EnqueueCommand) + count * sizeof(NewTask) + size;
  if (has_signals) RETURN_IF_ERROR(workflows::ExtractSignals(field, is_list, specs, limits, &sized));
  if (uses_cache) RETURN_IF_ERROR(result_cache::AddLookups(field, is_list, specs, limits, &sized));
  return sized;
}

}  // namespace

absl::StatusOr<Sized<EnqueueCommand>> ConvertMany(const RepeatedPtrField<v1::TaskSpec>& tasks, const ApiLimits& limits,
                                                  Time now) {
  if (tasks.empty()) return BadField(FieldPath("tasks"), "is required");
  if (static_cast<size_t>(tasks.size()) > limits.tasks_per_call) {
    return BadField(FieldPath("tasks"), fmt::format("must have 1 to {} entries (limits.tasks_per_call), got {}; to "
                                                    "enqueue any number of tasks, use a library's enqueue_all",
                                                    limits.tasks_per_call, tasks.size()));
  }
  return ConvertTasks(FieldPath("tasks"), true, static_cast<size_t>(tasks.size()), tasks.data(), limits, now,
                      SpecUse::kEnqueue);
}

RequestId HashId(std::string_view bytes) {
  const XXH128_hash_t hash = XXH3_128bits(bytes.data(), bytes.size());
  return {hash.high64, hash.low64};
}

absl::StatusOr<RequestId> CallId(const std::string& request_id, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckSize(FieldPath("request_id"), request_id, 0, limits.request_id));
  return request_id.empty() ? RequestId{} : HashId("u" + request_id);
}

absl::StatusOr<Sized<EnqueueCommand>> ToCommand(const v1::EnqueueRequest& request, const ApiLimits& limits, Time now) {
  ASSIGN_OR_RETURN(const RequestId request_id, CallId(request.request_id(), limits));
  if (!request.has_task()) return BadField(FieldPath("task"), "is required");
  const v1::TaskSpec* const specs = &request.task();
  ASSIGN_OR_RETURN(Sized<EnqueueCommand> sized,
                   ConvertTasks(FieldPath("task"), false, 1, &specs, limits, now, SpecUse::kEnqueue));
  RETURN_IF_ERROR(workflows::LintGraph(FieldPath("task"), request.task()));
  sized.command.request_id = request_id;
  sized.command.single = true;
  return sized;
}

absl::StatusOr<Sized<EnqueueCommand>> ToCommand(const v1::EnqueueManyRequest& request, const ApiLimits& limits,
                                                Time now) {
  ASSIGN_OR_RETURN(const RequestId request_id, CallId(request.request_id(), limits));
  ASSIGN_OR_RETURN(Sized<EnqueueCommand> sized, ConvertMany(request.tasks(), limits, now));
  sized.command.request_id = request_id;
  size_t task_count = sized.command.tasks.size();
  for (const v1::FollowingEnqueue& next : request.following()) {
    task_count += static_cast<size_t>(next.tasks_size());
    if (task_count > limits.tasks_per_call) break;
    const absl::StatusOr<RequestId> id = CallId(next.request_id(), limits);
    absl::StatusOr<Sized<EnqueueCommand>> converted = ConvertMany(next.tasks(), limits, now);
    if (!id.ok() || !converted.ok()) break;  // the caller gets the error when it sends this request first
    converted->command.request_id = *id;
    sized.bytes += converted->bytes;
    sized.command.following.push_back(std::move(converted->command));
  }
  return sized;
}

absl::StatusOr<Sized<EnqueueCommand>> ToCommand(const v1::EnqueueStreamRequest& request, std::string_view producer_id,
                                                const ApiLimits& limits, Time now) {
  if (request.frame_number() == 0) return BadField(FieldPath("frame_number"), "is required and starts at 1");
  ASSIGN_OR_RETURN(Sized<EnqueueCommand> sized, ConvertMany(request.tasks(), limits, now));
  sized.command.request_id = FrameId(producer_id, request.frame_number());
  return sized;
}

absl::StatusOr<Sized<EnqueueCommand>> ToTasks(const FieldPath& field, const v1::TaskSpec& spec, const ApiLimits& limits,
                                              Time now) {
  const v1::TaskSpec* const specs = &spec;
  return ConvertTasks(field, false, 1, &specs, limits, now, SpecUse::kOther);
}

absl::StatusOr<Sized<EnqueueCommand>> ToTasks(const FieldPath& field, const RepeatedPtrField<v1::TaskSpec>& specs,
                                              const ApiLimits& limits, Time now) {
  return ConvertTasks(field, true, static_cast<size_t>(specs.size()), specs.data(), limits, now, SpecUse::kOther);
}

absl::StatusOr<Sized<EnqueueCommand>> ToUpdatedTask(const FieldPath& field, const v1::TaskSpec& spec,
                                                    const ApiLimits& limits, Time now) {
  const v1::TaskSpec* const specs = &spec;
  return ConvertTasks(field, false, 1, &specs, limits, now, SpecUse::kUpdate);
}

void AllowStoredHeaders(const v1::TaskSpec& stored, ApiLimits* limits) {
  size_t size = 0;
  for (const auto& [key, value] : stored.headers()) size += key.size() + value.size();
  limits->headers = std::max<size_t>(limits->headers, size);
}

absl::Status CheckTaskOptions(const FieldPath& at, const v1::TaskSpec& spec, const ApiLimits& limits, Time now) {
  if (spec.has_parent()) return RejectParent(at);
  if (spec.has_signal()) return workflows::RejectSignal(at);
  if (spec.payload().size() > limits.payload) return PayloadTooLarge(at, spec.payload().size(), limits);
  NewTask unused;
  return ConvertOptions(at, spec, limits, now, &unused);
}

absl::StatusOr<TaskWait> ToWait(const v1::WaitTaskRequest& request, const ApiLimits& limits) {
  TaskWait wait;
  ASSIGN_OR_RETURN(wait.task, CheckTaskId(FieldPath("task_id"), request.task_id()));
  wait.timeout = limits.wait_max;
  RETURN_IF_ERROR(
      ReadSpan(FieldPath("timeout"), request.has_timeout(), request.timeout(), 0, limits.wait_max, &wait.timeout));
  return wait;
}

absl::StatusOr<SubscribeCommand> ToCommand(const v1::SubscribeTasksRequest& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  if (!request.type().empty()) RETURN_IF_ERROR(CheckName(FieldPath("type"), request.type(), limits.name));
  for (int i = 0; i < request.states_size(); ++i) {
    const v1::TaskState state = request.states(i);
    if (state != v1::TASK_STATE_COMPLETED && state != v1::TASK_STATE_CANCELLED && state != v1::TASK_STATE_DEAD) {
      return BadField(FieldPath("states", i), "must be a final state: completed, cancelled or dead");
    }
  }
  SubscribeCommand command;
  command.queue = request.queue();
  command.type = request.type();
  return command;
}

absl::StatusOr<CancelTaskCommand> ToCommand(const v1::CancelTaskRequest& request, const ApiLimits& limits) {
  CancelTaskCommand command;
  ASSIGN_OR_RETURN(command.task, CheckTaskId(FieldPath("task_id"), request.task_id()));
  RETURN_IF_ERROR(CheckSize(FieldPath("reason"), request.reason(), 0, limits.text));
  command.reason = request.reason();
  command.force = request.force();
  ASSIGN_OR_RETURN(const RequestId id, CallId(request.request_id(), limits));
  command.request = id.low;
  return command;
}

absl::StatusOr<RetryPolicyChange> ToRetryPolicyChange(const FieldPath& at, const v1::RetryPolicy& policy,
                                                      const ApiLimits& limits) {
  RetryPolicyChange change;
  if (policy.max_attempts() != 0) {
    RETURN_IF_ERROR(CheckNumber(FieldPath(at, "max_attempts"), policy.max_attempts(), 1, limits.attempts));
    change.max_attempts = static_cast<uint32_t>(policy.max_attempts());
  }
  RETURN_IF_ERROR(ReadSpan(FieldPath(at, "initial_backoff"), policy.has_initial_backoff(), policy.initial_backoff(),
                           kMilli, limits.initial_backoff_max, &change.initial_backoff));
  RETURN_IF_ERROR(CheckEnum(FieldPath(at, "backoff"), v1::Backoff_IsValid, policy.backoff(),
                            "not a valid backoff; expected exponential, linear or fixed"));
  if (policy.backoff() != v1::BACKOFF_UNSPECIFIED) change.backoff = static_cast<Backoff>(policy.backoff());
  if (policy.multiplier() != 0) {
    // Whoever names a multiplier means a wait that is multiplied, whatever the queue's policy is.
    if (!change.backoff) change.backoff = Backoff::kExponential;
    if (change.backoff != Backoff::kExponential) {
      return BadField(FieldPath(at, "multiplier"), "applies only to exponential backoff; omit it");
    }
    RETURN_IF_ERROR(CheckReal(FieldPath(at, "multiplier"), policy.multiplier(), 1, 100));
    change.multiplier = policy.multiplier();
  }
  RETURN_IF_ERROR(ReadSpan(FieldPath(at, "max_backoff"), policy.has_max_backoff(), policy.max_backoff(),
                           change.initial_backoff.value_or(kMilli), limits.postpone_max, &change.max_backoff));
  if (policy.has_jitter()) {
    RETURN_IF_ERROR(CheckReal(FieldPath(at, "jitter"), policy.jitter(), 0, 1));
    change.jitter = policy.jitter();
  }
  return change;
}

void ToProto(const RetryPolicy& policy, v1::RetryPolicy* out) {
  out->set_max_attempts(static_cast<int32_t>(policy.max_attempts));
  SetDuration(policy.initial_backoff, out->mutable_initial_backoff());
  if (policy.backoff == Backoff::kExponential) out->set_multiplier(policy.multiplier);
  SetDuration(policy.max_backoff, out->mutable_max_backoff());
  out->set_jitter(policy.jitter);
  out->set_backoff(static_cast<v1::Backoff>(policy.backoff));
}

void ToProto(const SpanEstimate& estimate, v1::TimeEstimate* out) {
  // Beyond what a Duration holds nobody cares.
  const Span most = 100 * 365 * kDay;
  SetDuration(std::min(estimate.expected, most), out->mutable_expected());
  SetDuration(std::min(estimate.low, most), out->mutable_low());
  SetDuration(std::min(estimate.high, most), out->mutable_high());
}

// The core has the contract's numbers in words of its own; a reason that the contract gets is one of the core's, too.
static_assert(static_cast<int>(WaitReason::Code::kNoWorkerWithRelease) == v1::WaitReason::Code_MAX);

void ToProto(const ExplainReply& explain, v1::ExplainTaskResponse* out) {
  out->set_state(ToProto(explain.state));
  out->set_cache(explain.cache);
  for (const WaitReason& reason : explain.reasons) {
    v1::WaitReason* shown = out->add_reasons();
    shown->set_code(static_cast<v1::WaitReason::Code>(reason.code));
    shown->set_text(reason.text);
    for (TaskId task : reason.tasks) shown->add_task_ids(task.ToString());
    shown->set_throttle(reason.throttle);
    if (reason.until != 0) SetTimestamp(reason.until, shown->mutable_end_time());
  }
  if (!explain.waits) return;
  out->mutable_position()->set_expected(explain.before);
  out->mutable_position()->set_low(explain.before_low);
  out->mutable_position()->set_high(explain.before_high);
  if (explain.starts_in.known()) ToProto(explain.starts_in, out->mutable_starts_in());
}

void ToProto(const EnqueueResult& result, v1::EnqueueResult* out) {
  out->set_task_id(result.task.ToString());
  out->set_duplicate(result.duplicate);
  out->set_replaced(result.replaced);
}

void ToProto(const EnqueueReply& reply, RepeatedPtrField<v1::EnqueueResult>* out) {
  out->Reserve(static_cast<int>(reply.results.size()));
  for (const EnqueueResult& result : reply.results) ToProto(result, out->Add());
  for (const result_cache::LookupReply& lookup : reply.cache_lookups) {
    result_cache::ShowLookup(lookup, out->Mutable(static_cast<int>(lookup.index))->mutable_cache());
  }
}

absl::Status CheckPartition(const FieldPath& field, std::string_view queue, const ApiLimits& limits) {
  if (!limits.placement.divided() || limits.placement.Of(queue) == limits.partition) return absl::OkStatus();
  return BadField(field, limits.placement.WhyApart(queue, limits.partition));
}

absl::StatusOr<uint32_t> ToPageSize(int32_t page_size, const ApiLimits& limits) {
  if (page_size == 0) return limits.page_default;
  RETURN_IF_ERROR(CheckNumber(FieldPath("page_size"), page_size, 1, limits.page));
  return static_cast<uint32_t>(page_size);
}

}  // namespace penstock::broker
