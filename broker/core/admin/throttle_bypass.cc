#include "broker/core/admin/throttle_bypass.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "broker/core/costs/messages.h"
#include "broker/core/warnings/warnings.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr std::string_view kBypassedThrottle = "bypassed-throttle";
// Their subject is the throttle.
constexpr std::array kThrottleWarnings = {kBypassedThrottle, costs::kMissingCost, costs::kOversizedCost,
                                          costs::kUnusedCapacity};

}  // namespace

void CheckThrottleBypass(CoreContext& context, const ThrottleRule& rule, const TaskPlace& place) {
  if (!rule.Covers(place)) return;
  const std::string_view type = context.state.TypeName(place.type);
  if (type.starts_with("penstock.")) return;  // users cannot give events a group or key
  warnings::Raise(context, *context.state.FindQueue(place.queue), kBypassedThrottle, rule.name, [&] {
    return fmt::format(
        "a task of type {0} bypassed throttle {1}, because it has no {2}; give such tasks a {2}, or "
        "restrict the throttle to other queues or types",
        type, rule.name, rule.per == ThrottlePer::kGroup ? "group" : "key");
  });
}

std::vector<WarningOfQueue> ListThrottleBypasses(CoreContext& context, const std::string& throttle) {
  constexpr size_t kMaxListed = 16;
  std::vector<WarningOfQueue> found;
  for (const auto& [name, queue] : context.state.queues()) {
    if (queue->warnings == nullptr) continue;
    for (const Warning& warning : queue->warnings->raised) {
      if (std::count(kThrottleWarnings.begin(), kThrottleWarnings.end(), warning.code) == 0) continue;
      if (found.size() < kMaxListed && warning.subject == throttle && warning.IsCurrentAt(context.WallNow())) {
        found.push_back({name, warning});
      }
    }
    if (found.size() == kMaxListed) break;
  }
  return found;
}

void ClearThrottleBypasses(CoreContext& context, const std::string& throttle) {
  for (const auto& [name, queue] : context.state.queues()) {
    for (const std::string_view code : kThrottleWarnings) warnings::Clear(context, *queue, code, throttle);
  }
}

}  // namespace penstock::broker
