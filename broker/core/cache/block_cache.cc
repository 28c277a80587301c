#include "broker/core/cache/block_cache.h"

#include <algorithm>

#include "broker/storage/envelope.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

constexpr size_t kSlotsToKeep = 2;

}  // namespace

BlockCache::Block BlockCache::Find(uint64_t key) {
  const auto found = index_.find(key);
  if (found == index_.end()) return nullptr;
  Recent& recent = PoolOf(key).recent;
  recent.splice(recent.begin(), recent, found->second);
  return recent.front().block;
}

BlockCache::Block BlockCache::FindUsable(BlockId id) {
  if (Block block = Find(KeyOf(id))) return block;
  return Find(KeyOf(id, kRest));
}

bool BlockCache::IsRemoved(BlockId id) const {
  return std::any_of(batches_.begin(), batches_.end(), [id](const Batch& batch) { return batch.removed.contains(id); });
}

absl::StatusOr<std::shared_ptr<const TaskBlock>> BlockCache::Load(BlockId id, bool compacted) {
  if (Block block = Find(KeyOf(id))) return block;
  if (IsRemoved(id)) return absl::NotFoundError("the block's last task is finished");
  // Evicted before its batch was in the store? The newest wins: a block may have been compacted.
  for (auto batch = batches_.rbegin(); batch != batches_.rend(); ++batch) {
    for (auto block = batch->added.rbegin(); block != batch->added.rend(); ++block) {
      if ((*block)->id() == id) return *block;
    }
  }
  ++reads_;
  const std::string key = compacted ? keys_.CompactedBlock(id) : keys_.Block(id);
  ASSIGN_OR_RETURN(std::string value, store_.Get(compacted ? Family::kTasks : Family::kBlocks, key));
  RETURN_IF_ERROR(OpenValue(key, value).status());
  value.erase(0, kEnvelopeBytes);
  read_bytes_ += value.size();
  ASSIGN_OR_RETURN(std::shared_ptr<const TaskBlock> block, TaskBlock::Parse(std::move(value)));
  Add(KeyOf(id), block);
  return block;
}

absl::StatusOr<std::shared_ptr<const TaskBlock>> BlockCache::LoadEntry(BlockId id, LaneEntry entry) {
  if (has_shelves()) {
    state_.ExpectBlock(id);
    // A block that has a state was not removed.
    if (Block part = shelves_.ReadNext(id, entry); part != nullptr && state_.FindBlock(id) != nullptr) {
      KeepPart(part, entry);
      return part;
    }
  }
  if (Block block = FindUsable(id)) return block;
  // Of a block that was removed no part is looked for: it is on no shelf.
  if (Block part = shelves_.Has(id) ? LoadShelved(id, entry) : nullptr) return part;
  return LoadAndShelve(id);
}

absl::StatusOr<std::shared_ptr<const TaskBlock>> BlockCache::LoadSlot(BlockId id, uint32_t slot) {
  if (Block block = FindUsable(id); block != nullptr && block->Knows(slot)) return block;
  if (Block part = copies_.Read(id, slot)) return part;
  const uint64_t reads = reads_;
  const std::optional<LaneEntry> entry = shelves_.EntryOf(id, slot);
  Block block = entry ? LoadShelved(id, *entry) : nullptr;
  if (block == nullptr || !block->Knows(slot)) {
    ASSIGN_OR_RETURN(block, LoadWhole(id));
  }
  if (reads_ > reads && block->Knows(slot)) CopyIfReread(*block, slot);
  return block;
}

void BlockCache::CopyIfReread(const TaskBlock& read, uint32_t slot) {
  const size_t needed = read.spec(slot).size();
  if (read.body().size() < 3 * needed + options_.unneeded_bytes_to_copy) return;
  if (++slot_reads_[read.id()] < options_.reads_to_copy) return;
  slot_reads_.erase(read.id());
  const absl::StatusOr<Block> whole = LoadWhole(read.id());  // who needs the whole block reports an error
  if (whole.ok() && copies_.Add(**whole)) ++copied_blocks_;
}

