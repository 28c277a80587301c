#ifndef PENSTOCK_BROKER_CORE_STATE_SHELVES_H_
#define PENSTOCK_BROKER_CORE_STATE_SHELVES_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "broker/model/types.h"
#include "broker/storage/keys.h"
#include "broker/storage/store.h"
#include "broker/storage/task_block.h"

namespace penstock::broker {

// The same tasks in another order. A block has the tasks that came together, of a thousand lanes perhaps; who works off
// one lane needs a few of each. So blocks that are read again and again are put on a shelf: some MiB of neighbours,
// whose tasks stand there lane by lane, each lane's one behind the other. Then a lane reads what it needs, and as much
// of what it will need next as is worth a read, however many lanes there are.
//
// Shelves stand in a scratch file, and are lost with it: the blocks remain what counts. Engine's thread only.
//
//   shelf = table* part*            a table for each block
//   table = (offset:4 reach:4)* entry:2* padding
//           for each entry where its part begins in the shelf, and how many bytes its lane has from there on; the entry
//           of each slot; zeros up to a multiple of 8
//   part  = see TaskBlock::AppendPart; by lane, then by block
class Shelves {
 public:
  using Block = std::shared_ptr<const TaskBlock>;

  Shelves(const StoreReader& store, const Keys& keys) : store_(store), keys_(keys), scratch_(store.MakeScratch()) {}

  bool Has(BlockId block) const { return blocks_.contains(block); }
  // The block comes soon after those that were shelved last.
  bool IsNext(BlockId block) const { return next_ <= block && block < near_end_; }
  // Makes a shelf of the block and those that follow it in the store, but for those of which `is_removed` is true. If
  // IsNext, the shelf begins behind the last one instead: gaps would become small shelves, with few tasks in a read.
  void Fill(const Block& block, absl::FunctionRef<bool(BlockId)> is_removed);
  // The part of a block's entry, and behind it up to about `bytes` of what its lane has next. Empty: it cannot be read.
  // REQUIRES: Has(block).
  std::vector<Block> Read(BlockId block, uint32_t entry, size_t bytes);
  // The entry that a slot belongs to; nullopt: no shelf has the slot.
  std::optional<uint32_t> EntryOf(BlockId block, uint32_t slot);
  // Its last task is finished.
  void Remove(BlockId block);

 private:
  struct Shelf {
    uint64_t size = 0;
    uint32_t blocks = 0;  // that are still needed
  };
  struct Place {
    uint64_t shelf = 0;
    uint32_t table = 0;    // from there
    uint32_t entries = 0;  // in the block's directory
    uint32_t slots = 0;
  };
  // A piece of a shelf's tables in memory, which saves every second read.
  struct Page {
    uint64_t place = UINT64_MAX;
    std::string bytes;
  };

  std::vector<Block> Collect(std::vector<Block> blocks, BlockId from,
                             absl::FunctionRef<bool(BlockId)> is_removed) const;
  // What stands at `offset` of a block's table; empty if it cannot be read.
  Decoder ReadTable(const Place& place, size_t offset);
  // The scratch file has given up.
  void Clear();

  const StoreReader& store_;
  const Keys& keys_;
  const std::shared_ptr<Scratch> scratch_;  // null: there is none, nor any shelf
  absl::flat_hash_map<BlockId, Place> blocks_;
  absl::btree_map<uint64_t, Shelf> shelves_;  // by where they begin
  std::vector<Page> pages_;                   // by a hash of their place; none without shelves
  BlockId next_;
  BlockId near_end_;
  std::string buffer_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_STATE_SHELVES_H_
