#ifndef PENSTOCK_BROKER_CORE_ADMIN_SHARED_COOLINGS_H_
#define PENSTOCK_BROKER_CORE_ADMIN_SHARED_COOLINGS_H_

#include <optional>

#include "broker/core/dispatch/meters.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/enqueuer.h"

namespace penstock::broker {

// The core's end of coolings that hold in all partitions: it tells of this partition's, and takes those of the others.
// What it has taken it tells only once, to a new follower, so nothing goes round in circles.
// broker/routing/cooling_spreader.h carries them.
class SharedCoolings {
 public:
  SharedCoolings(CoreContext& context, Enqueuer& enqueuer, Meters& meters)
      : context_(context), enqueuer_(enqueuer), meters_(meters) {}

  void Apply(const FollowCoolingsCommand& command);
  void Apply(const CoolCommand& command);

 private:
  // nullopt: the meter is none of a type, group or key.
  std::optional<Cooling> CoolingOf(const MeterKey& key, Time until) const;
  // nullopt: no task of this partition can have it.
  std::optional<MeterKey> MeterOf(const Cooling& cooling);
  void Tell(Ticket follower, const MeterKey& key, Time until);

  CoreContext& context_;
  Enqueuer& enqueuer_;
  Meters& meters_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ADMIN_SHARED_COOLINGS_H_
