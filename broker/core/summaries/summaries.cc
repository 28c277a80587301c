#include "broker/core/summaries/summaries.h"

#include <tuple>
#include <vector>

#include "broker/core/state/core_context.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

// These bound what a search reads of the blocks whose summary a crash has lost.
constexpr uint64_t kSummarizedBytesMax = 4 << 20;
constexpr uint64_t kLingeringBytesMax = 64 << 10;
constexpr size_t kSummariesPerSweep = 64;
constexpr size_t kBytesPerSweep = 512 << 10;

absl::StatusOr<BlockSummary> OpenSummary(std::string_view key, std::string_view value, QueueId wanted) {
  ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
  return BlockSummary::Parse(body, [wanted](QueueId queue) { return queue == wanted; });
}

}  // namespace

void BlockSummaries::Add(const TaskBlock& block) {
  if (open_.count == 0) {
    open_.first = block.id().value();
    open_.create_time = block.create_time();
  }
  QueueId previous;
  for (const TaskBlock::Entry& entry : block.entries()) {
    if (std::exchange(previous, entry.queue) != entry.queue) open_.queues[entry.queue].set(open_.count);
  }
  ++open_.count;
  open_.bytes += block.body().size();
  if (open_.count >= context_.options.summary_blocks || open_.bytes >= kSummarizedBytesMax) StoreOpen();
}

Time BlockSummaries::next_due() const {
  return open_.bytes > kLingeringBytesMax ? open_.create_time + linger_ : kNever;
}

void BlockSummaries::StoreOpen() {
  context_.PutBody(Family::kIndex, context_.keys.Summary(BlockId(open_.last())), open_.Encode());
  open_ = {};
  owed_checks_ += 2;
}

void BlockSummaries::NoteMove(TaskId task, QueueId queue) {
  if (open_.Covers(task.block())) {
    open_.queues[queue].set(task.block() - open_.first);
    return;
  }
  const std::pair move(task.block(), queue);
  if (std::exchange(last_move_, move) == move) return;
  if (const absl::Status status = UpdateStored(task.block(), queue); !status.ok()) {
    context_.Unreadable(status, "a block summary");
  }
}

absl::Status BlockSummaries::UpdateStored(uint64_t block, QueueId queue) {
  std::string key;
  std::string value;
  RETURN_IF_ERROR(context_.commit.Scan(Family::kIndex, context_.keys.Summary(BlockId(block)),
                                       context_.keys.Summary(BlockId(block + BlockSummary::kBlocksMax)),
                                       [&](std::string_view found_key, std::string_view found_value) {
                                         key = found_key;
                                         value = found_value;
                                         return false;
                                       }));
  if (key.empty()) return absl::OkStatus();
  absl::StatusOr<BlockSummary> summary = OpenSummary(key, value, queue);
  if (!summary.ok()) {
    context_.commit.Delete(Family::kIndex, key);  // it would lack this move if a replica repaired it
    return summary.status();
  }
  if (!summary->Covers(block) || summary->queues[queue].test(block - summary->first)) return absl::OkStatus();
  ASSIGN_OR_RETURN(BlockSummary whole, BlockSummary::Parse(std::string_view(value).substr(kEnvelopeBytes)));
  whole.queues[queue].set(block - whole.first);
  context_.PutBody(Family::kIndex, key, whole.Encode());
  return absl::OkStatus();
}

bool BlockSummaries::Sweep() {
  std::vector<std::pair<std::string, absl::StatusOr<BlockSummary>>> page;
  const std::string begin = sweep_cursor_.empty() ? context_.keys.First('b') : std::exchange(sweep_cursor_, "");
  const auto collect = [&](std::string_view key, std::string_view value) {
    page.emplace_back(key, OpenSummary(key, value, QueueId()));
    return page.size() <= kSummariesPerSweep;
  };
  const absl::Status scanned = context_.commit.Scan(Family::kIndex, begin, context_.keys.Past('b'), collect);
  if (!scanned.ok()) context_.Unreadable(scanned, "block summaries");
  size_t checked = 0;
  size_t deleted = 0;
  size_t bytes = 0;
  for (const auto& [key, summary] : page) {
    if (checked == kSummariesPerSweep || bytes >= kBytesPerSweep) {
      sweep_cursor_ = key;
      break;
    }
    ++checked;
    const absl::StatusOr<bool> needed = summary.ok() ? HasTasks(*summary, &bytes) : summary.status();
    if (!needed.ok()) context_.Unreadable(needed.status(), "a block summary, or its blocks");
    if (needed.value_or(false)) continue;
    context_.commit.Delete(Family::kIndex, key);
    ++deleted;
  }
  owed_checks_ = sweep_cursor_.empty() ? 0 : owed_checks_ - std::min(owed_checks_, checked);
  return sweep_cursor_.empty() || (owed_checks_ == 0 && 2 * deleted < checked);
}

absl::StatusOr<bool> BlockSummaries::HasTasks(const BlockSummary& summary, size_t* bytes) const {
  const Keys& keys = context_.keys;
  const BlockId first(summary.first);
  const BlockId end(summary.last() + 1);
  const auto touched = context_.state.blocks().lower_bound(first);
  if (touched != context_.state.blocks().end() && touched->first < end) return true;
  const auto first_key = [&keys](BlockId block) { return keys.BeforeTask(TaskId(keys.partition(), block.value(), 0)); };
  // The smallest values come first.
  for (const auto& [family, from, to] : {std::tuple(Family::kIndex, keys.Finishes(first), keys.Finishes(end)),
                                         std::tuple(Family::kIndex, keys.Outline(first), keys.Outline(end)),
                                         std::tuple(Family::kTasks, first_key(first), first_key(end)),
                                         std::tuple(Family::kBlocks, keys.Block(first), keys.Block(end))}) {
    bool found = false;
    RETURN_IF_ERROR(context_.commit.Scan(family, from, to, [&](std::string_view, std::string_view value) {
      *bytes += value.size();
      found = true;
      return false;
    }));
    if (found) return true;
  }
  return false;
}

}  // namespace penstock::broker
