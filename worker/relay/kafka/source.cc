#include "worker/relay/kafka/source.h"

#include <algorithm>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "common/clock.h"
#include "common/logging.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/relay/kafka/consumer.h"
#include "worker/relay/kafka/read_ahead.h"
#include "worker/relay/kafka/topic.h"
#include "worker/relay/kafka/turns.h"
#include "worker/relay/messages/cursor.h"
#include "worker/relay/messages/forwarder.h"

namespace penstock::relay::kafka {
namespace {

// A consumer that has not fetched for this long may have missed that its topic was deleted and recreated.
constexpr absl::Duration kStall = absl::Seconds(1);

absl::Status NeedsSeek() { return absl::AbortedError("the consumer has no position"); }

class TopicSource {
 public:
  TopicSource(const SourceOptions& options, SourceContext& context, Topic& topic)
      : options_(options),
        context_(context),
        topic_(topic),
        cursor_(context, options.mapping.queue, topic.identity()),
        forwarder_(context, options.mapping),
        consumer_(options) {}

  absl::Status Run() {
    // A relay that cannot continue must not join the group and take partitions from others.
    RETURN_IF_ERROR(Load());
    RETURN_IF_ERROR(Verify(stored_));
    RETURN_IF_ERROR(consumer_.Join(options_.consumer_group.empty()
                                       ? fmt::format("penstock.{}.{}", options_.mapping.queue, context_.name())
                                       : options_.consumer_group));
    bool needs_seek = false;
    while (!context_.stopping()) {
      const absl::Status status = needs_seek ? Seek() : RelayBatch();
      needs_seek = absl::IsAborted(status);
      if (!needs_seek) RETURN_IF_ERROR(status);
    }
    return absl::OkStatus();
  }

 private:
  // Creates the cursor for all partitions at once, so that `start` does not apply to partitions that are added later.
  absl::Status Load() {
    RETURN_IF_ERROR(cursor_.Load());
    while (cursor_.position().empty()) {
      ASSIGN_OR_RETURN(const int32_t count, topic_.CountPartitions());
      Positions initial;
      for (int32_t partition = 0; partition < std::max(count, 1); ++partition) {
        ASSIGN_OR_RETURN(initial[partition].next,
                         options_.start == "latest" ? topic_.EndOf(partition) : topic_.BeginOf(partition));
      }
      const absl::Status status = cursor_.Advance(EncodePositions(initial), DescribePositions(initial), {});
      RETURN_IF_ERROR(absl::IsAborted(status) ? cursor_.Load() : status);
    }
    std::optional<Positions> positions = DecodePositions(cursor_.position());
    if (!positions) return cursor_.Unusable("the cursor is malformed");
    stored_ = *std::move(positions);
    return absl::OkStatus();
  }

  // Aborted: the cursor has moved for one of this relay's partitions.
  absl::Status Reload() {
    RETURN_IF_ERROR(Load());
    for (const auto& [partition, position] : owned_) {
      if (stored_[partition] != position) return absl::AbortedError("the cursor has moved");
    }
    return absl::OkStatus();
  }

  absl::Status Store(const Positions& changes, std::vector<NewTask> tasks) {
    Positions next = changes;
    next.insert(stored_.begin(), stored_.end());
    RETURN_IF_ERROR(cursor_.Advance(EncodePositions(next), DescribePositions(next), std::move(tasks)));
    stored_ = std::move(next);
    for (auto& [partition, position] : owned_) position = stored_[partition];
    return absl::OkStatus();
  }

  // Moves partitions past offsets that have no records.
  absl::Status SkipTo(const std::map<int32_t, int64_t>& offsets) {
    Positions changes;
    for (const auto& [partition, position] : owned_) {
      const auto found = offsets.find(partition);
      if (found != offsets.end() && found->second > position.next) {
        changes[partition] = {found->second, position.last, position.checksum};
      }
    }
    while (!changes.empty()) {
      const absl::Status status = Store(changes, {});
      if (!absl::IsAborted(status)) return status;
      RETURN_IF_ERROR(Reload());
    }
    return absl::OkStatus();
  }

  absl::Status Verify(const Positions& positions) {
    ASSIGN_OR_RETURN(const int32_t count, topic_.CountPartitions());
    for (const auto& [partition, position] : positions) {
      bool matches = false;
      if (partition < count) {
        ASSIGN_OR_RETURN(matches, topic_.Matches(partition, position));
      }
      if (matches) continue;
      return cursor_.Unusable(
          fmt::format("topic {} was recreated or truncated: partition {} no longer matches the cursor at offset {}",
                      options_.kafka.topic, partition, position.next));
    }
    poll_time_ = ElapsedNow();
    return absl::OkStatus();
  }

  absl::StatusOr<Batch> NextBatch() {
    std::optional<absl::StatusOr<Batch>> batch = ahead_.Take();
    return batch ? *std::move(batch) : consumer_.Poll();
  }

  // Returns whether the discarded batch needs a seek.
  absl::StatusOr<bool> DiscardReadAhead() {
    const std::optional<absl::StatusOr<Batch>> batch = ahead_.Take();
    if (!batch) return false;
    RETURN_IF_ERROR(batch->status());
    return (*batch)->needs_seek;
  }

