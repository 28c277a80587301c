#ifndef PENSTOCK_BROKER_CORE_DISPATCH_COOLDOWNS_H_
#define PENSTOCK_BROKER_CORE_DISPATCH_COOLDOWNS_H_

#include <optional>
#include <vector>

#include "broker/core/dispatch/meters.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker {

// Starts the cooldowns that handlers request, and lists them by name. Without an access file, the cooldown of a type,
// group or key applies to all queues; with one, only to the task's queue. Meters enforce cooldowns but know groups and
// keys only by hash, so each queue's record keeps a bounded number of names.
class Cooldowns {
 public:
  Cooldowns(CoreContext& context, Lifecycle& lifecycle, Meters& meters)
      : context_(context), lifecycle_(lifecycle), meters_(meters) {}

  // Reports a new or substantially extended cooldown in `message`.
  void Start(const Lease& lease, CoolScope scope, Time until, SessionMessage* message);
  // Adds the cooldowns that the queue's handlers started, and those of its waiting types.
  void Describe(const QueueState& queue, const std::vector<TypeId>& waiting_types, QueueView* view) const;
  // Adds the groups and keys of the queue that handlers of other queues cooled. Visits all queues.
  void DescribeShared(const QueueState& queue, QueueView* view) const;
  // Removes the names of ended cooldowns from the records of all queues.
  void ForgetEnded() const;

 private:
  std::optional<QueuePart> PartOf(const Lease& lease, CoolScope scope);
  void Remember(QueueState* queue, const QueuePart& part);
  // 0: the part has no cooldown.
  Time EndOf(const QueueState& queue, const QueuePart& part) const;
  void Show(const QueueState& queue, const QueuePart& part, QueueView* view) const;

  CoreContext& context_;
  Lifecycle& lifecycle_;
  Meters& meters_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_DISPATCH_COOLDOWNS_H_
