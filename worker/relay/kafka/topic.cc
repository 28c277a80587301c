#include "worker/relay/kafka/topic.h"

#include <utility>

#include "common/status.h"

namespace penstock::relay::kafka {
namespace {

constexpr int kInspectTimeoutMs = 5'000;

}  // namespace

absl::Status Topic::Open(const TopicOptions& options) {
  name_ = options.topic;
  // Kafka returns the first record batch whatever its size. message.max.bytes must not exceed a user's fetch.max.bytes.
  const Properties overrides = {{"auto.offset.reset", "error"},        {"enable.auto.commit", "false"},
                                {"enable.auto.offset.store", "false"}, {"enable.partition.eof", "true"},
                                {"fetch.wait.max.ms", "10"},           {"max.partition.fetch.bytes", "1"},
                                {"message.max.bytes", "1000"},         {"queued.min.messages", "1"}};
  ASSIGN_OR_RETURN(Owned<rd_kafka_conf_t> conf, MakeConf(options, {}, overrides));
  RETURN_IF_ERROR(handle_.Open(RD_KAFKA_CONSUMER, std::move(conf)));
  topic_.reset(rd_kafka_topic_new(handle_.get(), name_.c_str(), nullptr));
  if (topic_ == nullptr) return Check(rd_kafka_last_error());
  RETURN_IF_ERROR(CountPartitions().status());

  char* const cluster = rd_kafka_clusterid(handle_.get(), kInspectTimeoutMs);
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
      Check(rd_kafka_metadata(handle_.get(), /*all_topics=*/0, topic_.get(), &response, kInspectTimeoutMs)));
  const Owned<const rd_kafka_metadata_t> metadata(response);
  if (metadata->topic_cnt != 1) return Check(RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART);
  RETURN_IF_ERROR(Check(metadata->topics[0].err));
  return metadata->topics[0].partition_cnt;
}

absl::StatusOr<int64_t> Topic::Resolve(int32_t partition, int64_t offset) {
  RETURN_IF_ERROR(Check(handle_.ResolveOffset(name_, partition, kInspectTimeoutMs, &offset)));
  return offset;
}

absl::StatusOr<bool> Topic::Matches(int32_t partition, const Position& position) {
  ASSIGN_OR_RETURN(const int64_t end, EndOf(partition));
  if (position.next > end) return false;
  ASSIGN_OR_RETURN(const int64_t begin, BeginOf(partition));
  if (position.last < begin) return true;

  if (rd_kafka_consume_start(topic_.get(), partition, position.last) != 0) return Check(rd_kafka_last_error());
  const Owned<rd_kafka_message_t> record(rd_kafka_consume(topic_.get(), partition, kInspectTimeoutMs));
  if (rd_kafka_consume_stop(topic_.get(), partition) != 0) return Check(rd_kafka_last_error());
  if (record == nullptr) return Check(RD_KAFKA_RESP_ERR__TIMED_OUT);
  if (record->err == RD_KAFKA_RESP_ERR__PARTITION_EOF) return true;
  RETURN_IF_ERROR(Check(record->err));
  if (record->offset == position.last) return ChecksumOf(*record) == position.checksum;
  return record->offset >= position.next;
}

absl::Status Topic::Check(rd_kafka_resp_err_t code) {
  rd_kafka_poll(handle_.get(), 0);
  return handle_.Check(code, "read Kafka topic " + name_);
}

}  // namespace penstock::relay::kafka
