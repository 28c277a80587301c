#include "broker/api/admin/convert_queue.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/fields.h"
#include "broker/api/tasks/convert.h"
#include "broker/api/warnings/convert.h"
#include "common/status.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker {
namespace {

constexpr uint32_t kDeadTasksDefault = 1'000;
constexpr int32_t kStatusItemsDefault = 20;
constexpr size_t kGroupWeightsMax = 1'000;

using google::protobuf::FieldDescriptor;

// A setting as a request has it.
struct GivenSetting {
  const v1::QueueSettings& all;
  const FieldDescriptor* field;
  FieldPath at;
  const ApiLimits& limits;
};

// The kinds of settings. Read finds the broker's default in `out`, and Show writes the value into an answer.

// The API has an enum of two words where the core has a bool.
struct TwoWords {
  int no;
  int yes;
  const char* refusal;

  absl::Status Read(const GivenSetting& given, bool* out) const {
    const int word = given.all.GetReflection()->GetEnumValue(given.all, given.field);
    *out = word == yes;
    if (word == 0 || word == no || word == yes) return absl::OkStatus();
    return BadField(given.at, fmt::format("{} is {}", word, refusal));
  }
  void Show(bool value, const FieldDescriptor* field, v1::QueueSettings* out) const {
    out->GetReflection()->SetEnumValue(out, field, value ? yes : no);
  }
};

struct SpanWithin {
  Span min;
  Span ApiLimits::*max;

  template <class Out>
  absl::Status Read(const GivenSetting& given, Out* out) const {
    const auto& duration = given.all.GetReflection()->GetMessage(given.all, given.field);
    return ReadSpan(given.at, IsSet(given.all, given.field->name()),
                    static_cast<const google::protobuf::Duration&>(duration), min, given.limits.*max, out);
  }
  void Show(std::optional<Span> value, const FieldDescriptor* field, v1::QueueSettings* out) const {
    if (!value) return;
    SetDuration(*value, static_cast<google::protobuf::Duration*>(out->GetReflection()->MutableMessage(out, field)));
  }
};

// A response omits 0, which means no limit.
struct SpanLimit : SpanWithin {
  void Show(Span value, const FieldDescriptor* field, v1::QueueSettings* out) const {
    if (value != 0) SpanWithin::Show(value, field, out);
  }
};

// Every value is valid.
template <class Value>
struct AnyValue {
  Value (v1::QueueSettings::*get)() const;
  void (v1::QueueSettings::*set)(Value);

  absl::Status Read(const GivenSetting& given, Value* out) const {
    *out = (given.all.*get)();
    return absl::OkStatus();
  }
  void Show(Value value, const FieldDescriptor*, v1::QueueSettings* out) const { (out->*set)(value); }
};

// 0 means the default.
struct CountUpTo {
  uint32_t max;

  absl::Status Read(const GivenSetting& given, uint32_t* out) const {
    const uint32_t count = given.all.GetReflection()->GetUInt32(given.all, given.field);
    if (count > max) return BadField(given.at, fmt::format("must be 1 to {}, got {}", max, count));
    if (count != 0) *out = count;
    return absl::OkStatus();
  }
  void Show(uint32_t value, const FieldDescriptor* field, v1::QueueSettings* out) const {
    out->GetReflection()->SetUInt32(out, field, value);
  }
};

struct DeadLetterTarget {
  absl::Status Read(const GivenSetting& given, std::string* out) const {
    *out = given.all.dead_letter_queue();
    if (out->empty()) return absl::OkStatus();
    RETURN_IF_ERROR(CheckName(given.at, *out, given.limits.name));
    return CheckPartition(given.at, *out, given.limits);
  }
  void Show(const std::string& value, const FieldDescriptor*, v1::QueueSettings* out) const {
    out->set_dead_letter_queue(value);
  }
};

struct EventSelection {
  static constexpr State kStates[] = {State::kCompleted, State::kCancelled, State::kDead};

