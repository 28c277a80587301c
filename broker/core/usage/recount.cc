#include "broker/core/usage/recount.h"

#include "broker/core/state/checkpoint.h"
#include "broker/core/usage/buckets.h"
#include "broker/core/usage/sizes.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::usage {

void Recount::AddRecord(std::string_view key, std::string_view value) {
  const RecordKey record = ParseRecordKey(key);
  if (record.is_block()) return;
  Group& group = groups_[{record.task, record.in_journal()}];
  if (record.is_head()) group.queue = QueueOfHead(value, record.in_journal());
  if (context_.state.coverage().HasRecords(record.task)) group.bytes += RecordBytes(key, value);
}

void Recount::AddFinished(const HistoryAddress& address, const FinishedTask& task) {
  if (!context_.state.coverage().HasHistory(address)) return;
  buckets_[{task.queue, address.bucket}] += StoredBytes(task);
}

void Recount::AddBlock(const TaskBlock& block) {
  const BlockState* state = context_.state.FindBlock(block.id());
  for (uint32_t slot = 0; slot < block.slot_count(); ++slot) {
    const TaskId task(context_.state.partition(), block.id().value(), slot);
    if (!context_.state.coverage().HasSlot(task) || (state != nullptr && state->is_finished(slot))) continue;
    const auto record = groups_.find({task, false});
    const QueueId queue = record != groups_.end() ? record->second.queue : block.lane_of(slot).queue;
    queues_[queue] += SlotBytes(block.spec(slot).size());
  }
}

std::vector<std::string> Recount::Compare(Time now) {
  for (const auto& [id, group] : groups_) queues_[group.queue] += group.bytes;
  // The history must match the bucket sizes, and the queue's total must include these.
  const auto add_bucket = [this](const BucketBytes& size) {
    buckets_[{size.queue, size.bucket}] -= size.bytes;
    queues_[size.queue] += size.bytes;
  };
  const auto read_bucket = [&](std::string_view key, std::string_view value) -> absl::Status {
    ASSIGN_OR_RETURN(const BucketBytes size, DecodeBucketBytes(key, value));
    add_bucket(size);
    return absl::OkStatus();
  };
  const absl::Status status =
      ScanEach(context_.commit, Family::kIndex, context_.keys.First('Y'), context_.keys.Past('Y'), read_bucket);
  if (!status.ok()) return {fmt::format("the size of a history bucket: {}", ToStd(status.message()))};

  std::vector<std::string> differences;
  for (const auto& [name, queue] : context_.state.queues()) {
    add_bucket({queue->totals.open_bucket, queue->id, queue->totals.open_bytes});
    if (queue->totals.bytes == queues_[queue->id]) continue;
    differences.push_back(
        fmt::format("queue {} counts {} stored bytes but has {}", name, queue->totals.bytes, queues_[queue->id]));
  }
  for (const auto& [position, uncounted] : buckets_) {
    const QueueState* queue = context_.state.FindQueue(position.first);
    if (uncounted == 0 || queue == nullptr || EndOfBucket(position.second) <= now) continue;
    differences.push_back(fmt::format("the stored bytes of queue {} in history bucket {} are off by {}", queue->name,
                                      position.second, -uncounted));
  }
  return differences;
}

}  // namespace penstock::broker::usage
