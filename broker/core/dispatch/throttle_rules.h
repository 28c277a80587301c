#ifndef PENSTOCK_BROKER_CORE_DISPATCH_THROTTLE_RULES_H_
#define PENSTOCK_BROKER_CORE_DISPATCH_THROTTLE_RULES_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/types/span.h"
#include "broker/core/state/core_state.h"
#include "broker/model/meter.h"
#include "broker/model/throttle.h"
#include "broker/storage/named_costs.h"

namespace penstock::broker {

// A throttle as dispatch needs it.
struct ThrottleRule {
  ThrottleId id;
  std::string name;
  // NameHashes, ascending: it counts tasks of these alone; empty: all.
  std::vector<uint64_t> groups;
  std::vector<uint64_t> keys;
  ThrottlePer per = ThrottlePer::kAll;
  uint32_t max_running = 0;
  Bucket bucket;
  RateWindow window;
  std::optional<breaker::Settings> circuit_breaker = {};
  std::string unit = {};
  // The name under which a run's costs keep the average that a concurrency limit has assumed for it.
  std::string assumed_unit = {};

  // `missing`: the estimate of a task that lacks the unit.
  uint64_t AmountOf(const TaskCost& cost, uint64_t missing = 1) const {
    if (unit.empty()) return cost.plain;
    const std::optional<uint64_t> declared = FindNamedCost(cost.named, unit);
    const uint64_t estimate = declared ? *declared : FindNamedCost(cost.named, assumed_unit).value_or(missing);
    const uint64_t spent = max_running > 0 ? 0 : FindNamedCost(cost.spent, unit).value_or(0);
    // Reserving the overrun keeps a handler that works in every wake from bypassing the limit.
    return spent <= estimate ? estimate - spent : std::min(spent - estimate, estimate);
  }
  // The moment from which the rate admits `amount`. This and the next two require a rate.
  Time AvailableAt(const MeterTimes& times, uint64_t amount) const {
    return std::max(bucket.AvailableAt(times.full, amount), window.AvailableAt(times.window, amount));
  }
  // Negative: a debt.
  int64_t Available(const MeterTimes& times, Time now) const {
    const int64_t level = bucket.Available(times.full, now);
    return window.period == 0 ? level : std::min(level, window.Available(times.window, now));
  }
  void Take(Time now, uint64_t amount, MeterTimes* times) const {
    times->full = bucket.Take(times->full, now, amount);
    window.Take(now, amount, &times->window);
  }
  // Whether it counts the costs of steps.
  bool is_unit_rate() const { return !unit.empty() && bucket.interval > 0; }
  // The meter that records that it has counted a step of this base type. It limits nothing.
  MeterKey StepsKey(TypeId type) const;
  bool HasCountedSteps(const CoreState& state, TypeId type) const {
    return is_unit_rate() && state.TimesOf(StepsKey(type)).average.count > 0;
  }
  // Whether it counts only the steps of the task, and not its runs.
  bool SkipsRun(const CoreState& state, const TaskPlace& place) const {
    return place.step_costs && HasCountedSteps(state, place.type);
  }
  // Whether it rejects large tasks. A plain cost above a burst leaves a debt, and one above max_running runs alone.
  bool has_capacity() const { return !unit.empty() || window.period > 0; }
  // The highest amount that fits, if it has a capacity.
  uint64_t capacity() const { return bucket.interval > 0 ? bucket.burst : max_running; }
  // Of a queue and type it may count some groups or keys and not others.
  bool of_parts() const { return !groups.empty() || !keys.empty(); }
  // It keeps back some of these, or each apart, not all of a queue and type alike.
  bool is_apart() const { return of_parts() || per == ThrottlePer::kGroup || per == ThrottlePer::kKey; }
  bool Covers(const TaskPlace& place) const {
    return (groups.empty() || std::binary_search(groups.begin(), groups.end(), place.group)) &&
           (keys.empty() || std::binary_search(keys.begin(), keys.end(), place.key));
  }
  // The meter that counts a task; false: the task has none, since it is in no group, or has no key, or another.
  bool KeyOf(const TaskPlace& place, MeterKey* key) const {
    if (!Covers(place)) return false;
    key->throttle = id;
    switch (per) {
      case ThrottlePer::kAll:
        key->scope = 0;
        return true;
      case ThrottlePer::kQueue:
        key->scope = place.queue.value();
        return true;
      case ThrottlePer::kType:
        key->scope = place.type.value();
        return true;
      case ThrottlePer::kGroup:
        key->scope = place.group;
        return place.group != 0;
      case ThrottlePer::kKey:
        key->scope = place.key;
        return place.key != 0;
    }
    return false;
  }
};

// Which throttles count which tasks.
class ThrottleRules {
 public:
  explicit ThrottleRules(CoreState& state) : state_(state) {}

  bool empty() const { return rules_.empty(); }
  bool has_units() const { return with_unit_ > 0; }
  bool has_capacities() const { return !by_capacity_.empty(); }
  // False: a task with this plain cost fits every throttle.
  bool MayReject(uint16_t plain_cost) const { return has_capacities() && (plain_cost > 1 || has_units()); }
  const ThrottleRule* Find(ThrottleId id) const;
  std::vector<ThrottleId> ids() const;
  // Empty: all queues. REQUIRES: the throttle exists.
  const std::vector<std::string>& QueuesOf(ThrottleId id) const { return rules_.at(id)->queues; }
  void Set(ThrottleId id, const std::string& name, const ThrottleDefinition& definition);
  void Remove(ThrottleId id);
  // Those that count tasks of a queue and type, in the order of their making. Those with a unit come last, in
  // the order in which a lane claims them (broker/core/costs/README.md).
  absl::Span<const ThrottleRule* const> Of(QueueId queue, TypeId type) const;
  // A throttle that a task with these names and costs can never fit, or null. Its queue and type need not exist.
  const ThrottleRule* FindExceeded(std::string_view queue, std::string_view type, std::string_view group,
                                   std::string_view key, const TaskCost& cost) const;

 private:
  struct Rule {
    ThrottleRule rule;
    std::vector<std::string> queues;
    std::vector<std::string> types;
  };
  void Unindex(const ThrottleRule& rule);

  CoreState& state_;
  size_t with_unit_ = 0;
  absl::btree_set<std::pair<uint64_t, ThrottleId>> by_capacity_;
  absl::btree_map<ThrottleId, std::unique_ptr<Rule>> rules_;
  using Matches = absl::flat_hash_map<std::pair<QueueId, TypeId>, std::vector<const ThrottleRule*>>;
  mutable Matches matches_;
  mutable const Matches::value_type* last_match_ = nullptr;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_DISPATCH_THROTTLE_RULES_H_