absl::StatusOr<BlockCache::Block> BlockCache::LoadWhole(BlockId id) {
  const BlockState* state = state_.FindBlock(id);
  return Load(id, state != nullptr && state->compacted);
}

BlockCache::Block BlockCache::LoadShelved(BlockId id, LaneEntry entry) {
  if (Block part = Find(KeyOf(id, entry.number))) return part;
  Block part = shelves_.Read(id, entry);
  if (part != nullptr) KeepPart(part, entry);
  return part;
}

void BlockCache::KeepPart(const Block& part, LaneEntry entry) {
  ++reads_;
  // The part of a few tasks is needed once or twice, and its page is still there then.
  if (part->part_slots().size() > kSlotsToKeep) Add(KeyOf(part->id(), entry.number), part);
}

absl::StatusOr<BlockCache::Block> BlockCache::LoadAndShelve(BlockId id) {
  const uint64_t reads = reads_;
  ASSIGN_OR_RETURN(Block block, LoadWhole(id));
  if (reads_ > reads && block->entries().size() > 1 && ++times_read_[id] >= shelves_.ReadsToShelve(id)) {
    shelves_.Fill(block, [this](BlockId other) { return IsRemoved(other); });
  }
  return block;
}

void BlockCache::Seal() {
  if (has_shelves()) shelves_.BuildAhead([this](BlockId id) { return IsRemoved(id); });
  batches_.emplace_back();
}

void BlockCache::Insert(std::shared_ptr<const TaskBlock> block) {
  batches_.back().added.push_back(block);
  const uint64_t key = KeyOf(block->id());
  Add(key, std::move(block));
}

void BlockCache::Keep(uint64_t key, Block block) {
  Erase(key);
  Pool& pool = PoolOf(key);
  pool.bytes += block->memory_bytes();
  pool.recent.push_front({key, std::move(block)});
  index_[key] = pool.recent.begin();
}

void BlockCache::Add(uint64_t key, Block block) {
  Keep(key, std::move(block));
  while (wholes_.bytes + parts_.bytes > room() && index_.size() > 1) Evict();
}

void BlockCache::Evict() {
  const auto is_left_over = [this](const Item& part) {
    return KindOf(part.key) != kRest && !shelves_.Has(part.block->id());
  };
  const bool of_parts = !parts_.recent.empty() &&
                        (parts_.bytes > room() / 2 || wholes_.recent.size() <= 1 || is_left_over(parts_.recent.back()));
  const auto [key, block] = (of_parts ? parts_ : wholes_).recent.back();
  Erase(key);
  if (KindOf(key) != kWhole && KindOf(key) != kRest) return;
  const BlockState* state = state_.FindBlock(block->id());
  if (state == nullptr || 3 * size_t{state->alive} > (of_parts ? block->part_slots().size() : state->total)) return;
  if (Block rest = block->Rest([state](uint32_t slot) { return state->is_finished(slot); })) {
    Keep(KeyOf(block->id(), kRest), std::move(rest));
  }
}

bool BlockCache::ClearShelves(BlockId last) {
  for (const Batch& batch : batches_) {
    for (const Block& block : batch.added) {
      if (block->id() <= last) return false;
    }
  }
  shelves_.Clear();
  copies_.Clear();
  return true;
}

void BlockCache::Remove(BlockId id) {
  batches_.back().removed.insert(id);
  times_read_.erase(id);
  slot_reads_.erase(id);
  shelves_.Remove(id);
  Erase(id);
}

void BlockCache::Erase(uint64_t key) {
  const auto found = index_.find(key);
  if (found == index_.end()) return;
  Pool& pool = PoolOf(key);
  pool.bytes -= found->second->block->memory_bytes();
  pool.recent.erase(found->second);
  index_.erase(found);
}

void BlockCache::Erase(BlockId id) {
  Erase(KeyOf(id));
  Erase(KeyOf(id, kRest));
  copies_.Remove(id);
}

}  // namespace penstock::broker
