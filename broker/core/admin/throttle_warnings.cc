#include "broker/core/admin/throttle_warnings.h"

#include "broker/core/costs/messages.h"
#include "broker/core/warnings/warnings.h"

namespace penstock::broker {

std::vector<WarningOfQueue> ListThrottleWarnings(CoreContext& context, const std::string& throttle) {
  constexpr size_t kMaxListed = 16;
  std::vector<WarningOfQueue> found;
  for (const auto& [name, queue] : context.state.queues()) {
    if (queue->warnings == nullptr) continue;
    for (const Warning& warning : queue->warnings->raised) {
      if (warning.code != costs::kUnusedCapacity) continue;
      if (found.size() < kMaxListed && warning.subject == throttle && warning.IsCurrentAt(context.WallNow())) {
        found.push_back({name, warning});
      }
    }
    if (found.size() == kMaxListed) break;
  }
  return found;
}

void ClearThrottleWarnings(CoreContext& context, const std::string& throttle) {
  for (const auto& [name, queue] : context.state.queues()) {
    warnings::Clear(context, *queue, costs::kUnusedCapacity, throttle);
  }
}

}  // namespace penstock::broker
