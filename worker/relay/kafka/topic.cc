#include "worker/relay/kafka/topic.h"

#include <set>
#include <utility>

#include "common/clock.h"
#include "common/status.h"

namespace penstock::relay::kafka {
namespace {

// Each of them can hold a decompressed record batch in memory.
constexpr size_t kConcurrentReadsMax = 32;
constexpr absl::Duration kReadTimeout = absl::Seconds(10);

}  // namespace

absl::Status Topic::Open(const TopicOptions& options) {
  name_ = options.topic;
  // Kafka returns the first record batch whatever its size. message.max.bytes must not exceed fetch.max.bytes.
  Properties overrides = {{"auto.offset.reset", "error"},
                          {"enable.auto.commit", "false"},
                          {"enable.auto.offset.store", "false"},
                          {"enable.partition.eof", "true"},
                          {"fetch.max.bytes", std::to_string(kFetchBytes)},
                          {"fetch.min.bytes", "1"},
                          {"fetch.wait.max.ms", "0"},
                          {"max.partition.fetch.bytes", "16384"},
                          {"message.max.bytes", "1000"},
                          {"queued.max.messages.kbytes", "1024"},
                          {"queued.min.messages", "1000"}};
  if (HasFetchQueueBackoff()) overrides["fetch.queue.backoff.ms"] = "10";
  ASSIGN_OR_RETURN(Owned<rd_kafka_conf_t> conf, MakeConf(options, {}, overrides));
  RETURN_IF_ERROR(handle_.Open(RD_KAFKA_CONSUMER, std::move(conf)));
  topic_.reset(rd_kafka_topic_new(handle_.get(), name_.c_str(), nullptr));
  if (topic_ == nullptr) return Check(rd_kafka_last_error());
  RETURN_IF_ERROR(CountPartitions().status());

  char* const cluster = rd_kafka_clusterid(handle_.get(), kRequestTimeoutMs);
  identity_ = "Kafka topic " + name_;
  if (cluster != nullptr) {
    identity_ += " in cluster " + std::string(cluster);
    rd_kafka_mem_free(handle_.get(), cluster);
  }
  return absl::OkStatus();
}

absl::StatusOr<int32_t> Topic::CountPartitions() {
  const rd_kafka_metadata_t* response = nullptr;
  RETURN_IF_ERROR(
      Check(rd_kafka_metadata(handle_.get(), /*all_topics=*/0, topic_.get(), &response, kRequestTimeoutMs)));
  const Owned<const rd_kafka_metadata_t> metadata(response);
  if (metadata->topic_cnt != 1) return Check(RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART);
  RETURN_IF_ERROR(Check(metadata->topics[0].err));
  if (metadata->topics[0].partition_cnt == 0) return Check(RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE);
  return metadata->topics[0].partition_cnt;
}

absl::StatusOr<Offsets> Topic::Resolve(Offsets queries) {
  RETURN_IF_ERROR(Check(handle_.ResolveOffsets(name_, kRequestTimeoutMs, &queries)));
  return queries;
}

absl::StatusOr<Positions> Topic::FindMismatches(const Positions& positions) {
  ASSIGN_OR_RETURN(const Offsets ends, Ends(positions));
  ASSIGN_OR_RETURN(const Offsets begins, Begins(positions));
  Positions mismatches;
  Offsets reads;
  for (const auto& [partition, position] : positions) {
    if (position.next > ends.at(partition)) {
      mismatches[partition] = position;
    } else if (position.last >= begins.at(partition)) {
      reads[partition] = position.last;
    }
  }
  ASSIGN_OR_RETURN(const Positions records, ReadFirst(reads));
  for (const auto& [partition, record] : records) {
    const Position& position = positions.at(partition);
    const bool matches =
        record.last == position.last ? record.checksum == position.checksum : record.last >= position.next;
    if (!matches) mismatches[partition] = position;
  }
  return mismatches;
}

absl::StatusOr<Positions> Topic::PositionsAt(const Offsets& offsets) {
  Positions positions;
  for (const auto& [partition, offset] : offsets) positions[partition] = {.next = offset, .last = offset - 1};
  ASSIGN_OR_RETURN(Offsets begins, Begins(positions));
  for (const int64_t distance : {1, 2}) {  // a transaction ends with a marker
    Offsets reads;
    for (const auto& [partition, begin] : begins) {
      if (const int64_t offset = offsets.at(partition) - distance; offset >= begin) reads[partition] = offset;
    }
    ASSIGN_OR_RETURN(const Positions records, ReadFirst(reads));
    for (const auto& [partition, record] : records) {
      if (record.last >= offsets.at(partition)) continue;
      positions[partition] = {offsets.at(partition), record.last, record.checksum};
      begins.erase(partition);
    }
  }
  return positions;
}

absl::StatusOr<Positions> Topic::ReadFirst(const Offsets& offsets) {
  const Owned<rd_kafka_queue_t> queue(rd_kafka_queue_new(handle_.get()));
  Positions found;
  Offsets fetching;
  absl::Status status;
  auto next = offsets.begin();
  while (status.ok() && (next != offsets.end() || !fetching.empty())) {
    if (next == offsets.end() || fetching.size() == kConcurrentReadsMax) {
      status = ReceiveFirst(queue.get(), &fetching, &found);
    } else if (rd_kafka_consume_start_queue(topic_.get(), next->first, next->second, queue.get()) == 0) {
      fetching.insert(*next++);
    } else {
      status = Check(rd_kafka_last_error());
    }
  }
  // Partitions remain only after an error, which is the one to report.
  for (const auto& [partition, offset] : fetching) rd_kafka_consume_stop(topic_.get(), partition);
  RETURN_IF_ERROR(status);
  return found;
}

// Waits for at least one partition, and stops fetching those that have responded.
absl::Status Topic::ReceiveFirst(rd_kafka_queue_t* queue, Offsets* fetching, Positions* found) {
  const absl::Duration deadline = ElapsedNow() + kReadTimeout;
  Owned<rd_kafka_message_t> record(rd_kafka_consume_queue(queue, 50));
  while (record == nullptr) {
    if (ElapsedNow() > deadline) return Check(RD_KAFKA_RESP_ERR__TIMED_OUT);
    handle_.WakeFetchers(name_, *fetching);
    record.reset(rd_kafka_consume_queue(queue, 250));
  }
  std::set<int32_t> responded;
  for (size_t left = rd_kafka_queue_length(queue); record != nullptr; --left) {
    const bool first = fetching->contains(record->partition) && responded.insert(record->partition).second;
    if (first && record->err != RD_KAFKA_RESP_ERR__PARTITION_EOF) {
      RETURN_IF_ERROR(Check(record->err));
      (*found)[record->partition] = {record->offset + 1, record->offset, ChecksumOf(*record)};
    }
    if (left == 0) break;
    record.reset(rd_kafka_consume_queue(queue, 0));
  }
  for (const int32_t partition : responded) {
    fetching->erase(partition);
    if (rd_kafka_consume_stop(topic_.get(), partition) != 0) return Check(rd_kafka_last_error());
  }
  return absl::OkStatus();
}

absl::Status Topic::Check(rd_kafka_resp_err_t code) {
  rd_kafka_poll(handle_.get(), 0);
  return handle_.Check(code, "read Kafka topic " + name_);
}

}  // namespace penstock::relay::kafka