  absl::Status Seek() {
    RETURN_IF_ERROR(DiscardReadAhead().status());
    RETURN_IF_ERROR(Load());
    owned_.clear();
    for (const int32_t partition : consumer_.assignment()) owned_[partition] = stored_[partition];
    RETURN_IF_ERROR(Verify(owned_));
    for (const int32_t partition : consumer_.assignment()) {
      ASSIGN_OR_RETURN(const int64_t begin, topic_.BeginOf(partition));
      const int64_t next = owned_[partition].next;
      if (next >= begin) continue;
      // Reported first, so that a crash cannot hide the gap.
      context_.CountGap();
      LogFor("relay").error("records were deleted before they were relayed source={} partition={} first={} last={}",
                            context_.name(), partition, next, begin - 1);
      RETURN_IF_ERROR(SkipTo({{partition, begin}}));
    }
    LogFor("relay").info("partitions assigned source={} partitions={}", context_.name(), owned_.size());
    joined_ = true;
    turns_ = Turns();
    return consumer_.Seek(owned_);
  }

  // Aborted: the consumer must seek to the cursor.
  absl::Status RelayBatch() {
    ASSIGN_OR_RETURN(Batch batch, NextBatch());
    if (ElapsedNow() - poll_time_ > kStall) RETURN_IF_ERROR(Verify(owned_));
    poll_time_ = ElapsedNow();
    if (ElapsedNow() >= next_report_) {
      RETURN_IF_ERROR(Reload());  // notices a reset while the topic is idle
      RETURN_IF_ERROR(ReportProgress(batch.infos));
    }
    if (batch.full) ahead_.Start();
    if (joined_) RETURN_IF_ERROR(Forward(batch));
    if (context_.stopping()) return absl::OkStatus();  // records before batch.ends may be left
    RETURN_IF_ERROR(SkipTo(batch.ends));
    return batch.needs_seek ? NeedsSeek() : TakeTurns(batch);
  }

  absl::Status TakeTurns(const Batch& batch) {
    for (size_t i = 0; i < batch.records.size(); ++i) {
      turns_.CountRecord(batch.infos[i].partition, batch.records[i].Weight());
    }
    const std::optional<Positions> turn = turns_.Next(owned_);
    if (!turn) return absl::OkStatus();
    ASSIGN_OR_RETURN(const bool needs_seek, DiscardReadAhead());
    return needs_seek ? NeedsSeek() : consumer_.Seek(*turn);
  }

  absl::Status Forward(Batch& batch) {
    std::span<const RecordInfo> remaining = batch.infos;
    messages::Forwarder::Callbacks callbacks;
    callbacks.commit = [&](size_t begin, size_t end, std::vector<NewTask> tasks) -> absl::Status {
      Positions changes;
      for (const RecordInfo& info : remaining.first(end - begin)) changes[info.partition] = info.position;
      RETURN_IF_ERROR(Store(changes, std::move(tasks)));
      remaining = remaining.subspan(end - begin);
      return absl::OkStatus();
    };
    callbacks.keep_alive = [&] { return ElapsedNow() >= next_report_ ? ReportProgress(remaining) : absl::OkStatus(); };
    while (true) {
      const absl::Status status = forwarder_.Forward(std::span(batch.records).last(remaining.size()), callbacks);
      if (!absl::IsAborted(status)) return status;
      RETURN_IF_ERROR(Reload());
    }
  }

  // Also the health check: Poll reports no error while Kafka is down.
  absl::Status ReportProgress(std::span<const RecordInfo> waiting) {
    const absl::Duration start = ElapsedNow();
    RETURN_IF_ERROR(topic_.CountPartitions().status());
    uint64_t lag = 0;
    Turns::Ends backlog;
    for (const auto& [partition, position] : owned_) {
      ASSIGN_OR_RETURN(const int64_t end, topic_.EndOf(partition));
      if (end <= position.next) continue;
      lag += end - position.next;
      backlog[partition] = end;
    }
    turns_.SetBacklog(std::move(backlog));
    const absl::Time now = WallNow();
    absl::Time oldest = now;
    for (const RecordInfo& info : waiting) {
      if (info.timestamp_ms > 0) oldest = std::min(oldest, absl::FromUnixMillis(info.timestamp_ms));
    }
    if (joined_) context_.SetLag(lag, now - oldest);
    // With many partitions, reports become less frequent.
    next_report_ = ElapsedNow() + std::clamp(20 * (ElapsedNow() - start), absl::Seconds(1), absl::Seconds(15));
    return consumer_.CommitOffsets(owned_);
  }

  const SourceOptions& options_;
  SourceContext& context_;
  Topic& topic_;
  messages::Cursor cursor_;
  messages::Forwarder forwarder_;
  Consumer consumer_;
  ReadAhead ahead_{consumer_};
  Turns turns_;
  bool joined_ = false;
  Positions stored_;  // the cursor's value; a partition that it lacks starts at offset 0
  Positions owned_;   // the partitions of the last Seek, as far as this relay has committed them
  absl::Duration poll_time_;
  absl::Duration next_report_;
};

}  // namespace

absl::Status RelayTopic(const SourceOptions& options, SourceContext& context) {
  Topic topic;
  RETURN_IF_ERROR(topic.Open(options.kafka));
  return TopicSource(options, context, topic).Run();
}

}  // namespace penstock::relay::kafka
