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
  struct Range {
    int64_t begin = 0;
    int64_t end = 0;  // excludes open transactions
  };

  absl::Status Open(const TopicOptions& options);

  // The names of the topic and its cluster.
  const std::string& identity() const { return identity_; }
  absl::StatusOr<int32_t> CountPartitions();
  absl::StatusOr<Range> RangeOf(int32_t partition);
  // False if the partition's log is not the one that `position` was taken from. True if that cannot be determined,
  // because retention or compaction has removed the record.
  absl::StatusOr<bool> Matches(int32_t partition, const Position& position);

 private:
  absl::Status Check(rd_kafka_resp_err_t code);

  std::string name_;
  std::string identity_;
  Handle handle_;
  Owned<rd_kafka_topic_t> topic_;
};

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_TOPIC_H_
