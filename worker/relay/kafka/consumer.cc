#include "worker/relay/kafka/consumer.h"

#include <span>
#include <utility>

#include "absl/time/clock.h"
#include "common/logging.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::relay::kafka {
namespace {

constexpr size_t kRecordsMax = 4'096;
// Limits the memory of keys and headers, which kQueueBytes omits. A full queue must yield a full batch.
constexpr size_t kQueueRecords = 2 * kRecordsMax;

}  // namespace

Consumer::~Consumer() {
  if (!subscribed_) return;
  if (const rd_kafka_resp_err_t code = rd_kafka_consumer_close(handle_.get()); code != RD_KAFKA_RESP_ERR_NO_ERROR) {
    LogFor("relay").warn("cannot leave the consumer group topic={} error={}", options_.kafka.topic,
                         std::string_view(rd_kafka_err2str(code)));
  }
}

absl::Status Consumer::Open(const std::string& group) {
  group_ = group;
  Properties defaults = {{"check.crcs", "true"},
                         {"fetch.max.bytes", std::to_string(kFetchBytes)},
                         {"fetch.wait.max.ms", "100"},
                         {"queued.max.messages.kbytes", std::to_string(kQueueBytes >> 10U)},
                         {"queued.min.messages", std::to_string(kQueueRecords)},
                         {"session.timeout.ms", "10000"}};
  if (HasFetchQueueBackoff()) defaults["fetch.queue.backoff.ms"] = "10";
  // librdkafka requires fetch.max.bytes >= message.max.bytes, which a consumer does not otherwise need.
  const Properties overrides = {{"auto.offset.reset", "error"},
                                {"enable.auto.commit", "false"},
                                {"enable.auto.offset.store", "false"},
                                {"enable.partition.eof", "true"},
                                {"group.id", group},
                                {"message.max.bytes", "1000"},
                                {"partition.assignment.strategy", "range"}};
  ASSIGN_OR_RETURN(Owned<rd_kafka_conf_t> conf, MakeConf(options_.kafka, defaults, overrides));
  session_timeout_ = absl::Milliseconds(std::stoi(GetProperty(conf.get(), "session.timeout.ms")));
  RETURN_IF_ERROR(handle_.Open(RD_KAFKA_CONSUMER, std::move(conf), std::bind_front(&Consumer::Rebalance, this)));
  return Check(rd_kafka_poll_set_consumer(handle_.get()));
}

absl::Status Consumer::Join() {
  subscribed_ = true;
  const Owned<rd_kafka_topic_partition_list_t> topics = ToList({});
  rd_kafka_topic_partition_list_add(topics.get(), options_.kafka.topic.c_str(), RD_KAFKA_PARTITION_UA);
  return Check(rd_kafka_subscribe(handle_.get(), topics.get()));
}

void Consumer::Rebalance(rd_kafka_t* client, rd_kafka_resp_err_t event,
                         const rd_kafka_topic_partition_list_t& partitions) {
  const bool assigned = event == RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS;
  assignment_.clear();
  for (int i = 0; assigned && i < partitions.cnt; ++i) assignment_.push_back(partitions.elems[i].partition);
  rebalanced_ = true;
  const Owned<rd_kafka_topic_partition_list_t> none = ToList({});
  const rd_kafka_resp_err_t code = rd_kafka_assign(client, assigned ? none.get() : nullptr);
  if (code != RD_KAFKA_RESP_ERR_NO_ERROR) rebalance_error_ = code;
}

