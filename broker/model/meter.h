#ifndef PENSTOCK_BROKER_MODEL_METER_H_
#define PENSTOCK_BROKER_MODEL_METER_H_

// A meter counts, for a throttle, the tasks of one of its scopes: of one queue, say, where the throttle is per queue.
// Meters exist where something is counted only.

#include <algorithm>
#include <compare>
#include <cstdint>
#include <string_view>

#include "broker/model/rate_window.h"
#include "broker/model/types.h"

namespace penstock::broker {

using ThrottleId = Id<struct ThrottleIdTag>;

struct MeterKey {
  ThrottleId throttle;
  uint64_t scope = 0;  // by ThrottlePer: 0, a queue's or type's number, NameHash of a group or key

  friend auto operator<=>(const MeterKey&, const MeterKey&) = default;
};

// Meters that belong to no throttle: a handler asked that what shares its queue, type, group or key be left alone for a
// while. Numbers of throttles are greater.
inline constexpr ThrottleId kCooledQueue{1};
inline constexpr ThrottleId kCooledType{2};
inline constexpr ThrottleId kCooledGroup{3};
inline constexpr ThrottleId kCooledKey{4};
// Likewise: an operator paused a type, group or key of one queue. For their scopes see Meters::PauseKey.
inline constexpr ThrottleId kPausedType{5};
inline constexpr ThrottleId kPausedGroup{6};
inline constexpr ThrottleId kPausedKey{7};
// Cooldowns of a type, group or key that apply to one queue only; see Meters::QueueCoolKey.
inline constexpr ThrottleId kCooledQueueType{8};
inline constexpr ThrottleId kCooledQueueGroup{9};
inline constexpr ThrottleId kCooledQueueKey{10};
inline constexpr uint64_t kThrottleIdsBegin = 256;

// The mean of a throttle's recent named costs.
struct AverageCost {
  static constexpr uint64_t kMaxCount = 128;

  uint64_t total = 0;
  uint64_t count = 0;

  // At least 1.
  uint64_t value() const { return total == 0 ? 1 : (total + count - 1) / count; }
  void Add(uint64_t amount) {
    if (count >= kMaxCount) {
      total /= 2;
      count /= 2;
    }
    total += amount;
    ++count;
  }
  friend bool operator==(const AverageCost&, const AverageCost&) = default;
};

// What a meter keeps beyond a restart.
struct MeterTimes {
  // When its bucket is full again, in nanoseconds since 1970: all that a token bucket needs (the virtual scheduling
  // algorithm of ITU-T I.371, annex A).
  int64_t full = 0;
  Time cooled_until = 0;
  WindowEntries window = {};  // of a rate without a burst
  AverageCost average = {};   // of the whole throttle, in its meter with scope 0

  // Earlier starts and cooldowns have no effect any more.
  bool is_idle(Time now) const {
    return full <= now * 1'000 && cooled_until <= now && (window.empty() || window.back().end <= now);
  }
  // It says nothing any more.
  bool is_over(Time now) const { return is_idle(now) && average.count == 0; }
  friend bool operator==(const MeterTimes&, const MeterTimes&) = default;
};

// A token bucket that gains `units` every `interval` nanoseconds, up to `burst`. A task that costs more than the burst
// needs a full bucket, and leaves a debt.
struct Bucket {
  // Ten years, which keeps all times within 64 bits.
  static constexpr int64_t kMaxDebt = kHour * 24 * 3'650 * 1'000;

  int64_t interval = 0;  // 0: there is none, everything passes
  uint32_t burst = 1;
  uint32_t units = 1;

  // The nanoseconds in which it gains this amount. Rounding per amount, and not per unit, keeps high rates exact.
  int64_t TimeFor(uint64_t amount) const {
    return static_cast<int64_t>(std::min<__int128_t>(__int128_t{interval} * amount / units, kMaxDebt));
  }
  // The moment from which on `cost` units are there.
  Time AvailableAt(int64_t full, uint64_t cost) const {
    const uint64_t unneeded = burst - std::min<uint64_t>(cost, burst);
    const int64_t nanos = full - TimeFor(unneeded);
    return nanos <= 0 ? 0 : (nanos + 999) / 1'000;
  }
  // When it is full again after `cost` units were taken.
  int64_t Take(int64_t full, Time now, uint64_t cost) const {
    return std::min(std::max(full, now * 1'000) + TimeFor(cost), now * 1'000 + kMaxDebt);
  }
  // Units that are there; negative: a debt.
  int64_t Available(int64_t full, Time now) const {
    const __int128_t lacking = std::max<int64_t>(full - now * 1'000, 0);
    return int64_t{burst} -
           static_cast<int64_t>(std::min<__int128_t>((lacking * units + interval - 1) / interval, INT64_MAX));
  }
};

// Who waits for a meter: all tasks of a queue, type and priority, or one lane.
struct Parked {
  LaneId lane;  // empty: a class
  QueueId queue;
  TypeId type;
  int urgency = 0;

  friend auto operator<=>(const Parked&, const Parked&) = default;
};

// How a task is counted.
struct TaskPlace {
  QueueId queue;
  TypeId type;         // its base type
  uint64_t group = 0;  // NameHash; 0: none
  uint64_t key = 0;
  LaneId lane = {};         // only of a waiting task
  bool step_costs = false;  // likewise; see kStepCostsBit
};

// What a task counts as.
struct TaskCost {
  uint16_t plain = 1;
  std::string_view named = {};  // see broker/storage/named_costs.h
  std::string_view spent = {};  // of a woken task: what its earlier runs have reported, encoded like `named`
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_METER_H_
