#ifndef PENSTOCK_BROKER_CORE_EVENTS_EMITTER_H_
#define PENSTOCK_BROKER_CORE_EVENTS_EMITTER_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "broker/core/events/cloud_event.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker {
class Enqueuer;
}  // namespace penstock::broker

namespace penstock::broker::events {

// Enqueues an event task in the commit that ends a task, so a crash keeps both or neither.
//
// Tasks also end in the middle of an admission or a dispatch, when lanes must not change. Events are therefore
// buffered, and the core flushes them before it seals the batch.
class Emitter {
 public:
  explicit Emitter(CoreContext& context) : context_(context) {}

  // Buffers an event if the queue's settings select it. `record` may be null only for a completed task.
  void Add(const QueueState& queue, const TaskEnd& end, const records::TaskRecord* record);

  bool has_pending() const { return !pending_.empty(); }
  void Flush(Enqueuer& enqueuer);

 private:
  struct Pending {
    std::string queue;
    std::string_view type;  // static
    std::string group;
    std::string spec;
    // The task that has ended.
    TaskId subject;
    QueueId subject_queue;
    TaskId subject_parent;
    // The event of a suspended route expires in the subject's queue, where it stays as a dead task.
    bool suspended = false;
  };

  CoreContext& context_;
  std::vector<Pending> pending_;
  uint64_t emitted_ = 0;  // in this epoch
};

}  // namespace penstock::broker::events

#endif  // PENSTOCK_BROKER_CORE_EVENTS_EMITTER_H_