absl::StatusOr<Batch> Consumer::Poll() {
  Batch batch;
  int32_t backlogged = std::exchange(backlogged_partition_, -1);
  size_t bytes = 0;
  for (int wait_ms = backlogged < 0 ? 100 : 0; !batch.full; wait_ms = 0) {
    Owned<rd_kafka_message_t> record(rd_kafka_consumer_poll(handle_.get(), wait_ms));
    if (record == nullptr && backlogged >= 0) {
      handle_.WakeFetchers(options_.kafka.topic, {{std::exchange(backlogged, -1), 0}});
      record.reset(rd_kafka_consumer_poll(handle_.get(), 10));
    }
    if (record == nullptr) break;
    if (record->err == RD_KAFKA_RESP_ERR__PARTITION_EOF) {
      batch.ends[record->partition] = record->offset;
    } else if (record->err == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET) {
      batch.needs_seek = true;
    } else if (record->err != RD_KAFKA_RESP_ERR_NO_ERROR) {
      return absl::UnavailableError(fmt::format("cannot consume Kafka topic {} at partition {}, offset {}: {}",
                                                options_.kafka.topic, record->partition, record->offset,
                                                rd_kafka_message_errstr(record.get())));
    } else {
      batch.records.push_back(ToMessage(*record));
      batch.infos.push_back({.partition = record->partition,
                             .position = {record->offset + 1, record->offset, ChecksumOf(*record)},
                             .timestamp_ms = rd_kafka_message_timestamp(record.get(), nullptr)});
      const messages::Message& message = batch.records.back();
      bytes += message.Weight() + message.size - message.body.size();
      batch.full = bytes >= messages::kBatchBytes || batch.records.size() == kRecordsMax;
      if (batch.full) backlogged_partition_ = record->partition;
    }
  }
  RETURN_IF_ERROR(Check(rebalance_error_));
  if (std::exchange(rebalanced_, false)) batch.needs_seek = true;
  return batch;
}

absl::Status Consumer::Seek(const Positions& positions) {
  // Without partitions, the call could be mistaken for the response to a rebalance that Poll has not seen yet.
  if (positions.empty()) return absl::OkStatus();
  // With a single call, librdkafka aborts if the next one removes a partition that it is still stopping.
  RETURN_IF_ERROR(Check(rd_kafka_assign(handle_.get(), ToList({}).get())));
  return Check(rd_kafka_assign(handle_.get(), ToList(positions).get()));
}

absl::Status Consumer::CommitOffsets(const Positions& positions, const Claim& claim) {
  if (positions.empty()) return absl::OkStatus();
  const std::string metadata = EncodeClaim(claim);
  const Owned<rd_kafka_topic_partition_list_t> list = ToList(positions);
  for (rd_kafka_topic_partition_t& entry : std::span(list->elems, list->cnt)) {
    entry.metadata = rd_kafka_mem_malloc(nullptr, metadata.size());  // the list frees it
    entry.metadata_size = metadata.copy(static_cast<char*>(entry.metadata), metadata.size());
  }
  return Check(rd_kafka_commit(handle_.get(), list.get(), /*async=*/1));
}

absl::StatusOr<Commits> Consumer::ReadCommits(int32_t count) {
  const Owned<rd_kafka_topic_partition_list_t> list = ToList({});
  rd_kafka_topic_partition_list_add_range(list.get(), options_.kafka.topic.c_str(), 0, count - 1);
  rd_kafka_resp_err_t code = RD_KAFKA_RESP_ERR_NO_ERROR;
  for (int attempt = 0; attempt < 20; ++attempt) {
    code = rd_kafka_committed(handle_.get(), list.get(), kRequestTimeoutMs);
    if (code != RD_KAFKA_RESP_ERR_NOT_COORDINATOR && code != RD_KAFKA_RESP_ERR_COORDINATOR_LOAD_IN_PROGRESS) break;
    absl::SleepFor(absl::Milliseconds(100));
  }
  RETURN_IF_ERROR(CheckGroupAccess(code));
  Commits commits;
  for (const rd_kafka_topic_partition_t& entry : std::span(list->elems, list->cnt)) {
    RETURN_IF_ERROR(CheckGroupAccess(entry.err));
    if (entry.offset >= 0)
      commits[entry.partition] = {entry.offset, DecodeClaim(ViewOf(entry.metadata, entry.metadata_size))};
  }
  return commits;
}

absl::Status Consumer::CheckGroupAccess(rd_kafka_resp_err_t code) {
  if (code == RD_KAFKA_RESP_ERR_NO_ERROR) return absl::OkStatus();
  if (!subscribed_) {
    // If the coordinator lookup is denied, the request only times out, and the cause arrives as an event.
    const Owned<rd_kafka_message_t> event(rd_kafka_consumer_poll(handle_.get(), 0));
    if (event != nullptr && event->err != RD_KAFKA_RESP_ERR_NO_ERROR) code = event->err;
  }
  const absl::Status status = handle_.Check(code, "read the offsets of consumer group " + group_);
  return code == RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED ? absl::PermissionDeniedError(status.message()) : status;
}