  absl::Status Read(const GivenSetting& given, EventSettings* out) const {
    const v1::EventSettings& requested = given.all.events();
    if (requested.ByteSizeLong() == 0) return absl::OkStatus();
    const FieldPath queue(given.at, "queue");
    RETURN_IF_ERROR(CheckName(queue, requested.queue(), given.limits.name));
    RETURN_IF_ERROR(CheckPartition(queue, requested.queue(), given.limits));
    out->queue = requested.queue();
    out->include_result = requested.include_result();
    for (int i = 0; i < requested.states_size(); ++i) {
      const v1::TaskState state = requested.states(i);
      if (state < v1::TASK_STATE_COMPLETED || state > v1::TASK_STATE_DEAD) {
        return BadField(FieldPath(given.at, "states", i), "must be completed, cancelled or dead");
      }
      out->states |= EventSettings::Bit(static_cast<State>(state));
    }
    if (requested.states().empty()) {
      for (const State state : kStates) out->states |= EventSettings::Bit(state);
    }
    return absl::OkStatus();
  }
  void Show(const EventSettings& value, const FieldDescriptor*, v1::QueueSettings* out) const {
    if (!value.enabled()) return;
    v1::EventSettings* shown = out->mutable_events();
    shown->set_queue(value.queue);
    shown->set_include_result(value.include_result);
    for (const State state : kStates) {
      if (value.Selects(state)) shown->add_states(ToProto(state));
    }
  }
};

struct Retries {
  absl::Status Read(const GivenSetting& given, RetryPolicy* out) const {
    ASSIGN_OR_RETURN(const auto policy, ToRetryPolicyChange(given.at, given.all.retry_policy(), given.limits));
    *out = policy.On(*out);
    return absl::OkStatus();
  }
  void Show(const RetryPolicy& value, const FieldDescriptor*, v1::QueueSettings* out) const {
    ToProto(value, out->mutable_retry_policy());
  }
};

struct GroupWeights {
  absl::Status Read(const GivenSetting& given, std::map<std::string, double>* out) const {
    const auto& weights = given.all.group_weights();
    RETURN_IF_ERROR(CheckCount(given.at, weights.size(), kGroupWeightsMax));
    for (const auto& [group, weight] : weights) {
      RETURN_IF_ERROR(CheckSize(given.at, group, 1, given.limits.key));
      if (!(weight >= 0.001 && weight <= 1'000)) {
        return BadField(given.at,
                        fmt::format("must be 0.001 to 1000, but the weight of group {} is {}", group, weight));
      }
    }
    *out = std::map<std::string, double>(weights.begin(), weights.end());
    return absl::OkStatus();
  }
  void Show(const std::map<std::string, double>& value, const FieldDescriptor*, v1::QueueSettings* out) const {
    out->mutable_group_weights()->insert(value.begin(), value.end());
  }
};

// Calls `visit` with each setting of a queue: its name in the API, its place in the settings and in a change of them,
// and its kind. Masks, requests and answers all go by this list.
template <class Visit>
void VisitSettings(Visit visit) {
  using S = QueueSettings;
  using C = QueueSettingsChange;
  using M = v1::QueueSettings;
  visit("durability", &S::relaxed, &C::relaxed,
        TwoWords{v1::DURABILITY_SYNC, v1::DURABILITY_RELAXED, "not a valid durability; expected sync or relaxed"});
  visit("retry_policy", &S::retry_policy, &C::retry_policy, Retries());
  visit("result_retention", &S::result_retention, &C::result_retention, SpanWithin{0, &ApiLimits::postpone_max});
  visit("dead_retention", &S::dead_retention, &C::dead_retention, SpanWithin{0, &ApiLimits::dead_retention_max});
  visit("cancelled_retention", &S::cancelled_retention, &C::cancelled_retention,
        SpanWithin{0, &ApiLimits::postpone_max});
  visit("run_timeout", &S::run_timeout, &C::run_timeout, SpanWithin{kMilli, &ApiLimits::run_timeout_max});
  visit("dead_key_policy", &S::dead_blocks_key, &C::dead_blocks_key,
        TwoWords{v1::DEAD_KEY_POLICY_RELEASE, v1::DEAD_KEY_POLICY_BLOCK,
                 "not a valid dead key policy; expected release or block"});
  visit("group_weights", &S::group_weights, &C::group_weights, GroupWeights());
  visit("max_waiting", &S::max_waiting, &C::max_waiting, AnyValue<uint64_t>{&M::max_waiting, &M::set_max_waiting});
  visit("max_waiting_bytes", &S::max_waiting_bytes, &C::max_waiting_bytes,
        AnyValue<uint64_t>{&M::max_waiting_bytes, &M::set_max_waiting_bytes});
  visit("overflow_policy", &S::drop_oldest, &C::drop_oldest,
        TwoWords{v1::OVERFLOW_POLICY_REJECT, v1::OVERFLOW_POLICY_DROP_OLDEST,
                 "not a valid overflow policy; expected reject or drop oldest"});
  visit("keep_input", &S::keep_input, &C::keep_input, AnyValue<bool>{&M::keep_input, &M::set_keep_input});
  visit("max_crashes", &S::max_crashes, &C::max_crashes, CountUpTo{100});
  visit("late_threshold", &S::late_threshold, &C::late_threshold, SpanWithin{0, &ApiLimits::postpone_max});
  visit("dead_letter_queue", &S::dead_letter_queue, &C::dead_letter_queue, DeadLetterTarget());
  visit("events", &S::events, &C::events, EventSelection());
  visit("max_stored_bytes", &S::max_stored_bytes, &C::max_stored_bytes,
        AnyValue<uint64_t>{&M::max_stored_bytes, &M::set_max_stored_bytes});
  visit("max_retention", &S::max_retention, &C::max_retention, SpanLimit{{0, &ApiLimits::postpone_max}});
}

const FieldDescriptor* SettingField(const char* name) { return v1::QueueSettings::descriptor()->FindFieldByName(name); }

absl::Status CheckMask(const google::protobuf::FieldMask& mask) {
  std::vector<std::string> valid = {"settings"};
  VisitSettings([&](const char* name, auto...) { valid.push_back(fmt::format("settings.{}", name)); });
  for (int i = 0; i < mask.paths_size(); ++i) {
    if (std::find(valid.begin(), valid.end(), mask.paths(i)) != valid.end()) continue;
    return BadField(
        FieldPath(FieldPath("update_mask"), "paths", i),
        fmt::format("unknown setting '{}'; expected one of {}", CutEnd(mask.paths(i), 128), fmt::join(valid, ", ")));
  }
  return absl::OkStatus();
}

// The settings that the mask names ("settings": all); without one those that are set. What is absent means the default.
absl::Status ReadSettings(const v1::QueueSettings& settings, const google::protobuf::FieldMask& mask,
                          const ApiLimits& limits, QueueSettingsChange* change) {
  const auto wanted = [&](std::string_view name) {
    if (mask.paths().empty()) return IsSet(settings, name);
    return std::any_of(mask.paths().begin(), mask.paths().end(), [&](std::string_view path) {
      return path == "settings" || path.substr(path.find('.') + 1) == name;
    });
  };
  const FieldPath parent("queue.settings");
  absl::Status status;
  VisitSettings([&](const char* name, auto setting, auto changed, const auto& kind) {
    if (!status.ok() || !wanted(name)) return;
    status = kind.Read({settings, SettingField(name), FieldPath(parent, name), limits},
                       &(change->*changed).emplace(limits.queue_defaults.*setting));
  });
  return status;
}

absl::StatusOr<QueueCommand> ToSettingsCommand(QueueVerb verb, const v1::Queue& queue,
                                               const google::protobuf::FieldMask& mask, const ApiLimits& limits) {
  const FieldPath at("queue");
  ASSIGN_OR_RETURN(QueueCommand command, ToQueueCommand(verb, queue.name(), limits, FieldPath(at, "name")));
  RETURN_IF_ERROR(CheckMask(mask));
  RETURN_IF_ERROR(ReadSettings(queue.settings(), mask, limits, &command.settings));
  return command;
}

template <class Request>
absl::StatusOr<DeadTasksCommand> ToDeadTasksCommand(DeadVerb verb, const Request& request, const ApiLimits& limits) {
  DeadTasksCommand command;
  command.verb = verb;
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  command.queue = request.queue();
  if (!request.type().empty()) RETURN_IF_ERROR(CheckName(FieldPath("type"), request.type(), limits.name));
  command.type = request.type();
  command.limit = kDeadTasksDefault;
  if (request.limit() != 0) {
    RETURN_IF_ERROR(CheckNumber(FieldPath("limit"), request.limit(), 1, limits.dead_tasks));
    command.limit = static_cast<uint32_t>(request.limit());
  }
  return command;
}

// Of a request to pause or to resume.
template <class Request>
absl::StatusOr<QueueCommand> ToPartCommand(QueueVerb verb, const Request& request, const ApiLimits& limits) {
  ASSIGN_OR_RETURN(QueueCommand command, ToQueueCommand(verb, request.name(), limits));
  switch (request.part_case()) {
    case Request::PART_NOT_SET:
      break;
    case Request::kType:
      RETURN_IF_ERROR(CheckName(FieldPath("type"), request.type(), limits.name));
      command.part = {CoolScope::kType, request.type()};
      break;
    case Request::kGroup:
      RETURN_IF_ERROR(CheckSize(FieldPath("group"), request.group(), 1, limits.key));
      command.part = {CoolScope::kGroup, request.group()};
      break;
    case Request::kKey:
      RETURN_IF_ERROR(CheckSize(FieldPath("key"), request.key(), 1, limits.key));
      command.part = {CoolScope::kKey, request.key()};
      break;
  }
  return command;
}

absl::StatusOr<size_t> ToStatusSize(const FieldPath& field, int32_t size, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckNumber(field, size, 0, limits.page));
  return static_cast<size_t>(size == 0 ? kStatusItemsDefault : size);
}

absl::StatusOr<PageToken> ToPageToken(const std::string& text, uint8_t list) {
  ASSIGN_OR_RETURN(const PageToken token, PageToken::Parse(text));
  if (text.empty() || token.phase == list) return token;
  return BadField(FieldPath("page_token"), "is invalid; use the next_page_token of the previous page");
}

}  // namespace

