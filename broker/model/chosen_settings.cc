#include "broker/model/chosen_settings.h"

#include <algorithm>
#include <array>
#include <utility>

namespace penstock::broker {
namespace {

// In the order of Setting.
constexpr std::array<std::string_view, kSettingCount> kSettingPaths = {"durability",
                                                                       "retry_policy.max_attempts",
                                                                       "retry_policy.initial_backoff",
                                                                       "retry_policy.multiplier",
                                                                       "retry_policy.max_backoff",
                                                                       "retry_policy.jitter",
                                                                       "retry_policy.backoff",
                                                                       "result_retention",
                                                                       "dead_retention",
                                                                       "run_timeout",
                                                                       "dead_key_policy",
                                                                       "group_weights",
                                                                       "max_waiting",
                                                                       "max_waiting_bytes",
                                                                       "overflow_policy",
                                                                       "cancelled_retention",
                                                                       "keep_input",
                                                                       "max_crashes",
                                                                       "late_threshold",
                                                                       "dead_letter_queue",
                                                                       "events.queue",
                                                                       "events.states",
                                                                       "events.include_result",
                                                                       "max_stored_bytes",
                                                                       "max_retention"};

// Calls `visit` with each setting and its values in `a` and `b`.
template <class Visit>
void VisitValues(QueueSettings& a, const QueueSettings& b, Visit visit) {
  visit(Setting::kDurability, a.relaxed, b.relaxed);
  visit(Setting::kMaxAttempts, a.retry_policy.max_attempts, b.retry_policy.max_attempts);
  visit(Setting::kInitialBackoff, a.retry_policy.initial_backoff, b.retry_policy.initial_backoff);
  visit(Setting::kMultiplier, a.retry_policy.multiplier, b.retry_policy.multiplier);
  visit(Setting::kMaxBackoff, a.retry_policy.max_backoff, b.retry_policy.max_backoff);
  visit(Setting::kJitter, a.retry_policy.jitter, b.retry_policy.jitter);
  visit(Setting::kBackoff, a.retry_policy.backoff, b.retry_policy.backoff);
  visit(Setting::kResultRetention, a.result_retention, b.result_retention);
  visit(Setting::kDeadRetention, a.dead_retention, b.dead_retention);
  visit(Setting::kRunTimeout, a.run_timeout, b.run_timeout);
  visit(Setting::kDeadKeyPolicy, a.dead_blocks_key, b.dead_blocks_key);
  visit(Setting::kGroupWeights, a.group_weights, b.group_weights);
  visit(Setting::kMaxWaiting, a.max_waiting, b.max_waiting);
  visit(Setting::kMaxWaitingBytes, a.max_waiting_bytes, b.max_waiting_bytes);
  visit(Setting::kOverflowPolicy, a.drop_oldest, b.drop_oldest);
  visit(Setting::kCancelledRetention, a.cancelled_retention, b.cancelled_retention);
  visit(Setting::kKeepInput, a.keep_input, b.keep_input);
  visit(Setting::kMaxCrashes, a.max_crashes, b.max_crashes);
  visit(Setting::kLateThreshold, a.late_threshold, b.late_threshold);
  visit(Setting::kDeadLetterQueue, a.dead_letter_queue, b.dead_letter_queue);
  visit(Setting::kEventQueue, a.events.queue, b.events.queue);
  visit(Setting::kEventStates, a.events.states, b.events.states);
  visit(Setting::kEventResults, a.events.include_result, b.events.include_result);
  visit(Setting::kMaxStoredBytes, a.max_stored_bytes, b.max_stored_bytes);
  visit(Setting::kMaxRetention, a.max_retention, b.max_retention);
}

// The values that a change sets, which are the chosen ones of the result.
QueueSettings ValuesOf(const QueueSettingsChange& change) {
  QueueSettings values;
  const auto take = [&](std::string_view path, const auto& given, auto* value) {
    if (!given) return;
    *value = *given;
    values.chosen |= SettingsAt(path);
  };
  take("durability", change.relaxed, &values.relaxed);
  take("retry_policy", change.retry_policy, &values.retry_policy);
  take("result_retention", change.result_retention, &values.result_retention);
  take("dead_retention", change.dead_retention, &values.dead_retention);
  take("run_timeout", change.run_timeout, &values.run_timeout);
  take("dead_key_policy", change.dead_blocks_key, &values.dead_blocks_key);
  take("group_weights", change.group_weights, &values.group_weights);
  take("max_waiting", change.max_waiting, &values.max_waiting);
  take("max_waiting_bytes", change.max_waiting_bytes, &values.max_waiting_bytes);
  take("overflow_policy", change.drop_oldest, &values.drop_oldest);
  take("cancelled_retention", change.cancelled_retention, &values.cancelled_retention);
  take("keep_input", change.keep_input, &values.keep_input);
  take("max_crashes", change.max_crashes, &values.max_crashes);
  take("late_threshold", change.late_threshold, &values.late_threshold);
  take("dead_letter_queue", change.dead_letter_queue, &values.dead_letter_queue);
  take("events", change.events, &values.events);
  take("max_stored_bytes", change.max_stored_bytes, &values.max_stored_bytes);
  take("max_retention", change.max_retention, &values.max_retention);
  values.chosen -= change.omitted;
  return values;
}

void GiveWayTo(const QueueSettings& given, QueueSettings* stored) {
  const RetryPolicy& policy = given.retry_policy;
  RetryPolicy& kept = stored->retry_policy;
  if (given.chosen.Has(Setting::kMultiplier) && kept.backoff != Backoff::kExponential) {
    stored->chosen -= Setting::kBackoff;
  }
  if (given.chosen.Has(Setting::kBackoff) && policy.backoff != Backoff::kExponential) {
    stored->chosen -= Setting::kMultiplier;
  }
  if (given.chosen.Has(Setting::kInitialBackoff)) {
    stored->chosen_max_backoff = std::max(stored->chosen_max_backoff, policy.initial_backoff);
  }
  if (given.chosen.Has(Setting::kMaxBackoff)) kept.initial_backoff = std::min(kept.initial_backoff, policy.max_backoff);
}

}  // namespace

std::string_view PathOf(Setting setting) { return kSettingPaths[static_cast<size_t>(setting)]; }

SettingSet SettingsAt(std::string_view path) {
  SettingSet found;
  SettingSet::All().ForEach([&](Setting setting) {
    const std::string_view own = PathOf(setting);
    if (own == path || own.substr(0, own.find('.')) == path) found |= setting;
  });
  return found;
}

QueueSettings Resolve(QueueSettings settings, const QueueSettings& defaults) {
  const SettingSet chosen = settings.chosen;
  VisitValues(settings, defaults, [&](Setting setting, auto& value, const auto& inherited) {
    if (!chosen.Has(setting)) value = inherited;
  });
  RetryPolicy& policy = settings.retry_policy;
  if (chosen.Has(Setting::kMultiplier) && !chosen.Has(Setting::kBackoff)) policy.backoff = Backoff::kExponential;
  if (!chosen.Has(Setting::kMaxBackoff)) settings.chosen_max_backoff = 0;
  if (chosen.Has(Setting::kMaxBackoff)) policy.max_backoff = settings.chosen_max_backoff;
  policy.max_backoff = std::max(policy.max_backoff, policy.initial_backoff);
  if (settings.events.queue.empty()) {
    settings.events = {};
    settings.chosen -= SettingsAt("events");
  } else if (!chosen.Has(Setting::kEventStates)) {
    settings.events.states = EventSettings::AllStates();
  }
  return settings;
}

QueueSettings WithChange(QueueSettings settings, const QueueSettingsChange& change, const QueueSettings& defaults) {
  QueueSettings given = ValuesOf(change);
  settings.chosen -= change.reset;
  if (change.reset.Has(Setting::kGroupWeights)) settings.group_weights.clear();
  for (const std::string& group : change.removed_weights) settings.group_weights.erase(group);
  given.group_weights.insert(settings.group_weights.begin(), settings.group_weights.end());
  GiveWayTo(given, &settings);

  VisitValues(settings, given, [&](Setting setting, auto& value, const auto& changed) {
    if (given.chosen.Has(setting)) value = changed;
  });
  if (given.chosen.Has(Setting::kMaxBackoff)) settings.chosen_max_backoff = given.retry_policy.max_backoff;
  settings.chosen |= given.chosen;
  if (settings.group_weights.empty()) settings.chosen -= Setting::kGroupWeights;
  return Resolve(std::move(settings), defaults);
}

void InferChoices(QueueSettings* settings) {
  SettingSet chosen;
  for (const char* path : {"retry_policy", "run_timeout", "result_retention", "dead_retention"}) {
    chosen |= SettingsAt(path);
  }
  VisitValues(*settings, QueueSettings(), [&](Setting setting, const auto& value, const auto& built_in) {
    if (value != built_in) chosen |= setting;
  });
  settings->chosen = chosen;
  settings->chosen_max_backoff = settings->retry_policy.max_backoff;
}

}  // namespace penstock::broker
