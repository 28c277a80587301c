#ifndef PENSTOCK_BROKER_MODEL_DEMAND_H_
#define PENSTOCK_BROKER_MODEL_DEMAND_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "broker/model/meter.h"
#include "broker/model/types.h"

namespace penstock::broker::demand {

// Describes the workers that an autoscaler would start.
struct WorkerPool {
  using Names = std::set<std::string, std::less<>>;

  Names queues;
  Names types;   // empty: all types
  Names labels;  // "key=value"
};

// A count of the tasks that a pool can run. The core extends it step by step until it is complete.
struct Count {
  uint64_t running = 0;
  uint64_t startable = 0;
  bool complete = false;
  bool awaits_slot = false;  // a task is held back only by concurrency limits

  // Where the next step continues.
  std::string queue;
  LaneId lane;
  // The startable tasks counted against each throttle so far.
  std::map<MeterKey, uint64_t> admitted;
};

}  // namespace penstock::broker::demand

#endif  // PENSTOCK_BROKER_MODEL_DEMAND_H_
