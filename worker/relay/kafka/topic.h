#ifndef PENSTOCK_WORKER_RELAY_KAFKA_TOPIC_H_
#define PENSTOCK_WORKER_RELAY_KAFKA_TOPIC_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "worker/relay/kafka/handle.h"
#include "worker/relay/kafka/positions.h"

namespace penstock::relay::kafka {

// Inspects a topic over separate connections, so that its requests neither move the consumer nor wait for its fetches.
class Topic {
 public:
  absl::Status Open(const TopicOptions& options);

  // The names of the topic and its cluster.
  const std::string& identity() const { return identity_; }
  absl::StatusOr<int32_t> CountPartitions();
  absl::StatusOr<int64_t> BeginOf(int32_t partition) { return Resolve(partition, RD_KAFKA_OFFSET_BEGINNING); }
  // Excludes open transactions.
  absl::StatusOr<int64_t> EndOf(int32_t partition) { return Resolve(partition, RD_KAFKA_OFFSET_END); }
  // False if the partition's log is not the one that `position` was taken from. True if that cannot be determined,
  // because retention or compaction has removed the record.
  absl::StatusOr<bool> Matches(int32_t partition, const Position& position);

 private:
  absl::StatusOr<int64_t> Resolve(int32_t partition, int64_t offset);
  absl::Status Check(rd_kafka_resp_err_t code);

  std::string name_;
  std::string identity_;
  Handle handle_;
  Owned<rd_kafka_topic_t> topic_;
};

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_TOPIC_H_
