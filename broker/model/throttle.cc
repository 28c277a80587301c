#include "broker/model/throttle.h"

#include <utility>

#include "common/status_details.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr Span kFillMax = 365 * 24 * kHour;

}  // namespace

absl::Status Validate(const ThrottleDefinition& definition, std::string_view at) {
  const auto invalid = [at](std::string_view field, std::string_view problem) {
    return InvalidField(fmt::format("{}{}", at, field), problem);
  };
  const ThrottleRate& rate = definition.rate;
  if ((rate.tasks == 0) != (rate.period == 0)) {
    return invalid(rate.tasks == 0 ? "rate.tasks" : "rate.period",
                   "is required, because the throttle has no rate limit");
  }
  if (rate.tasks == 0 && rate.burst != 0) return invalid("rate.burst", "requires a rate limit");
  if (definition.max_running == 0 && definition.rate.tasks == 0 && !definition.circuit_breaker) {
    return invalid("max_running", "must be at least 1 unless a rate or a circuit breaker is set");
  }
  if ((definition.per == ThrottlePer::kKey || definition.keys.size() == 1) && definition.max_running != 0) {
    return invalid("max_running",
                   "has no effect per key, because tasks with the same FIFO key already run one at a time; set a rate, "
                   "or limit per group");
  }
  if (definition.unit.empty()) {
    for (const auto& [field, limit] :
         {std::pair{"max_running", definition.max_running}, std::pair{"rate.tasks", definition.rate.tasks},
          std::pair{"rate.burst", definition.rate.burst}}) {
      if (limit > kMaxPlainLimit) {
        return invalid(field, fmt::format("must be 1 to {}, got {}; higher limits need a unit", kMaxPlainLimit, limit));
      }
    }
  } else if ((definition.max_running == 0) == (definition.rate.tasks == 0)) {
    // A max_running that is meant in tasks would reject every task.
    return invalid("unit",
                   "needs either a rate or max_running, but not both; to limit the number of running tasks too, create "
                   "a second throttle without a unit");
  }
  const Bucket bucket = MakeBucket(definition.rate);
  if (bucket.interval > 0 && bucket.interval / 1'000 > kFillMax / bucket.burst) {
    return invalid("rate.burst",
                   fmt::format("would take more than 365 days to fill: {} units, one every {}", bucket.burst,
                               penstock::FormatDuration(ToDuration(bucket.interval / 1'000))));
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker
