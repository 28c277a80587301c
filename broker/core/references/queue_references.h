#ifndef PENSTOCK_BROKER_CORE_REFERENCES_QUEUE_REFERENCES_H_
#define PENSTOCK_BROKER_CORE_REFERENCES_QUEUE_REFERENCES_H_

// Finds everything in a partition's store that names a queue. A new record with a queue's name must be added here, so
// that a change of cluster.partitions cannot separate it from that queue.

#include <cstdint>
#include <stop_token>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "broker/storage/store.h"

namespace penstock::broker::references {

enum class Kind : uint8_t {
  kQueue,
  kEventQueue,
  kDeadLetterQueue,
  kCursor,
  kSource,
  kSchedule,
  kThrottle,
  kBulkJob,
  kStep,
  kDeadLetterSource,
};

struct Reference {
  Kind kind = Kind::kQueue;
  std::string_view queue;   // empty for a throttle that applies to all queues
  std::string description;  // precedes the queue's name in a message: "schedule daily of queue"
};

// The first error ends the scan, which returns it.
using Visitor = absl::FunctionRef<absl::Status(const Reference&)>;

// The queues, and their event and dead-letter queues.
absl::Status VisitQueues(const StoreReader& store, uint8_t partition, Visitor visit);

// Cursors, sources, schedules, throttles and running bulk jobs.
absl::Status VisitResources(const StoreReader& store, uint8_t partition, Visitor visit);

// The steps of unfinished and dead workflows, and the sources of dead letters. May read the entire backlog, so `store`
// must be a snapshot.
absl::Status VisitTasks(const StoreReader& store, uint8_t partition, const std::stop_token& stop, Visitor visit);

}  // namespace penstock::broker::references

#endif  // PENSTOCK_BROKER_CORE_REFERENCES_QUEUE_REFERENCES_H_
