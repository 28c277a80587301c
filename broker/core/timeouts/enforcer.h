#ifndef PENSTOCK_BROKER_CORE_TIMEOUTS_ENFORCER_H_
#define PENSTOCK_BROKER_CORE_TIMEOUTS_ENFORCER_H_

#include <cstddef>
#include <cstdint>

#include "absl/container/flat_hash_map.h"
#include "broker/core/dispatch/sessions.h"

namespace penstock::broker::timeouts {

// Takes back the tasks that streaming workers hold beyond their timeouts. See README.md.
class Enforcer {
 public:
  Enforcer(CoreContext& context, Lifecycle& lifecycle, Sessions& sessions)
      : context_(context), lifecycle_(lifecycle), sessions_(sessions) {}

  // Continues the sweep if one is due, with bounded work.
  void Tick() {
    if (next_sweep_ <= context_.now.wall) Sweep();
  }
  Time next_due() const { return has_leases() ? next_sweep_ : kNever; }

 private:
  struct Clock {
    Time start = 0;  // since when the lease has had a slot
    Span timeout = 0;
    uint32_t lease_seconds = 0;  // Lease::run_timeout_seconds, which a step changes
    uint32_t overdue_sweeps = 0;
  };
  using Clocks = absl::flat_hash_map<FencingToken, Clock>;

  bool has_leases() const { return context_.state.lease_count() > context_.state.pull_leases().size(); }
  void Sweep();
  void Check(Session* session, const LeaseList& leases);
  Clock ClockOf(const Lease& lease);
  // What remains of the timeout of a lease from before a restart, at most.
  Span ReadTimeout(const Lease& lease);

  CoreContext& context_;
  Lifecycle& lifecycle_;
  Sessions& sessions_;
  Time next_sweep_ = 0;
  SessionNumber cursor_;  // the sweep has visited the sessions up to this one
  // Each sweep carries over the clocks of the leases that it finds, and so forgets those that have ended.
  Clocks previous_;
  Clocks current_;
};

}  // namespace penstock::broker::timeouts

#endif  // PENSTOCK_BROKER_CORE_TIMEOUTS_ENFORCER_H_
