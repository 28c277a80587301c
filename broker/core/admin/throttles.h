#ifndef PENSTOCK_BROKER_CORE_ADMIN_THROTTLES_H_
#define PENSTOCK_BROKER_CORE_ADMIN_THROTTLES_H_

#include <string>
#include <string_view>

#include "absl/container/btree_map.h"
#include "absl/status/status.h"
#include "broker/core/dispatch/meters.h"
#include "broker/core/dispatch/throttle_rules.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tenancy/shared_limit.h"
#include "broker/model/throttle.h"

namespace penstock::broker {

// Throttles as operators make, change and see them. Stored in records of their own. What they count and hold back is
// the work of meters.h.
class Throttles {
 public:
  Throttles(CoreContext& context, Lifecycle& lifecycle)
      : context_(context), rules_(context.state), meters_(context, lifecycle, rules_) {}

  // After a recovery of everything else.
  absl::Status Restore(const StoreReader& store);

  void Apply(const ThrottleCommand& command);
  void Answer(const ListThrottlesCommand& command);

  Meters& meters() { return meters_; }

 private:
  struct Throttle {
    ThrottleId id;
    ThrottleView view;  // without what its meters tell
    std::string newer_record;
  };

  absl::Status Change(const ThrottleCommand& command, ThrottleReply* reply);
  // All or nothing. `throttle` may be a new one; `at`: see Validate.
  absl::Status Update(const ThrottleChange& change, std::string_view at, Throttle* throttle);
  // Returns how many circuits were open or half-open.
  absl::StatusOr<uint64_t> Reset(const Throttle& throttle, const std::string& scope);
  ThrottleId NewId();
  // With a task for each group or key, so that the edge can tell its name.
  ThrottleView Describe(const Throttle& throttle, size_t max_meters);
  void FindSamples(const Throttle& throttle, ThrottleView* view);

  CoreContext& context_;
  ThrottleRules rules_;
  Meters meters_;
  absl::btree_map<std::string, Throttle, std::less<>> throttles_;
  tenancy::SharedLimit count_limit_{context_, context_.options.max_throttles};
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ADMIN_THROTTLES_H_