absl::StatusOr<QueueCommand> ToCommand(const v1::CreateQueueRequest& request, const ApiLimits& limits) {
  return ToSettingsCommand(QueueVerb::kCreate, request.queue(), {}, limits);
}

absl::StatusOr<QueueCommand> ToCommand(const v1::UpdateQueueRequest& request, const ApiLimits& limits) {
  return ToSettingsCommand(QueueVerb::kUpdate, request.queue(), request.update_mask(), limits);
}

absl::StatusOr<QueueCommand> ToCommand(const v1::PauseQueueRequest& request, const ApiLimits& limits) {
  ASSIGN_OR_RETURN(QueueCommand command, ToPartCommand(QueueVerb::kPause, request, limits));
  RETURN_IF_ERROR(ReadSpan(FieldPath("duration"), request.has_duration(), request.duration(), kMilli,
                           limits.postpone_max, &command.duration));
  return command;
}

absl::StatusOr<QueueCommand> ToCommand(const v1::ResumeQueueRequest& request, const ApiLimits& limits) {
  return ToPartCommand(QueueVerb::kResume, request, limits);
}

absl::StatusOr<QueueCommand> ToQueueCommand(QueueVerb verb, std::string_view name, const ApiLimits& limits,
                                            const FieldPath& field) {
  RETURN_IF_ERROR(CheckName(field, name, limits.name));
  QueueCommand command;
  command.verb = verb;
  command.queue = name;
  return command;
}

