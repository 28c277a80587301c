#ifndef PENSTOCK_WORKER_RELAY_KAFKA_SOURCE_H_
#define PENSTOCK_WORKER_RELAY_KAFKA_SOURCE_H_

#include "worker/relay/kafka/config.h"

namespace penstock::relay::kafka {

// Reads a topic exactly once. All relays share one cursor with the positions of all partitions. A relay commits a batch
// only while the positions of its own partitions are those that it fetched from, so a stale group member does no harm.
SourceFunction MakeSource(const SourceOptions& options);

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_SOURCE_H_