// In librdkafka 2.0, rd_kafka_DescribeConsumerGroups frees its request twice if the server does not support it.
absl::StatusOr<bool> Consumer::HasReaders() {
  const rd_kafka_group_list* response = nullptr;
  const rd_kafka_resp_err_t code = rd_kafka_list_groups(handle_.get(), group_.c_str(), &response, kRequestTimeoutMs);
  const Owned<const rd_kafka_group_list> groups(response);
  const std::string action = "list the members of consumer group " + group_;
  RETURN_IF_ERROR(handle_.Check(code, action));
  // A subscription contains each topic with its 16-bit length. It is absent during a rebalance.
  const std::string topic = std::string{'\0', static_cast<char>(options_.kafka.topic.size())} + options_.kafka.topic;
  for (const rd_kafka_group_info& group : std::span(groups->groups, groups->group_cnt)) {
    RETURN_IF_ERROR(handle_.Check(group.err, action));
    // Kafka reports this state for groups with the newer `consumer` protocol.
    if (std::string_view(group.state) == "Dead") return handle_.Check(RD_KAFKA_RESP_ERR_UNSUPPORTED_VERSION, action);
    for (const rd_kafka_group_member_info& member : std::span(group.members, group.member_cnt)) {
      const std::string_view subscription = ViewOf(member.member_metadata, member.member_metadata_size);
      if (subscription.empty() || subscription.find(topic) != std::string_view::npos) return true;
    }
  }
  return false;
}

int64_t Consumer::HighWatermark(int32_t partition) const {
  int64_t low = -1;
  int64_t high = -1;
  const rd_kafka_resp_err_t code =
      rd_kafka_get_watermark_offsets(handle_.get(), options_.kafka.topic.c_str(), partition, &low, &high);
  return code == RD_KAFKA_RESP_ERR_NO_ERROR ? high : -1;
}

Owned<rd_kafka_topic_partition_list_t> Consumer::ToList(const Positions& positions) const {
  Owned<rd_kafka_topic_partition_list_t> list(rd_kafka_topic_partition_list_new(static_cast<int>(positions.size())));
  for (const auto& [partition, position] : positions) {
    rd_kafka_topic_partition_list_add(list.get(), options_.kafka.topic.c_str(), partition)->offset = position.next;
  }
  return list;
}

messages::Message Consumer::ToMessage(const rd_kafka_message_t& record) const {
  messages::Message message{
      .origin = fmt::format("kafka:{}/{}/{}", options_.kafka.topic, record.partition, record.offset),
      .size = record.len,
      .key = std::string(ViewOf(record.key, record.key_len))};
  if (record.len <= options_.mapping.max_message_size) message.body = ViewOf(record.payload, record.len);
  if (record.payload == nullptr) message.headers.emplace_back("penstock-tombstone", "true");

  rd_kafka_headers_t* headers = nullptr;
  const rd_kafka_resp_err_t code = rd_kafka_message_headers(&record, &headers);
  if (code == RD_KAFKA_RESP_ERR_NO_ERROR) {
    const char* name = nullptr;
    const void* value = nullptr;
    size_t size = 0;
    for (size_t i = 0; rd_kafka_header_get_all(headers, i, &name, &value, &size) == RD_KAFKA_RESP_ERR_NO_ERROR; ++i) {
      message.headers.emplace_back(name, std::string(ViewOf(value, size)));
    }
  } else if (code != RD_KAFKA_RESP_ERR__NOENT) {
    message.problem = fmt::format("cannot read the headers: {}", rd_kafka_err2str(code));
  }
  return message;
}

absl::Status Consumer::Check(rd_kafka_resp_err_t code) const {
  return handle_.Check(code, "consume Kafka topic " + options_.kafka.topic);
}

}  // namespace penstock::relay::kafka
