#ifndef PENSTOCK_BROKER_CORE_ANSWERS_COMPETITORS_H_
#define PENSTOCK_BROKER_CORE_ANSWERS_COMPETITORS_H_

#include <array>
#include <map>

#include "absl/container/btree_map.h"
#include "broker/core/dispatch/ready_index.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker {

// The ready tasks of other priorities and queues that share a task's workers, and how many of them go before it.
class Competitors {
 public:
  // `since` is when the task became available.
  Competitors(CoreContext& context, QueueId queue, int urgency, TypeId type, Time since);

  // `share` is what one of the task's workers may take of the lane. It may be null for a lane of the task's queue.
  // REQUIRES: the lane is ready, and has another queue or priority than the task.
  void Add(const Lane& lane, const Share* share);

  struct Ahead {
    double own_queue = 0;
    double other_queues = 0;
    absl::btree_map<TypeId, double> types;  // of both
  };
  // `peers` is the number of tasks ahead that have the task's own queue and priority.
  Ahead CountAhead(double peers) const;
  uint64_t tasks_in_other_queues() const { return tasks_in_other_queues_; }

 private:
  struct Backlog {
    double tasks = 0;
    double in_own_queue = 0;
    double time = 0;
    absl::btree_map<TypeId, double> types;

    // Adds up to `count` of its tasks to `ahead`, and returns their run time.
    double Take(double count, Ahead* ahead) const;
    double mean() const { return time / tasks; }
  };
  struct OtherQueue {
    Backlog backlog;
    Span lead = 0;       // how much more time it has used than the task's queue
    bool older = false;  // it wins a tie
  };
  // Zero if no task of the type has ended.
  double MeasuredRun(TypeId type) const;
  // `time` is the run time of the tasks ahead that have the task's priority.
  void CountOtherPriorities(double time, Ahead* ahead) const;

  CoreContext& context_;
  const QueueId queue_;
  const int urgency_;
  const Time since_;
  const double measured_run_;
  const double run_;
  std::array<Backlog, kUrgencies> levels_;  // of the other priorities
  std::map<QueueId, OtherQueue> queues_;
  uint64_t tasks_in_other_queues_ = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ANSWERS_COMPETITORS_H_
