#ifndef PENSTOCK_BROKER_MODEL_QUEUE_SETTINGS_H_
#define PENSTOCK_BROKER_MODEL_QUEUE_SETTINGS_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "broker/model/retry_policy.h"
#include "broker/model/route.h"
#include "broker/model/setting_set.h"
#include "broker/model/types.h"

namespace penstock::broker {

// Which ends of a queue's tasks become event tasks; see core/events/emitter.h.
struct EventSettings {
  uint32_t states = 0;  // a set of Bit(state); 0 exactly if `queue` is empty
  bool include_result = false;
  std::string queue;

  static uint32_t Bit(State state) { return 1u << static_cast<int>(state); }
  static uint32_t AllStates() { return Bit(State::kCompleted) | Bit(State::kCancelled) | Bit(State::kDead); }
  bool enabled() const { return states != 0; }
  bool Selects(State state) const { return (states & Bit(state)) != 0; }

  friend bool operator==(const EventSettings&, const EventSettings&) = default;
};

// The effective settings; see chosen_settings.h.
struct QueueSettings {
  static constexpr size_t kMaxGroupWeights = 1'000;

  bool relaxed = false;  // durability
  RetryPolicy retry_policy;
  Span result_retention = 24 * 3'600 * kSecond;
  Span dead_retention = 30 * 24 * 3'600 * kSecond;
  Span run_timeout = 30 * kMinute;
  bool dead_blocks_key = false;  // a dead task keeps its FIFO key until it is redriven or deleted
  // What groups get of the queue's worker time, in proportion; a group that is not named has 1. 0.001 to 1,000.
  std::map<std::string, double> group_weights;
  uint64_t max_waiting = 0;                 // tasks; 0: no limit
  uint64_t max_waiting_bytes = 0;           // of TaskSpec; 0: no limit
  bool drop_oldest = false;                 // for a new task when it is full; otherwise that is refused
  std::optional<Span> cancelled_retention;  // absent: result_retention
  bool keep_input = false;                  // of completed and cancelled tasks
  uint32_t max_crashes = 3;                 // of workers, before a suspect is quarantined
  Span late_threshold = kMinute;            // for display only; 0: never late
  std::string dead_letter_queue;            // receives tasks that run out of attempts; empty: none
  EventSettings events = {};
  // 0: the limit in CoreOptions applies.
  uint64_t max_stored_bytes = 0;
  Span max_retention = 0;

  SettingSet chosen = {};
  Span chosen_max_backoff = 0;  // retry_policy has a longer one while the broker's initial backoff is longer
  RouteOwner dead_letter_owner = {};
  RouteOwner events_owner = {};

  friend bool operator==(const QueueSettings&, const QueueSettings&) = default;
};

// A change of some settings; absent ones stay.
struct QueueSettingsChange {
  std::optional<bool> relaxed;
  std::optional<RetryPolicy> retry_policy;
  std::optional<Span> result_retention;
  std::optional<Span> dead_retention;
  std::optional<Span> run_timeout;
  std::optional<bool> dead_blocks_key;
  std::optional<std::map<std::string, double>> group_weights;  // merged into the existing ones
  std::optional<uint64_t> max_waiting;
  std::optional<uint64_t> max_waiting_bytes;
  std::optional<bool> drop_oldest;
  std::optional<std::optional<Span>> cancelled_retention;
  std::optional<bool> keep_input;
  std::optional<uint32_t> max_crashes;
  std::optional<Span> late_threshold;
  std::optional<std::string> dead_letter_queue;
  std::optional<EventSettings> events = {};
  std::optional<uint64_t> max_stored_bytes = {};
  std::optional<Span> max_retention = {};

  SettingSet omitted = {};  // the fields of `retry_policy` and `events` that the change does not set
  SettingSet reset = {};    // these follow the broker's options again, unless the change also sets them
  std::vector<std::string> removed_weights = {};
};

// What is left alone for a while; the numbers equal penstock.v1.CoolScope.
enum class CoolScope : uint8_t { kNone = 0, kQueue = 1, kType = 2, kGroup = 3, kKey = 4 };

// A queue, or those of its tasks that are of one type, group or FIFO key.
struct QueuePart {
  CoolScope scope = CoolScope::kQueue;
  std::string name;  // empty: the queue

  friend auto operator<=>(const QueuePart&, const QueuePart&) = default;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_QUEUE_SETTINGS_H_
