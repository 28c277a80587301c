#ifndef PENSTOCK_BROKER_MODEL_THROTTLE_H_
#define PENSTOCK_BROKER_MODEL_THROTTLE_H_

// What a throttle is, for commands, replies and the parts that keep and enforce them (throttles.h, meters.h).
// docs/guides/throttles.md says what it means.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "broker/model/breaker.h"
#include "broker/model/meter.h"
#include "broker/model/types.h"

namespace penstock::broker {

// What has a meter of its own. The numbers are stored and equal penstock.v1.ThrottlePer.
enum class ThrottlePer : uint8_t { kAll = 1, kQueue = 2, kType = 3, kGroup = 4, kKey = 5 };

// The highest rate, burst and concurrency limit of a throttle without and with a unit.
inline constexpr uint32_t kMaxPlainLimit = 1'000'000;
inline constexpr uint32_t kMaxUnitLimit = 2'000'000'000;

struct ThrottleRate {
  uint32_t tasks = 0;  // units in a period; 0: no rate
  Span period = 0;
  uint32_t burst = 0;  // the capacity of a token bucket; 0: at most `tasks` units start in any period

  friend bool operator==(const ThrottleRate&, const ThrottleRate&) = default;
};

struct ThrottleDefinition {
  std::vector<std::string> queues;  // empty: all
  std::vector<std::string> types;   // empty: all
  std::vector<std::string> groups;  // empty: all, and tasks without one
  std::vector<std::string> keys;    // FIFO keys, likewise
  ThrottlePer per = ThrottlePer::kAll;
  uint32_t max_running = 0;  // units that run at once; 0: as many as there are
  ThrottleRate rate;
  std::string note;
  std::optional<breaker::Settings> circuit_breaker = {};
  std::string unit = {};  // the named cost that it counts; empty: the plain cost
};

// Some parts of a definition; the rest stays, or is the default.
struct ThrottleChange {
  std::optional<std::vector<std::string>> queues;
  std::optional<std::vector<std::string>> types;
  std::optional<std::vector<std::string>> groups;
  std::optional<std::vector<std::string>> keys;
  std::optional<ThrottlePer> per;
  std::optional<uint32_t> max_running;
  std::optional<ThrottleRate> rate;  // without tasks: none any more
  std::optional<std::string> note;
  std::optional<breaker::Settings> circuit_breaker = {};
  bool no_circuit_breaker = false;
  std::optional<std::string> unit = {};
  // In place of circuit_breaker: computes the new settings from the stored ones, or from none.
  std::function<absl::StatusOr<breaker::Settings>(const std::optional<breaker::Settings>&)> merge_breaker = {};
  bool adds_breaker = false;  // merge_breaker also applies to a throttle without a circuit breaker
  // In place of `rate`: single fields of it.
  std::optional<uint32_t> rate_tasks = {};
  std::optional<Span> rate_period = {};
  std::optional<uint32_t> rate_burst = {};
};

// Whether a definition says something that can be kept. InvalidArgument names the field; `at`: what its path begins
// with in the request, "throttle." or nothing.
absl::Status Validate(const ThrottleDefinition& definition, std::string_view at);

// A rate without a burst has a bucket too, which carries debts that outlast its window.
inline Bucket MakeBucket(const ThrottleRate& rate) {
  if (rate.tasks == 0) return {};
  return {std::max<int64_t>(rate.period * 1'000 / rate.tasks, 1), rate.burst != 0 ? rate.burst : rate.tasks};
}

inline Bucket MakeBucket(const ThrottleDefinition& definition) {
  const Bucket plain = MakeBucket(definition.rate);
  if (definition.unit.empty() || plain.interval == 0) return plain;
  return {definition.rate.period * 1'000, plain.burst, definition.rate.tasks};
}

inline RateWindow MakeWindow(const ThrottleRate& rate) {
  return rate.tasks == 0 || rate.burst != 0 ? RateWindow() : RateWindow{rate.period, rate.tasks};
}

enum class MeterState : uint8_t { kOpen = 1, kFull = 2, kRate = 3, kCooled = 4 };

// One of a throttle's meters as operators see it.
struct MeterView {
  // What it is of: a queue or type; of a group or key a task that it counts tells the name, `scope_number` is its
  // NameHash.
  std::string scope;
  uint64_t scope_number = 0;
  TaskId sample;          // empty: none is known
  uint64_t running = 0;   // units
  int64_t available = 0;  // units that its rate admits now; negative: a debt
  MeterState state = MeterState::kOpen;
  Time opens = 0;        // when it opens by itself, if it is not open and time is all it needs
  uint64_t waiting = 0;  // queues, groups and keys that wait for it
  breaker::CircuitState circuit = breaker::CircuitState::kNone;
  uint32_t failures = 0;
  uint64_t throttled_tasks = 0;
};

struct ThrottleView {
  std::string name;
  ThrottleDefinition definition;
  Time create_time = 0;
  Time update_time = 0;
  uint64_t running = 0;         // units, of all its meters
  uint64_t waiting_meters = 0;  // meters that something waits for
  std::vector<MeterView> meters;
  bool more_meters = false;
  uint64_t open_circuits = 0;
  uint64_t throttled_tasks = 0;       // counted only together with `meters`
  bool more_throttled_tasks = false;  // the counts are lower bounds
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_THROTTLE_H_
