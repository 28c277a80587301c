#include "broker/api/admin/convert_queue_settings.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "broker/api/fields.h"
#include "broker/api/tasks/convert.h"
#include "broker/model/chosen_settings.h"
#include "common/status.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "google/protobuf/util/field_mask_util.h"

namespace penstock::broker {
namespace {

constexpr std::string_view kSettingsPrefix = "settings.";
constexpr std::string_view kWeightPrefix = "settings.group_weights.";

using google::protobuf::FieldDescriptor;

// A setting as a request has it.
struct GivenSetting {
  const v1::QueueSettings& all;
  const FieldDescriptor* field;
  FieldPath at;
  const ApiLimits& limits;
};

// The kinds of settings. Read validates a value that is set, and Show writes a value into a response.

// The API has an enum of two words where the core has a bool.
struct TwoWords {
  int no;
  int yes;
  const char* refusal;

  absl::Status Read(const GivenSetting& given, bool* out) const {
    const int word = given.all.GetReflection()->GetEnumValue(given.all, given.field);
    *out = word == yes;
    if (word == no || word == yes) return absl::OkStatus();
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

struct CountUpTo {
  uint32_t max;

  absl::Status Read(const GivenSetting& given, uint32_t* out) const {
    const uint32_t count = given.all.GetReflection()->GetUInt32(given.all, given.field);
    if (count > max) return BadField(given.at, fmt::format("must be 1 to {}, got {}", max, count));
    *out = count;
    return absl::OkStatus();
  }
  void Show(uint32_t value, const FieldDescriptor* field, v1::QueueSettings* out) const {
    out->GetReflection()->SetUInt32(out, field, value);
  }
};

struct DeadLetterTarget {
  absl::Status Read(const GivenSetting& given, std::string* out) const {
    *out = given.all.dead_letter_queue();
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
    if (!requested.queue().empty()) {
      const FieldPath queue(given.at, "queue");
      RETURN_IF_ERROR(CheckName(queue, requested.queue(), given.limits.name));
      RETURN_IF_ERROR(CheckPartition(queue, requested.queue(), given.limits));
    }
    out->queue = requested.queue();
    out->include_result = requested.include_result();
    for (int i = 0; i < requested.states_size(); ++i) {
      const v1::TaskState state = requested.states(i);
      if (state < v1::TASK_STATE_COMPLETED || state > v1::TASK_STATE_DEAD) {
        return BadField(FieldPath(given.at, "states", i), "must be completed, cancelled or dead");
      }
      out->states |= EventSettings::Bit(static_cast<State>(state));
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
    if (policy.max_backoff) out->max_backoff = *policy.max_backoff;  // On raises it to the default initial backoff
    return absl::OkStatus();
  }
  void Show(const RetryPolicy& value, const FieldDescriptor*, v1::QueueSettings* out) const {
    ToProto(value, out->mutable_retry_policy());
  }
};

struct GroupWeights {
  absl::Status Read(const GivenSetting& given, std::map<std::string, double>* out) const {
    const auto& weights = given.all.group_weights();
    RETURN_IF_ERROR(CheckCount(given.at, weights.size(), QueueSettings::kMaxGroupWeights));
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

// The settings that have a value in the message.
SettingSet SettingsWithValue(const v1::QueueSettings& settings) {
  SettingSet found;
  SettingSet::All().ForEach([&](Setting setting) {
    const std::string_view path = PathOf(setting);
    const size_t dot = path.find('.');
    const google::protobuf::Message* owner = &settings;
    if (path.starts_with("retry_policy.")) owner = &settings.retry_policy();
    if (path.starts_with("events.")) owner = &settings.events();
    if (IsSet(*owner, dot == std::string_view::npos ? path : path.substr(dot + 1))) found |= setting;
  });
  if (settings.max_retention().ByteSizeLong() == 0) found -= Setting::kMaxRetention;  // 0 selects the broker's
  return found;
}

absl::Status UnknownSettingPath(int index, std::string_view path) {
  std::vector<std::string> valid = {"settings"};
  VisitSettings([&](const char* name, auto...) { valid.push_back(fmt::format("settings.{}", name)); });
  return BadField(FieldPath(FieldPath("update_mask"), "paths", index),
                  fmt::format("unknown setting '{}'; expected one of {}, or a field or entry of one of them",
                              CutEnd(path, 128), fmt::join(valid, ", ")));
}

// Returns only the values that the mask names, and adds what it names without a value to the resets of `change`.
absl::StatusOr<v1::QueueSettings> ApplySettingsMask(const v1::QueueSettings& settings,
                                                    const google::protobuf::FieldMask& mask,
                                                    QueueSettingsChange* change) {
  const SettingSet with_value = SettingsWithValue(settings);
  v1::QueueSettings named;
  google::protobuf::FieldMask copied;
  for (int i = 0; i < mask.paths_size(); ++i) {
    const std::string& path = mask.paths(i);
    if (path.starts_with(kWeightPrefix) && path.size() > kWeightPrefix.size()) {
      const std::string group = path.substr(kWeightPrefix.size());
      const auto weight = settings.group_weights().find(group);
      if (weight == settings.group_weights().end()) {
        change->removed_weights.push_back(group);
      } else {
        named.mutable_group_weights()->insert(*weight);
      }
      continue;
    }
    SettingSet at_path;
    if (path == "settings") at_path = SettingSet::All();
    if (path.starts_with(kSettingsPrefix)) at_path = SettingsAt(path.substr(kSettingsPrefix.size()));
    if (at_path.empty()) return UnknownSettingPath(i, path);
    // include_result has no presence, so this is how libraries without nested paths turn it off.
    const bool states_all_events =
        path == "settings.events" && with_value.Has(Setting::kEventQueue) && with_value.Has(Setting::kEventStates);
    if (path == "settings" || states_all_events || !at_path.HasAny(with_value)) change->reset |= at_path;
    at_path.ForEach([&](Setting setting) {
      if (with_value.Has(setting)) copied.add_paths(std::string(PathOf(setting)));
    });
  }
  google::protobuf::util::FieldMaskUtil::MergeMessageTo(settings, copied, {}, &named);
  return named;
}

}  // namespace

absl::StatusOr<QueueSettingsChange> ToSettingsChange(const v1::QueueSettings& settings,
                                                     const google::protobuf::FieldMask& mask, const ApiLimits& limits) {
  QueueSettingsChange change;
  v1::QueueSettings named = settings;
  if (!mask.paths().empty()) {
    ASSIGN_OR_RETURN(named, ApplySettingsMask(settings, mask, &change));
  }
  const SettingSet with_value = SettingsWithValue(named);
  if (named.has_max_retention() && !with_value.Has(Setting::kMaxRetention)) change.reset |= Setting::kMaxRetention;
  change.omitted = SettingSet::All();
  change.omitted -= with_value;

  const FieldPath parent("queue.settings");
  absl::Status status;
  VisitSettings([&](const char* name, auto, auto changed, const auto& kind) {
    if (!status.ok() || !with_value.HasAny(SettingsAt(name))) return;
    status = kind.Read({named, SettingField(name), FieldPath(parent, name), limits}, &(change.*changed).emplace());
  });
  RETURN_IF_ERROR(status);
  return change;
}

void ShowSettings(const QueueSettings& settings, v1::Queue* out) {
  VisitSettings([&](const char* name, auto setting, auto, const auto& kind) {
    kind.Show(settings.*setting, SettingField(name), out->mutable_settings());
  });
  settings.chosen.ForEach([&](Setting setting) { out->add_chosen_settings(std::string(PathOf(setting))); });
}

}  // namespace penstock::broker
