#ifndef PENSTOCK_BROKER_CORE_CACHE_BLOCK_CACHE_H_
#define PENSTOCK_BROKER_CORE_CACHE_BLOCK_CACHE_H_

#include <algorithm>
#include <cstdint>
#include <deque>
#include <list>
#include <memory>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "broker/core/cache/shelves.h"
#include "broker/core/cache/slot_copies.h"
#include "broker/core/state/core_state.h"
#include "broker/model/types.h"
#include "broker/storage/keys.h"
#include "broker/storage/store.h"
#include "broker/storage/task_block.h"

namespace penstock::broker {

// Blocks in memory, and parts of blocks: the least recently used go when there are more than `capacity` bytes, but
// never one that is not in the store yet. Of a block that is mostly done its rest stays for longer, for lanes that are
// behind the others. One that is read again and again is put on a shelf (shelves.h) or copied by slot (slot_copies.h).
// Engine's thread only.
class BlockCache {
 public:
  BlockCache(const StoreReader& store, const Keys& keys, CoreState& state, size_t capacity,
             const ShelfOptions& options = {})
      : options_(options),
        store_(store),
        keys_(keys),
        state_(state),
        capacity_(capacity),
        shelves_(store, keys, capacity / 2, options),
        copies_(store) {}

  // NotFound: the block's last task is finished. DataLoss: it cannot be read.
  absl::StatusOr<std::shared_ptr<const TaskBlock>> Load(BlockId id, bool compacted);
  // The same for who needs the tasks of one of its entries: it may be a part.
  absl::StatusOr<std::shared_ptr<const TaskBlock>> LoadEntry(BlockId id, LaneEntry entry);
  // The same for who needs one slot.
  absl::StatusOr<std::shared_ptr<const TaskBlock>> LoadSlot(BlockId id, uint32_t slot);
  // A block of the batch being built.
  void Insert(std::shared_ptr<const TaskBlock> block);
  // The block was replaced by a compacted one.
  void Erase(BlockId id);
  // The block leaves the store with this batch: from now on it is NotFound, though the store still has it for a moment.
  void Remove(BlockId id);
  // Discards all shelves and slot copies. False: not yet, because a version of a block up to `last` is not committed.
  bool ClearShelves(BlockId last);

  // Tasks are taken from blocks far apart.
  bool has_shelves() const { return !shelves_.empty(); }
  uint64_t shelved_tasks() const { return shelves_.collected_tasks(); }
  ShelfCounts shelf_counts() const {
    ShelfCounts counts = shelves_.counts();
    counts.slot_copies = copied_blocks_;
    return counts;
  }
  // How many were read from the store.
  uint64_t reads() const { return reads_; }
  // The total size of the whole blocks among them.
  uint64_t read_bytes() const { return read_bytes_; }

  // As CommitBuilder::Seal and Committed: blocks are pinned while their batch is in flight.
  void Seal();
  void Committed() { batches_.pop_front(); }

 private:
  using Block = std::shared_ptr<const TaskBlock>;
  struct Item {
    uint64_t key = 0;
    Block block;
  };
  using Recent = std::list<Item>;
  // Of a block, of its rest, and of its parts. The rest knows no finished tasks.
  static constexpr uint32_t kWhole = TaskId::kSlotsMax;
  static constexpr uint32_t kRest = kWhole + 1;
  static uint64_t KeyOf(BlockId id, uint32_t entry = kWhole) { return id.value() << (TaskId::kSlotBits + 1) | entry; }
  static uint32_t KindOf(uint64_t key) { return key & (2 * kWhole - 1); }
  struct Pool {
    Recent recent;  // the most recently used first
    size_t bytes = 0;
  };
  // Blocks give up half of what shelves take in memory, and keep half of their own.
  size_t room() const { return capacity_ - std::min(shelves_.memory_bytes(), capacity_) / 2; }
  Pool& PoolOf(uint64_t key) { return KindOf(key) == kWhole ? wholes_ : parts_; }
  Block Find(uint64_t key);
  // For who needs no finished task.
  Block FindUsable(BlockId id);
  void Keep(uint64_t key, Block block);
  // The same, and others make room.
  void Add(uint64_t key, Block block);
  void Erase(uint64_t key);
  // The least recently used goes; of a block its rest stays, if that is little.
  void Evict();
  bool IsRemoved(BlockId id) const;
  // Null: the shelf is lost. REQUIRES: the block is on one.
  Block LoadShelved(BlockId id, LaneEntry entry);
  // Of a part that was read from a shelf.
  void KeepPart(const Block& part, LaneEntry entry);
  // As Load. A block with tasks of several lanes that was read often goes onto a shelf.
  absl::StatusOr<Block> LoadAndShelve(BlockId id);
  absl::StatusOr<Block> LoadWhole(BlockId id);
  // `read` has been read for one of its slots.
  void CopyIfReread(const TaskBlock& read, uint32_t slot);

  const ShelfOptions options_;
  const StoreReader& store_;
  const Keys& keys_;
  CoreState& state_;
  const size_t capacity_;
  uint64_t reads_ = 0;
  uint64_t read_bytes_ = 0;
  Pool wholes_;
  // Rests and parts hold little but what is still needed, so whole blocks leave them half of the memory.
  Pool parts_;
  absl::flat_hash_map<uint64_t, Recent::iterator> index_;
  absl::flat_hash_map<BlockId, uint32_t> times_read_;  // of blocks of several lanes
  absl::flat_hash_map<BlockId, uint32_t> slot_reads_;  // of blocks without a copy
  Shelves shelves_;
  SlotCopies copies_;
  uint64_t copied_blocks_ = 0;
  struct Batch {
    std::vector<std::shared_ptr<const TaskBlock>> added;
    absl::flat_hash_set<BlockId> removed;
  };
  std::deque<Batch> batches_{1};  // in flight, and the one that is being built
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_CACHE_BLOCK_CACHE_H_
