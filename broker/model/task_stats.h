#ifndef PENSTOCK_BROKER_MODEL_TASK_STATS_H_
#define PENSTOCK_BROKER_MODEL_TASK_STATS_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "broker/model/duration_histogram.h"
#include "broker/model/queue_times.h"
#include "broker/model/types.h"

namespace penstock::broker::stats {

// What happened to a set of tasks; see penstock.v1.TaskStats.
struct Tally {
  uint64_t completed = 0;
  uint64_t failed = 0;
  uint64_t dead = 0;
  uint64_t cancelled = 0;
  DurationHistogram wait;
  DurationHistogram run;
  // For Prometheus, whose bounds fall inside the buckets above. Set in samples only: neither merged nor stored.
  TimeBuckets wait_buckets = {};
  TimeBuckets run_buckets = {};

  uint64_t outcomes() const { return completed + failed + dead + cancelled; }
  bool empty() const { return outcomes() == 0 && wait.empty() && run.empty(); }
  void Merge(const Tally& other) {
    completed += other.completed;
    failed += other.failed;
    dead += other.dead;
    cancelled += other.cancelled;
    wait.Merge(other.wait);
    run.Merge(other.run);
  }
};

// What the core has counted since the previous sample. A name may occur more than once.
struct Sample {
  struct Type {
    std::string queue;
    std::string name;  // empty: types beyond the collector's limit
    Tally tally;
  };

  Time time = 0;  // partition time, also outside the core
  std::vector<Type> types;
  std::vector<std::pair<std::string, uint64_t>> enqueued;  // by queue

  bool empty() const { return types.empty() && enqueued.empty(); }
};

// The collector's state for one queue.
struct QueueCursor {
  uint64_t enqueued_reported = 0;
  // Caches the last lookup.
  TypeId type = {};
  Tally* tally = nullptr;
  // Whether the queue is in the collector's lists of the same names.
  bool active = false;
  bool unsampled = false;
};

}  // namespace penstock::broker::stats

#endif  // PENSTOCK_BROKER_MODEL_TASK_STATS_H_
