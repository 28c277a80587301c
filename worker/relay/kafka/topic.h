#ifndef PENSTOCK_WORKER_RELAY_KAFKA_TOPIC_H_
#define PENSTOCK_WORKER_RELAY_KAFKA_TOPIC_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "worker/relay/kafka/handle.h"
#include "worker/relay/kafka/positions.h"

namespace penstock::relay::kafka {

// Inspects a topic over separate connections, so that its requests neither move the consumer nor wait for its fetches.
// Each function handles its partitions concurrently.
class Topic {
 public:
  absl::Status Open(const TopicOptions& options);

  // The names of the topic and its cluster.
  const std::string& identity() const { return identity_; }
  absl::StatusOr<int32_t> CountPartitions();
  // See Handle::ResolveOffsets.
  absl::StatusOr<Offsets> Resolve(Offsets queries);
  absl::StatusOr<Offsets> Begins(const Positions& partitions) {
    return Resolve(FillOffsets(partitions, RD_KAFKA_OFFSET_BEGINNING));
  }
  // Excludes open transactions.
  absl::StatusOr<Offsets> Ends(const Positions& partitions) {
    return Resolve(FillOffsets(partitions, RD_KAFKA_OFFSET_END));
  }
  // Returns the positions that were not taken from their partition's current log. That cannot be determined if
  // retention or compaction has removed the record.
  absl::StatusOr<Positions> FindMismatches(const Positions& positions);
  // Returns positions at these offsets that FindMismatches can check. No offset may be after its partition's end.
  absl::StatusOr<Positions> PositionsAt(const Offsets& offsets);

 private:
  // Returns the position after the first record from each offset on. Omits partitions without such a record.
  absl::StatusOr<Positions> ReadFirst(const Offsets& offsets);
  absl::Status ReceiveFirst(rd_kafka_queue_t* queue, Offsets* fetching, Positions* found);
  absl::Status Check(rd_kafka_resp_err_t code);

  std::string name_;
  std::string identity_;
  Handle handle_;
  Owned<rd_kafka_topic_t> topic_;
};

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_TOPIC_H_
