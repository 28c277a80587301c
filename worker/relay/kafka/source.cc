#include "worker/relay/kafka/source.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "common/clock.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "worker/relay/kafka/consumer.h"
#include "worker/relay/kafka/read_ahead.h"
#include "worker/relay/kafka/seek.h"
#include "worker/relay/kafka/topic.h"
#include "worker/relay/kafka/turns.h"
#include "worker/relay/kafka/verifier.h"
#include "worker/relay/kafka/watchdog.h"
#include "worker/relay/messages/cursor.h"
#include "worker/relay/messages/forwarder.h"

namespace penstock::relay::kafka {
namespace {

// What a source remembers across reconnects.
struct History {
  std::optional<uint64_t> cursor_version;
  Positions mismatches;
  absl::Status blindness;  // until records arrive again
};

absl::Status NeedsSeek() { return absl::AbortedError("the consumer has no position"); }

class TopicSource {
 public:
  TopicSource(const SourceOptions& options, SourceContext& context, Topic& topic, History& history)
      : options_(options),
        context_(context),
        topic_(topic),
        history_(history),
        group_(options.consumer_group.empty() ? fmt::format("penstock.{}.{}", options.mapping.queue, context.name())
                                              : options.consumer_group),
        cursor_(context, options.mapping.queue, topic.identity()),
        forwarder_(context, options.mapping),
        consumer_(options),
        verifier_(options, context, topic, history.mismatches) {}

  absl::Status Run() {
    // A relay that cannot continue must not join the group and take partitions from others.
    RETURN_IF_ERROR(consumer_.Open(group_));
    RETURN_IF_ERROR(InspectGroup());
    RETURN_IF_ERROR(Load());
    RETURN_IF_ERROR(verifier_.CheckTopic(stored_).status());
    RETURN_IF_ERROR(consumer_.Join());
    bool needs_seek = false;
    while (!context_.stopping()) {
      const absl::Status status = needs_seek ? Seek() : RelayBatch();
      needs_seek = absl::IsAborted(status);
      if (!needs_seek) RETURN_IF_ERROR(status);
    }
    return absl::OkStatus();
  }

 private:
  // Fails if the group belongs to another source.
  absl::StatusOr<Commits> ReadGroup() {
    ASSIGN_OR_RETURN(const std::string owner, context_.Owner());
    ASSIGN_OR_RETURN(Commits commits, consumer_.ReadCommits(partition_count_));
    RETURN_IF_ERROR(CheckOwner(group_, commits, owner));
    return commits;
  }

  absl::Status InspectGroup() {
    ASSIGN_OR_RETURN(partition_count_, topic_.CountPartitions());
    ASSIGN_OR_RETURN(const Commits commits, ReadGroup());
    ASSIGN_OR_RETURN(const std::string owner, context_.Owner());
    bool foreign = !commits.empty() && group_ != options_.start_group;
    uint64_t version = 0;
    for (const auto& [partition, commit] : commits) {
      if (!commit.claim) continue;
      if (commit.claim->owner == owner) foreign = false;
      if (commit.claim->owner == owner && !owner.empty()) version = std::max(version, commit.claim->cursor_version);
    }
    if (!history_.cursor_version) history_.cursor_version = version;
    if (!foreign || owner.empty()) return absl::OkStatus();
    RETURN_IF_ERROR(cursor_.Load());
    if (cursor_.version() != 0) return absl::OkStatus();  // older relays commit without a claim
    return ContestedError(fmt::format(
        "consumer group {0} has the offsets of another application or installation; set kafka.consumer_group to an "
        "unused name, or, to take over at those offsets, set kafka.start_group to {0}",
        group_));
  }

  // Also creates the cursor, and applies a pending seek.
  absl::Status Load() {
    while (true) {
      RETURN_IF_ERROR(cursor_.Load());
      ReportRollback();
      const std::optional<Positions> positions = DecodePositions(cursor_.position());
      stored_ = positions.value_or(Positions());
      if (!cursor_.seek()) {
        if (!positions) return cursor_.Unusable("the cursor is malformed");
        if (!stored_.empty()) return absl::OkStatus();
        if (options_.start_group.empty()) RETURN_IF_ERROR(cursor_.CheckNotRenamed());
      }
      const absl::Status status = MoveCursor();
      if (!absl::IsAborted(status)) RETURN_IF_ERROR(status);
    }
  }

