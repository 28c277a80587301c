#include "client/fake_throttles.h"

#include <algorithm>
#include <utility>

#include "client/breaker_proto.h"
#include "client/merge_mask.h"
#include "common/breaker_update.h"
#include "common/names.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock {
namespace {

void SetBreakerDefaults(std::optional<CircuitBreaker>& breaker) {
  if (!breaker) return;
  if (breaker->failure_percent == 0) breaker->failure_percent = 50;
  if (breaker->window == 0) breaker->window = 20;
  if (breaker->open_for == absl::ZeroDuration()) breaker->open_for = absl::Seconds(10);
}

absl::Status CheckBreaker(const CircuitBreaker& breaker, const std::string& at) {
  if (breaker.failure_percent < 1 || breaker.failure_percent > 100) {
    return InvalidField(at + "failure_percent", "must be 1 to 100");
  }
  if (breaker.window < 1 || breaker.window > 1'000) return InvalidField(at + "window", "must be 1 to 1000");
  if (breaker.open_for < absl::Milliseconds(1) || breaker.open_for > absl::Hours(24)) {
    return InvalidField(at + "open_for", "must be 1 ms to 24 h");
  }
  const absl::Duration longest = breaker.max_open_for.value_or(breaker.open_for);
  if (longest < breaker.open_for || longest > absl::Hours(24)) {
    return InvalidField(at + "max_open_for", "must be from open_for to 24 h");
  }
  return absl::OkStatus();
}

// `at`: what the paths of fields begin with in the broker's errors.
absl::Status Check(const NewThrottle& throttle, const std::string& at) {
  if (throttle.max_running == 0) return InvalidField(at + "max_running", "must be 1 to 1000000");
  if (!throttle.max_running && !throttle.rate && !throttle.circuit_breaker) {
    return InvalidField(at + "max_running", "must be at least 1 unless a rate or a circuit breaker is set");
  }
  if (!throttle.unit.empty()) {
    if (const std::string problem = ProblemOfName(throttle.unit, 64); !problem.empty())
      return InvalidField(at + "unit", problem);
    if (throttle.rate.has_value() == throttle.max_running.has_value())
      return InvalidField(at + "unit", "needs either a rate or max_running");
  }
  for (const std::vector<std::string>* names : {&throttle.groups, &throttle.keys}) {
    const auto wrong = std::find_if(names->begin(), names->end(),
                                    [](const std::string& name) { return name.empty() || name.size() > 256; });
    if (wrong == names->end()) continue;
    return InvalidField(
        fmt::format("{}{}[{}]", at, names == &throttle.groups ? "groups" : "keys", wrong - names->begin()),
        "must be 1 to 256 bytes");
  }
  if ((throttle.per == ThrottlePer::kKey || throttle.keys.size() == 1) && throttle.max_running) {
    return InvalidField(at + "max_running",
                        "has no effect per key, because tasks with the same FIFO key already run one at a time");
  }
  if (throttle.rate && (throttle.rate->period < absl::Milliseconds(1) || throttle.rate->period > absl::Hours(24))) {
    return InvalidField(at + "rate.period", "must be 1 ms to 24 h");
  }
  return throttle.circuit_breaker ? CheckBreaker(*throttle.circuit_breaker, at + "circuit_breaker.") : absl::OkStatus();
}

absl::Status NoThrottle(const std::string& name) { return absl::NotFoundError("throttle " + name + " not found"); }

}  // namespace

absl::StatusOr<ThrottleInfo> FakeThrottles::Create(NewThrottle throttle) {
  if (const std::string problem = ProblemOfName(throttle.name); !problem.empty()) {
    return InvalidField("throttle.name", problem);
  }
  if (throttle.rate && throttle.rate->tasks == 0) return InvalidField("throttle.rate.tasks", "must be at least 1");
  SetBreakerDefaults(throttle.circuit_breaker);
  RETURN_IF_ERROR(Check(throttle, "throttle."));
  if (throttle.per == ThrottlePer()) throttle.per = ThrottlePer::kAll;
  throttle.reset.clear();
  ThrottleInfo info;
  static_cast<NewThrottle&>(info) = std::move(throttle);
  MutexLock lock(mu_);
  const auto [made, added] = throttles_.try_emplace(info.name, info);
  if (!added) return absl::AlreadyExistsError("throttle " + info.name + " already exists");
  return made->second;
}

absl::StatusOr<ThrottleInfo> FakeThrottles::Update(const std::string& name, ThrottleChange change) {
  const google::protobuf::FieldMask mask = MergeMask({"circuit_breaker"}, change.reset);
  RETURN_IF_ERROR(breaker_update::CheckMask(mask));
  MutexLock lock(mu_);
  auto found = throttles_.find(name);
  if (found == throttles_.end()) return NoThrottle(name);
  ThrottleInfo changed = found->second;
  if (change.queues) changed.queues = *std::move(change.queues);
  if (change.types) changed.types = *std::move(change.types);
  if (change.groups) changed.groups = *std::move(change.groups);
  if (change.keys) changed.keys = *std::move(change.keys);
  if (change.per) changed.per = *change.per;
  if (change.max_running || change.no_max_running) changed.max_running = change.max_running;
  if (change.rate || change.no_rate) changed.rate = change.rate;
  if (changed.circuit_breaker && !change.no_circuit_breaker && !mask.paths().empty()) {
    const v1::CircuitBreaker given = ToBreakerProto(change.circuit_breaker.value_or(CircuitBreaker()));
    change.circuit_breaker =
        ToCircuitBreaker(breaker_update::Merge(given, mask, ToBreakerProto(*changed.circuit_breaker)));
  }
  if (change.circuit_breaker || change.no_circuit_breaker) changed.circuit_breaker = change.circuit_breaker;
  SetBreakerDefaults(changed.circuit_breaker);
  if (change.unit) changed.unit = *std::move(change.unit);
  if (change.note) changed.note = *std::move(change.note);
  RETURN_IF_ERROR(Check(changed, ""));
  found->second = changed;
  return changed;
}

absl::StatusOr<ThrottleInfo> FakeThrottles::Get(const std::string& name) {
  MutexLock lock(mu_);
  auto found = throttles_.find(name);
  if (found == throttles_.end()) return NoThrottle(name);
  return found->second;
}

absl::StatusOr<std::vector<ThrottleInfo>> FakeThrottles::List() {
  MutexLock lock(mu_);
  std::vector<ThrottleInfo> all;
  for (const auto& [name, throttle] : throttles_) all.push_back(throttle);
  return all;
}

absl::Status FakeThrottles::Delete(const std::string& name) {
  MutexLock lock(mu_);
  return throttles_.erase(name) > 0 ? absl::OkStatus() : NoThrottle(name);
}

}  // namespace penstock