absl::StatusOr<DeadTasksCommand> ToCommand(const v1::RedriveDeadTasksRequest& request, const ApiLimits& limits) {
  return ToDeadTasksCommand(DeadVerb::kRedrive, request, limits);
}

absl::StatusOr<DeadTasksCommand> ToCommand(const v1::PurgeDeadTasksRequest& request, const ApiLimits& limits) {
  return ToDeadTasksCommand(DeadVerb::kPurge, request, limits);
}

absl::StatusOr<ListKeysCommand> ToCommand(const v1::ListKeysRequest& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  ListKeysCommand command;
  command.queue = request.queue();
  ASSIGN_OR_RETURN(command.limit, ToPageSize(request.page_size(), limits));
  ASSIGN_OR_RETURN(const PageToken from, ToPageToken(request.page_token(), kKeysPage));
  command.from_lane = LaneId(static_cast<uint32_t>(from.place[0]));
  return command;
}

absl::StatusOr<ReleaseKeyCommand> ToCommand(const v1::ReleaseKeyRequest& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  RETURN_IF_ERROR(CheckSize(FieldPath("key"), request.key(), 1, limits.key));
  ReleaseKeyCommand command;
  command.queue = request.queue();
  command.key = request.key();
  return command;
}

absl::StatusOr<DrainWorkerCommand> ToCommand(const v1::DrainWorkerRequest& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckSize(FieldPath("worker"), request.worker(), 1, limits.label));
  DrainWorkerCommand command;
  command.worker = request.worker();
  return command;
}

