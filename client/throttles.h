#ifndef PENSTOCK_CLIENT_THROTTLES_H_
#define PENSTOCK_CLIENT_THROTTLES_H_

// Throttles: how many tasks run at once, and how many start in a time. docs/guides/throttles.md says what they do;
// fields, defaults and limits: proto/penstock/v1/throttle_service.proto.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace penstock {

// What a throttle counts apart.
enum class ThrottlePer { kAll = 1, kQueue = 2, kType = 3, kGroup = 4, kKey = 5 };

// At most `tasks` units start in any `period`. With a `burst`, the rate refills a token bucket of that size instead.
struct ThrottleRate {
  uint32_t tasks = 0;
  absl::Duration period = {};  // from 1 ms to 24 h
  uint32_t burst = 0;
};

// Stops dispatch while too many attempts fail. See docs/guides/throttles.md. Zero fields are not set.
struct CircuitBreaker {
  uint32_t failure_percent = 0;                     // default: 50
  uint32_t window = 0;                              // in attempts; default: 20
  absl::Duration open_for = {};                     // default: 10 s
  std::optional<absl::Duration> max_open_for = {};  // default: 5 min, or open_for if that is longer
  std::vector<std::string> error_types = {};        // empty: all failures count
};

// Needs max_running, a rate or a circuit breaker.
struct NewThrottle {
  std::string name = {};
  std::vector<std::string> queues = {};  // whose tasks it counts; empty: all
  std::vector<std::string> types = {};
  ThrottlePer per = {};                      // default: kAll
  std::optional<uint32_t> max_running = {};  // units at once, at least 1; without: as many as there are
  std::optional<ThrottleRate> rate = {};
  std::string note = {};  // for people
  // One customer's tasks alone, say; empty: all, and those without a group or a FIFO key.
  std::vector<std::string> groups = {};
  std::vector<std::string> keys = {};
  std::optional<CircuitBreaker> circuit_breaker = {};
  std::string unit = {};  // counts this entry of EnqueueOptions::named_costs; empty: `cost`
  // Omitted settings, such as "max_running" or "circuit_breaker.window", that Upsert returns to their defaults.
  std::vector<std::string> reset = {};
};

// What is not set stays as it is.
struct ThrottleChange {
  std::optional<std::vector<std::string>> queues = {};
  std::optional<std::vector<std::string>> types = {};
  std::optional<ThrottlePer> per = {};
  std::optional<uint32_t> max_running = {};
  bool no_max_running = false;  // as many as there are from now on
  std::optional<ThrottleRate> rate = {};
  bool no_rate = false;  // as fast as they can from now on
  std::optional<std::string> note = {};
  std::optional<std::vector<std::string>> groups = {};
  std::optional<std::vector<std::string>> keys = {};
  std::optional<CircuitBreaker> circuit_breaker = {};  // changes the fields that are set
  bool no_circuit_breaker = false;
  std::optional<std::string> unit = {};  // empty: counts `cost`
  // Omitted fields that return to their defaults, such as "circuit_breaker.window". "circuit_breaker" names all.
  std::vector<std::string> reset = {};
};

enum class MeterState { kOpen = 1, kFull = 2, kRate = 3, kCooled = 4 };
enum class CircuitState { kNone = 0, kClosed = 1, kOpen = 2, kHalfOpen = 3 };

struct ThrottleMeter {
  std::string scope = {};  // the queue, type, group or key
  uint64_t running = 0;    // units
  int64_t available = 0;   // units that its bucket holds; below 0: a debt
  MeterState state = MeterState::kOpen;
  std::optional<absl::Time> open_time = {};  // when it opens by itself
  uint64_t waiting = 0;                      // lanes that wait for it
  CircuitState circuit = CircuitState::kNone;
  uint32_t failures = 0;  // in the window of a closed circuit
  uint64_t throttled_tasks = 0;
};

struct ThrottleInfo : NewThrottle {
  uint64_t running = 0;                    // units, of all meters
  uint64_t waiting_meters = 0;             // meters that something waits for
  std::vector<ThrottleMeter> meters = {};  // at most 100; not in lists
  bool more_meters = false;
  uint64_t open_circuits = 0;         // including half-open ones
  uint64_t throttled_tasks = 0;       // available tasks that it holds back; not in lists
  bool more_throttled_tasks = false;  // those counts are lower bounds
};

// Makes and changes throttles. Belongs to a Client (client/client.h), whose rules hold: any thread; calls block until
// their time is up and are repeated while the broker is away; InvalidArgument names the field.
//
//   absl::StatusOr<penstock::ThrottleInfo> made = client->Throttles().Create(
//       {.name = "mail-api", .types = {"mail.send"}, .max_running = 10, .rate = penstock::ThrottleRate{100,
//       absl::Seconds(1)}});
class ThrottleClient {
 public:
  virtual ~ThrottleClient() = default;

  // AlreadyExists: one of that name exists, perhaps of this very call, when its answer got lost. ResourceExhausted:
  // limits.throttles.
  virtual absl::StatusOr<ThrottleInfo> Create(NewThrottle throttle) = 0;
  // At once, for what waits already. NotFound.
  virtual absl::StatusOr<ThrottleInfo> Update(const std::string& name, ThrottleChange change) = 0;
  // Creates the throttle, or changes the given settings. Idempotent, also when many processes call it at once.
  // An unchanged rate keeps the level of its bucket.
  absl::StatusOr<ThrottleInfo> Upsert(const NewThrottle& throttle);
  // NotFound.
  virtual absl::StatusOr<ThrottleInfo> Get(const std::string& name) = 0;
  // All of them, in the order of their names.
  virtual absl::StatusOr<std::vector<ThrottleInfo>> List() = 0;
  // What it held back may run. NotFound; also when the first call was heard and its answer got lost.
  virtual absl::Status Delete(const std::string& name) = 0;
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_THROTTLES_H_
