#ifndef PENSTOCK_WORKER_RELAY_KAFKA_CONSUMER_H_
#define PENSTOCK_WORKER_RELAY_KAFKA_CONSUMER_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "worker/relay/kafka/group.h"
#include "worker/relay/kafka/handle.h"
#include "worker/relay/kafka/positions.h"
#include "worker/relay/messages/message.h"

namespace penstock::relay::kafka {

struct RecordInfo {
  int32_t partition = 0;
  Position position = {};  // after this record
  int64_t timestamp_ms = -1;
};

struct Batch {
  std::vector<messages::Message> records;
  std::vector<RecordInfo> infos;  // one per record
  // The offsets at which partitions were exhausted. They include trailing transaction markers and aborted records.
  Offsets ends;
  // The assignment has changed, or an offset is out of range. Call Consumer::Seek after this batch.
  bool needs_seek = false;
  bool full = false;  // more records are probably waiting
};

// A member of a consumer group. The group only assigns partitions: nothing is fetched until Seek supplies the offsets.
class Consumer {
 public:
  explicit Consumer(const SourceOptions& options) : options_(options) {}
  ~Consumer();

  absl::Status Open(const std::string& group);
  absl::Status Join();
  // Waits briefly for the first record. After an error, the consumer must be replaced.
  // Only CommitOffsets, ReadCommits and HighWatermark may be called while it runs.
  absl::StatusOr<Batch> Poll();
  const std::vector<int32_t>& assignment() const { return assignment_; }
  absl::Status Seek(const Positions& positions);
  // Asynchronous; librdkafka logs a failure.
  absl::Status CommitOffsets(const Positions& positions, const Claim& claim);
  // The group's offsets in the first `count` partitions. Works without Join.
  absl::StatusOr<Commits> ReadCommits(int32_t count);
  // Whether the group has a member that may be reading the topic. Works without Join.
  absl::StatusOr<bool> HasReaders();
  // The end of a partition at its last fetch, including open transactions. Negative if unknown.
  int64_t HighWatermark(int32_t partition) const;
  absl::Duration session_timeout() const { return session_timeout_; }

 private:
  void Rebalance(rd_kafka_t* client, rd_kafka_resp_err_t event, const rd_kafka_topic_partition_list_t& partitions);
  Owned<rd_kafka_topic_partition_list_t> ToList(const Positions& positions) const;
  messages::Message ToMessage(const rd_kafka_message_t& record) const;
  absl::Status CheckGroupAccess(rd_kafka_resp_err_t code);
  absl::Status Check(rd_kafka_resp_err_t code) const;

  const SourceOptions& options_;
  std::string group_;
  absl::Duration session_timeout_;
  bool subscribed_ = false;
  std::vector<int32_t> assignment_;
  bool rebalanced_ = false;
  rd_kafka_resp_err_t rebalance_error_ = RD_KAFKA_RESP_ERR_NO_ERROR;
  int32_t backlogged_partition_ = -1;  // ended the previous batch, if that was full
  Handle handle_;
};

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_CONSUMER_H_