absl::StatusOr<StatusSizes> ToStatusSizes(const v1::GetStatusRequest& request, const ApiLimits& limits) {
  StatusSizes sizes;
  ASSIGN_OR_RETURN(sizes.queues, ToStatusSize(FieldPath("max_queues"), request.max_queues(), limits));
  ASSIGN_OR_RETURN(sizes.workers, ToStatusSize(FieldPath("max_workers"), request.max_workers(), limits));
  return sizes;
}

absl::StatusOr<StatusCommand> ToCommand(const v1::ListQueuesRequest& request, const ApiLimits& limits) {
  ASSIGN_OR_RETURN(StatusCommand command, ToNamePage<StatusCommand>(request, "ListQueues", limits));
  command.limit = std::min(command.limit, kStatusPart);
  return command;
}

absl::StatusOr<StatusCommand> ToCommand(const v1::ListWorkersRequest& request, const ApiLimits& limits) {
  StatusCommand command;
  ASSIGN_OR_RETURN(const uint32_t page_size, ToPageSize(request.page_size(), limits));
  ASSIGN_OR_RETURN(const PageToken from, ToPageToken(request.page_token(), kWorkersPage));
  command.after_worker = SessionNumber(from.place[0]);
  command.limit = std::min(page_size, kStatusPart);
  return command;
}

void ToProto(const QueueView& queue, const Rates& rates, Time now, v1::Queue* out) {
  out->set_name(queue.name);
  VisitSettings([&](const char* name, auto setting, auto, const auto& kind) {
    kind.Show(queue.settings.*setting, SettingField(name), out->mutable_settings());
  });
  out->set_paused(queue.paused);
  for (const PauseView& pause : queue.pauses) ToProto(pause, out->add_pauses());
  out->set_draining(queue.draining);
  ShowWarnings(queue, now, out);
  SetTimestamp(queue.create_time, out->mutable_create_time());
  v1::QueueStats* stats = out->mutable_stats();
  AddToTotals(queue, now, stats);
  stats->set_suspects(queue.suspects);
  stats->set_waiting_bytes(queue.waiting_bytes);
  stats->set_enqueue_rate(rates.enqueue);
  stats->set_finish_rate(rates.finish);
  if (queue.drained_in.known()) ToProto(queue.drained_in, stats->mutable_drained_in());
  for (const std::string& type : queue.unhandled_types) stats->add_unhandled_types(type);
  for (const std::string& source : queue.dead_letter_sources) out->add_dead_letter_sources(source);
  stats->set_dead_letters_unhandled(queue.dead_letters_unhandled);
}