  // Sets all partitions at once, so that `start` does not apply to partitions that are added later.
  absl::Status MoveCursor() {
    const absl::StatusOr<Positions> target =
        ResolveSeek(cursor_.seek().value_or(StartOf(options_)), stored_, options_, topic_);
    if (target.ok()) return cursor_.Advance(EncodePositions(*target), DescribePositions(*target), {});
    if (!cursor_.seek() || absl::IsUnavailable(target.status())) return target.status();
    return cursor_.RejectSeek(ToStd(target.status().message()));
  }

  void ReportRollback() {
    const uint64_t version = cursor_.version();
    if (version >= std::exchange(history_.cursor_version, version).value_or(0)) return;
    if (version != 0) {
      context_.ReportGap(
          "the cursor went back, as after a restore of the broker; the records since then are enqueued again, so their "
          "tasks may run twice");
    } else if (options_.start == "latest") {
      context_.ReportGap(
          "the cursor was deleted or lost in a restore, and kafka.start skips all existing records; to read them, run "
          "`penstock source seek`");
    }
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
    history_.cursor_version = cursor_.version();
    stored_ = std::move(next);
    for (auto& [partition, position] : owned_) position = stored_[partition];
    return absl::OkStatus();
  }

  // Moves partitions past offsets that have no records.
  absl::Status SkipTo(const Offsets& offsets) {
    Positions changes;
    for (const auto& [partition, position] : owned_) {
      const auto found = offsets.find(partition);
      if (found != offsets.end() && found->second > position.next) {
        changes[partition] = {found->second, position.last < 0 ? found->second - 1 : position.last, position.checksum};
      }
    }
    return StoreWithoutTasks(changes);
  }

  absl::Status StoreWithoutTasks(const Positions& changes) {
    while (!changes.empty()) {
      const absl::Status status = Store(changes, {});
      if (!absl::IsAborted(status)) return status;
      RETURN_IF_ERROR(Reload());
    }
    return absl::OkStatus();
  }

  // Older relays stored a start position without the record before it.
  absl::Status AddMissingChecksums() {
    Offsets offsets;
    for (const auto& [partition, position] : owned_) {
      if (position.last < 0 && position.next > 0) offsets[partition] = position.next;
    }
    ASSIGN_OR_RETURN(const Positions positions, topic_.PositionsAt(offsets));
    return StoreWithoutTasks(positions);
  }

  absl::Status SkipDeletedRecords() {
    ASSIGN_OR_RETURN(const Offsets begins, topic_.Begins(owned_));
    std::string ranges;
    for (const auto& [partition, begin] : begins) {
      const int64_t next = owned_[partition].next;
      if (next < begin) ranges += fmt::format(" {}:{}-{}", partition, next, begin - 1);
    }
    if (!ranges.empty()) context_.ReportGap("records were deleted before they were relayed, at the offsets" + ranges);
    return SkipTo(begins);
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
    ASSIGN_OR_RETURN(const Offsets ends, verifier_.CheckTopic(stored_));
    partition_count_ = static_cast<int32_t>(ends.size());
    RETURN_IF_ERROR(ReadGroup().status());
    RETURN_IF_ERROR(AddMissingChecksums());
    RETURN_IF_ERROR(SkipDeletedRecords());
    LogFor("relay").info("partitions assigned source={} partitions={}", context_.name(), owned_.size());
    joined_ = true;
    turns_ = Turns();
    verifier_.Reset();
    watchdog_ = Watchdog(consumer_.session_timeout() + absl::Seconds(10));
    forwarder_.SetProblem(history_.blindness);
    RETURN_IF_ERROR(consumer_.Seek(owned_));
    return CommitOffsets();
  }

  // Aborted: the consumer must seek to the cursor.
  absl::Status RelayBatch() {
    ASSIGN_OR_RETURN(Batch batch, NextBatch());
    busy_ = busy_ || !batch.infos.empty();
    if (ElapsedNow() >= next_diagnosis_) {
      RETURN_IF_ERROR(Reload());  // notices a reset or a seek while the topic is idle
      ASSIGN_OR_RETURN(const Offsets ends, ReportProgress(batch.infos));
      if (joined_) RETURN_IF_ERROR(Diagnose(ends));
      next_diagnosis_ = next_report_;
    }
    RETURN_IF_ERROR(verifier_.CheckBatch(batch, stored_));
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
    callbacks.keep_alive = [&] {
      return ElapsedNow() >= next_report_ ? ReportProgress(remaining).status() : absl::OkStatus();
    };
    while (true) {
      const absl::Status status = forwarder_.Forward(std::span(batch.records).last(remaining.size()), callbacks);
      if (!absl::IsAborted(status)) return status;
      RETURN_IF_ERROR(Reload());
    }
  }

