#include "broker/core/usage/backfill.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "broker/core/usage/buckets.h"
#include "broker/core/usage/sizes.h"
#include "common/status.h"

namespace penstock::broker::usage {
namespace {

// The work of a lookup, and of a scanned key, expressed in bytes.
constexpr size_t kLookupCost = 2'048;
constexpr size_t kScannedKeyCost = 128;

}  // namespace

bool Backfill::Advance() {
  Coverage coverage = context_.state.coverage();
  absl::Status status;
  spent_ = 0;
  while (status.ok() && has_budget() && !coverage.complete()) {
    if (coverage.next_block != Coverage::kEnd) {
      status = CountNextBlock(&coverage);
    } else if (coverage.next_task != Coverage::kEnd) {
      status = CountRecords(&coverage);
    } else {
      status = CountHistory(&coverage);
    }
  }
  context_.state.SetCoverage(coverage);
  failed_ = !status.ok();
  if (failed_) context_.Unreadable(status, "counting stored bytes");
  return failed_ || coverage.complete();
}

absl::Status Backfill::CountNextBlock(Coverage* coverage) {
  // A compacted block is not in Family::kBlocks, but it has a state.
  const auto& states = context_.state.blocks();
  const auto touched = states.lower_bound(BlockId(coverage->next_block));
  BlockId id(std::min(coverage->start_block, touched == states.end() ? Coverage::kEnd : touched->first.value()));
  const auto take_first = [&](std::string_view key, std::string_view) {
    id = BlockId(Decoder(key.substr(1)).Big64());
    return false;
  };
  RETURN_IF_ERROR(context_.commit.Scan(Family::kBlocks, context_.keys.Block(BlockId(coverage->next_block)),
                                       context_.keys.Block(id), take_first));
  if (id.value() == coverage->start_block) {
    coverage->next_block = Coverage::kEnd;
    return absl::OkStatus();
  }
  spent_ += kLookupCost;
  const BlockState* state = context_.state.FindBlock(id);
  const auto block = context_.blocks.Load(id, state != nullptr && state->compacted);
  // NotFound: a batch in flight deletes it.
  if (!absl::IsNotFound(block.status())) RETURN_IF_ERROR(block.ok() ? CountSlots(**block, state) : block.status());
  coverage->next_block = id.value() + 1;
  return absl::OkStatus();
}

absl::Status Backfill::CountSlots(const TaskBlock& block, const BlockState* state) {
  spent_ += block.body().size();
  std::map<QueueId, int64_t> by_queue;
  for (uint32_t slot = 0; slot < block.slot_count(); ++slot) {
    if (state != nullptr && state->is_finished(slot)) continue;
    QueueId queue = block.lane_of(slot).queue;
    if (state != nullptr && state->is_gone(slot)) {  // it may have moved
      spent_ += kLookupCost;
      const TaskId task(context_.state.partition(), block.id().value(), slot);
      const auto record = context_.commit.Get(Family::kTasks, context_.keys.TaskRecord(task));
      if (!absl::IsNotFound(record.status())) RETURN_IF_ERROR(record.status());
      if (record.ok()) queue = QueueOfHead(*record, /*is_journal=*/false);
    }
    by_queue[queue] += SlotBytes(block.spec(slot).size());
  }
  for (const auto& [queue, bytes] : by_queue) context_.state.AddStoredBytes(queue, bytes);
  return absl::OkStatus();
}

absl::Status Backfill::CountRecords(Coverage* coverage) {
  std::map<std::pair<TaskId, bool>, std::pair<QueueId, int64_t>> groups;
  TaskId current;
  uint64_t next = Coverage::kEnd;
  const auto add = [&](std::string_view key, std::string_view value) {
    const RecordKey record = ParseRecordKey(key);
    if (record.task.block() >= coverage->start_block) return false;
    if (std::exchange(current, record.task) != record.task && !has_budget()) {
      next = record.task.value();
      return false;
    }
    spent_ += kScannedKeyCost + value.size();
    if (record.is_block()) return true;
    auto& [queue, bytes] = groups[{record.task, record.in_journal()}];
    bytes += RecordBytes(key, value);
    if (record.is_head()) queue = QueueOfHead(value, record.in_journal());
    return true;
  };
  RETURN_IF_ERROR(context_.commit.Scan(Family::kTasks, context_.keys.BeforeTask(TaskId(coverage->next_task)), "", add));
  for (const auto& [group, size] : groups) context_.state.AddStoredBytes(size.first, size.second);
  coverage->next_task = next;
  return absl::OkStatus();
}

absl::Status Backfill::CountHistory(Coverage* coverage) {
  std::vector<std::pair<std::string, std::string>> found;
  Coverage::HistoryPosition next{.bucket = Coverage::kEnd};
  std::optional<Coverage::HistoryPosition> current;
  const auto collect = [&](std::string_view key, std::string_view value) {
    const std::optional<HistoryAddress> address = Keys::AddressOfHistory(key);
    // Newer records end their queue's part of the bucket. They are skipped, or the scan might never catch up with them.
    // Detached values follow the shared records, and count with their entries.
    if (!address || address->sequence >= coverage->start_sequence) {
      next = {Keys::BucketOfHistory(key), address ? address->queue.value() + 1 : 1, 0};
    } else if (const auto position = Coverage::PositionOf(*address);
               std::exchange(current, position) != position && !has_budget()) {
      next = position;
    } else {
      spent_ += kScannedKeyCost + value.size();
      found.emplace_back(key, value);
      return true;
    }
    spent_ += kLookupCost;
    return false;
  };
  const auto [bucket, queue, sequence] = coverage->next_history;
  const std::string begin = context_.keys.History({static_cast<uint32_t>(bucket), sequence, QueueId(queue)});
  RETURN_IF_ERROR(context_.commit.Scan(Family::kHistory, begin, "", collect));
  for (const auto& [key, value] : found) CountStoredHistory(context_, key, value, 1);
  coverage->next_history = next;
  return absl::OkStatus();
}

}  // namespace penstock::broker::usage
