#ifndef PENSTOCK_BROKER_CORE_TIMEOUTS_RESTART_H_
#define PENSTOCK_BROKER_CORE_TIMEOUTS_RESTART_H_

#include <algorithm>
#include <cstdint>

#include "broker/core/state/core_context.h"

namespace penstock::broker::timeouts {

// Lets a streaming or pull lease run for `timeout` from now.
inline void Restart(CoreContext& context, Lease* lease, Span timeout) {
  const Time end = context.now.wall + timeout;
  const Span total = std::max(end - lease->start_time, timeout);
  lease->run_timeout_seconds = static_cast<uint32_t>((total + kSecond - 1) / kSecond);
  const pull::LeaseTerms* terms = lease->pulled ? context.state.pull_leases().Find(lease->task) : nullptr;
  if (terms == nullptr || terms->limit >= end) return;
  pull::LeaseTerms extended = *terms;
  extended.limit = end;
  context.state.SetPullTerms(lease, extended);
}

}  // namespace penstock::broker::timeouts

#endif  // PENSTOCK_BROKER_CORE_TIMEOUTS_RESTART_H_