  // Also the health check: Poll reports no error while Kafka is down. Returns the ends of all partitions.
  absl::StatusOr<Offsets> ReportProgress(std::span<const RecordInfo> waiting) {
    const absl::Duration start = ElapsedNow();
    ASSIGN_OR_RETURN(Offsets ends, verifier_.CheckTopic(stored_));
    uint64_t lag = 0;
    Turns::Ends backlog;
    for (const auto& [partition, position] : owned_) {
      lag += std::max({ends[partition], consumer_.HighWatermark(partition), position.next}) - position.next;
      if (ends[partition] > position.next) backlog[partition] = ends[partition];
    }
    if (busy_ || (joined_ && backlog.empty())) history_.blindness = absl::OkStatus();
    turns_.SetBacklog(std::move(backlog));
    const absl::Time now = WallNow();
    absl::Time oldest = now;
    for (const RecordInfo& info : waiting) {
      if (info.timestamp_ms > 0) oldest = std::min(oldest, absl::FromUnixMillis(info.timestamp_ms));
    }
    if (joined_) context_.SetLag(lag, now - oldest);
    // With a distant cluster, reports become less frequent.
    next_report_ = ElapsedNow() + std::clamp(20 * (ElapsedNow() - start), absl::Seconds(1), absl::Seconds(3));
    RETURN_IF_ERROR(CommitOffsets());
    return ends;
  }

  // Requires a recent Reload, which shows the progress of other relays.
  absl::Status Diagnose(const Offsets& ends) {
    Commits commits;
    if (std::ssize(owned_) < partition_count_) {
      ASSIGN_OR_RETURN(commits, ReadGroup());
    }
    std::map<int32_t, PartitionState> partitions;
    for (const auto& [partition, end] : ends) {
      if (partition >= partition_count_) break;  // the group has yet to assign it
      const bool owned = owned_.contains(partition);
      partitions[partition] = {.next = stored_[partition].next,
                               .end = end,
                               .owned = owned,
                               .high_watermark = owned ? consumer_.HighWatermark(partition) : -1,
                               .commit = commits[partition]};
    }
    const Diagnosis diagnosis = watchdog_.Examine(group_, partitions, std::exchange(busy_, false));
    context_.SetWarning(diagnosis.warning);
    if (diagnosis.needs_reconnect) return history_.blindness = diagnosis.problem;
    forwarder_.SetProblem(diagnosis.problem.ok() ? history_.blindness : diagnosis.problem);
    return absl::OkStatus();
  }

  absl::Status CommitOffsets() {
    ASSIGN_OR_RETURN(std::string owner, context_.Owner());
    return consumer_.CommitOffsets(owned_, {std::move(owner), cursor_.version(), ++heartbeat_});
  }

  const SourceOptions& options_;
  SourceContext& context_;
  Topic& topic_;
  History& history_;
  const std::string group_;
  messages::Cursor cursor_;
  messages::Forwarder forwarder_;
  Consumer consumer_;
  ReadAhead ahead_{consumer_};
  Verifier verifier_;
  Watchdog watchdog_;
  Turns turns_;
  bool joined_ = false;
  bool busy_ = false;            // records have arrived since the last diagnosis
  int32_t partition_count_ = 0;  // at the last Seek
  uint64_t heartbeat_ = 0;
  Positions stored_;  // the cursor's value; a partition that it lacks starts at offset 0
  Positions owned_;   // the partitions of the last Seek, as far as this relay has committed them
  absl::Duration next_report_;
  absl::Duration next_diagnosis_;
};

}  // namespace

SourceFunction MakeSource(const SourceOptions& options) {
  return [options, history = std::make_shared<History>()](SourceContext& context) -> absl::Status {
    Topic topic;
    RETURN_IF_ERROR(topic.Open(options.kafka));
    return TopicSource(options, context, topic, *history).Run();
  };
}

}  // namespace penstock::relay::kafka