void ToProto(const PauseView& pause, v1::QueuePause* out) {
  if (pause.part.scope == CoolScope::kType) out->set_type(pause.part.name);
  if (pause.part.scope == CoolScope::kGroup) out->set_group(pause.part.name);
  if (pause.part.scope == CoolScope::kKey) out->set_key(pause.part.name);
  if (pause.until != kNever) SetTimestamp(pause.until, out->mutable_end_time());
  out->set_cooled(pause.cooled);
}

void AddToTotals(const QueueView& queue, Time now, v1::QueueStats* totals) {
  const QueueCounters& counters = queue.counters;
  totals->set_scheduled(totals->scheduled() + counters.scheduled);
  totals->set_available(totals->available() + counters.available);
  totals->set_running(totals->running() + counters.running);
  totals->set_retryable(totals->retryable() + counters.retryable);
  totals->set_blocked(totals->blocked() + counters.blocked);
  totals->set_dead(totals->dead() + counters.dead);
  totals->set_dead_lettered(totals->dead_lettered() + queue.dead_lettered);
  totals->set_enqueued_total(totals->enqueued_total() + counters.enqueued_total);
  totals->set_completed_total(totals->completed_total() + counters.completed_total);
  totals->set_failed_total(totals->failed_total() + counters.failed_total);
  totals->set_cancelled_total(totals->cancelled_total() + counters.cancelled_total);
  totals->set_dead_total(totals->dead_total() + counters.dead_total);
  totals->set_stored_bytes(totals->stored_bytes() + queue.stored_bytes);
  if (queue.stored_bytes_incomplete) totals->set_stored_bytes_incomplete(true);
  if (queue.times.uses_cache()) {
    v1::CacheStats& cache = *totals->mutable_cache();
    cache.set_hits(cache.hits() + queue.times.cache_hits);
    cache.set_stale(cache.stale() + queue.times.cache_stale);
    cache.set_joined(cache.joined() + queue.times.cache_joined);
    cache.set_misses(cache.misses() + queue.times.cache_misses);
    cache.set_invalidations(cache.invalidations() + queue.times.cache_invalidations);
  }
  const google::protobuf::Duration& oldest = totals->oldest_age();
  const Span age = queue.oldest_available == kNever ? 0 : now - queue.oldest_available;
  if (age > oldest.seconds() * kSecond + oldest.nanos() / 1'000) SetDuration(age, totals->mutable_oldest_age());
}

void ToProto(const WorkerView& worker, v1::Worker* out) {
  out->set_worker_id(fmt::format("w{}", worker.number.value()));
  out->set_name(worker.name);
  out->set_host(worker.host);
  out->set_pid(worker.pid);
  out->set_version(worker.version);
  for (const std::string& queue : worker.queues) out->add_queues(queue);
  for (const std::string& type : worker.types) out->add_types(type);
  out->set_concurrency(static_cast<int32_t>(worker.concurrency));
  out->set_running(static_cast<int32_t>(worker.running));
  out->set_started(static_cast<int32_t>(worker.started));
  SetTimestamp(worker.connect_time, out->mutable_connect_time());
  SetDuration(worker.silence, out->mutable_silence());
  out->set_connected(worker.connected);
  out->set_draining(worker.draining);
  for (TaskId task : worker.stuck_tasks) out->add_stuck_task_ids(task.ToString());
  SetDuration(worker.oldest_run, out->mutable_oldest_run());
  out->set_pull(worker.pull);
  out->set_waiting_polls(static_cast<int32_t>(worker.waiting_polls));
  out->mutable_labels()->insert(worker.labels.begin(), worker.labels.end());
}

}  // namespace penstock::broker
