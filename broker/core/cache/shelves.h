#ifndef PENSTOCK_BROKER_CORE_CACHE_SHELVES_H_
#define PENSTOCK_BROKER_CORE_CACHE_SHELVES_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "broker/core/cache/scratch_pages.h"
#include "broker/core/cache/shelf.h"
#include "broker/model/types.h"
#include "broker/storage/keys.h"
#include "broker/storage/store.h"
#include "broker/storage/task_block.h"

namespace penstock::broker {

// The same tasks in another order. A block has the tasks that came together, of a thousand lanes and ten priorities
// perhaps; who works off one lane needs a few of each. So blocks that are read again and again are put on a shelf: some
// MiB of neighbours, whose tasks stand there priority by priority, and lane by lane. Then a read brings what a lane
// needs now and next, and what the lanes need that take turns with it.
//
// Shelves stand in a scratch file, and are lost with it: the blocks remain what counts. Engine's thread only.
class Shelves {
 public:
  using Block = std::shared_ptr<const TaskBlock>;
  using IsRemoved = absl::FunctionRef<bool(BlockId)>;

  // While there are shelves, up to `memory` bytes of their pages are kept in memory, and as many of lanes' pieces.
  Shelves(const StoreReader& store, const Keys& keys, size_t memory, const ShelfOptions& options)
      : options_(options), store_(store), keys_(keys), file_(store.MakeScratch(), memory), pieces_bytes_max_(memory) {}

  size_t memory_bytes() const {
    return file_.memory_bytes() + pieces_bytes_ + (builder_ == nullptr ? 0 : builder_->bytes());
  }

  // How many tasks were read for shelves so far.
  uint64_t collected_tasks() const { return collected_tasks_; }
  const ShelfCounts& counts() const { return counts_; }

  bool empty() const { return shelves_.empty(); }
  bool Has(BlockId block) const { return blocks_.contains(block); }
  // The block comes soon after those that were shelved last.
  bool IsNext(BlockId block) const { return next_ <= block && block < near_end_; }
  uint32_t ReadsToShelve(BlockId block) const { return IsNext(block) ? options_.reads_if_near : options_.reads; }
  // Makes a shelf of the block and those that follow it in the store, but for those of which `is_removed` is true. If
  // IsNext, the shelf begins behind the last one instead: gaps would become small shelves, with few tasks in a read.
  // While one is being built ahead, that goes a step further instead.
  void Fill(const Block& block, IsRemoved is_removed);
  // Once a batch. Where blocks have many priorities, the next shelves are built step by step before a lane comes to
  // them.
  void BuildAhead(IsRemoved is_removed);
  // The part of a block's entry. Null: it is on no shelf, or cannot be read.
  Block Read(BlockId block, LaneEntry entry);
  // The same without a search, if the part follows the one that its lane read last; else null. Its block may have
  // been removed since.
  Block ReadNext(BlockId block, LaneEntry entry);
  // The entry that a slot belongs to; nullopt: no shelf has the slot.
  std::optional<LaneEntry> EntryOf(BlockId block, uint32_t slot);
  // Its last task is finished.
  void Remove(BlockId block);
  // Discards all shelves, and frees their part of the scratch file.
  void Clear();

 private:
  using Extent = Shelf::Extent;
  using Place = Shelf::Place;
  // A lane's next parts on one shelf. The heads of lanes drift apart with the length of a backlog, until pages leave
  // the memory before a second lane comes to them. A piece is read once, however far its lane is from the others.
  struct Piece {
    uint64_t shelf = 0;
    size_t rows = 0;
    std::string bytes;  // their rows, then the parts
    size_t next_row = 0;
    size_t next_part = 0;  // where that row's part begins

    // Empty: none of the rows has that order.
    std::string_view Find(uint64_t order);
    // Empty: the last part was taken.
    BlockId next_block() const;
    // REQUIRES: there is one.
    std::string_view TakeNext();
  };

  // Makes the builder. False: the file takes nothing.
  bool Begin(BlockId first, size_t bytes_max);
  // Gives the builder a step's worth of the store's blocks. False: the shelf is full, or none follows.
  bool Collect(IsRemoved is_removed);
  // The builder's next step. After its last one it is gone.
  void Build(IsRemoved is_removed);
  // What was begun is given up, and nothing more is built ahead.
  void Abandon();
  // The bytes of a part, as ScratchPages::Read gives them.
  std::string_view FindPart(uint64_t place, uint64_t order);
  // Tells the file of the extent that has a part, and of those to which its lane comes next. Null: there is none.
  const Extent* Enter(uint64_t place, Shelf& shelf, uint64_t order);
  void Expect(uint64_t place, Extent* extent);
  // The row of that order, and some that follow it. Empty: there is none.
  std::string_view FindRows(uint64_t place, const Shelf& shelf, uint64_t order);
  // Gives the first part. `rows` are of one lane, and its parts are `size` bytes from `offset` on.
  std::string_view ReadPiece(uint64_t place, std::string_view rows, uint64_t offset, size_t size);
  void ForgetPieces();
  void FailWrite();

  const ShelfOptions options_;
  const StoreReader& store_;
  const Keys& keys_;
  ScratchPages file_;
  const size_t pieces_bytes_max_;
  size_t pieces_bytes_ = 0;
  absl::flat_hash_map<LaneId, Piece> pieces_;
  absl::flat_hash_map<BlockId, Place> blocks_;
  absl::btree_map<uint64_t, Shelf> shelves_;  // by where they begin
  uint64_t collected_tasks_ = 0;
  ShelfCounts counts_;
  BlockId next_;
  BlockId near_end_;
  std::unique_ptr<ShelfBuilder> builder_;
  BlockId uncollected_;   // where the builder goes on
  bool goes_on_ = false;  // the blocks behind the last shelf are worth building ahead
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_CACHE_SHELVES_H_
