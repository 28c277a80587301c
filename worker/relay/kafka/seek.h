#ifndef PENSTOCK_WORKER_RELAY_KAFKA_SEEK_H_
#define PENSTOCK_WORKER_RELAY_KAFKA_SEEK_H_

#include "absl/status/statusor.h"
#include "client/cursors.h"
#include "worker/relay/kafka/config.h"
#include "worker/relay/kafka/topic.h"

namespace penstock::relay::kafka {

// Returns the positions of all partitions after a seek. `current` is empty for a new source.
// Unavailable: try again. Any other error is the reason to reject the seek.
absl::StatusOr<Positions> ResolveSeek(const SeekTarget& target, const Positions& current, const SourceOptions& options,
                                      Topic& topic);

// Where a new source starts according to its options.
SeekTarget StartOf(const SourceOptions& options);

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_SEEK_H_
