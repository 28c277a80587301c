#ifndef PENSTOCK_BROKER_CORE_CACHE_SHELF_H_
#define PENSTOCK_BROKER_CORE_CACHE_SHELF_H_

// One of the shelves (shelves.h): how it stands in the scratch file, and how it is built.
//
//   shelf = row* slot* part* padding   zeros up to a whole page
//   row   = order:8 offset:4 size:4    one for each part, sorted as they are: a lane's rows stand together too
//   slot  = order:8                    block by block: the part that has each slot
//   order = level:4 lane:32 block:12 entry:16, in bits; blocks are numbered on their shelf
//   part  = crc32c:4 bytes             see TaskBlock::AppendPart

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_set.h"
#include "broker/core/cache/scratch_pages.h"
#include "broker/core/cache/shelf_options.h"
#include "broker/model/lane_key.h"
#include "broker/model/types.h"
#include "broker/storage/task_block.h"
#include "common/coding.h"

namespace penstock::broker {

// An entry of a block's directory, with what shelves sort it by.
struct LaneEntry {
  LaneEntry(LaneId of, const LaneKey& key, uint32_t entry)
      : lane(of), level(key.fifo ? kFifoLevel : key.priority), number(static_cast<uint16_t>(entry)) {}
  LaneEntry() = default;

  // A FIFO key's lane has tasks of all priorities.
  static constexpr uint8_t kFifoLevel = 0xf;

  LaneId lane;
  uint8_t level = 0;  // its priority, or kFifoLevel
  uint16_t number = 0;
};

inline constexpr size_t kShelfBlocks = 1 << 12;
inline constexpr size_t kChecksumBytes = 4;
inline constexpr size_t kOrderBytes = 8;
inline constexpr size_t kRowBytes = 16;
inline constexpr size_t kRowsPerMark = 64;

struct StoredRow {
  explicit StoredRow(std::string_view row) : StoredRow(Decoder(row)) {}
  explicit StoredRow(Decoder row) : order(row.Big64()), offset(row.Big32()), size(row.Big32()) {}
  uint64_t order;
  uint64_t offset;
  uint64_t size;
};

inline uint64_t OrderOf(LaneEntry entry, uint64_t block) {
  return uint64_t{entry.level} << 60 | uint64_t{entry.lane.value()} << 28 | block << 16 | entry.number;
}

inline size_t BlockOfOrder(uint64_t order) { return (order >> 16) % kShelfBlocks; }

inline LaneEntry EntryOfOrder(uint64_t order) {
  LaneEntry entry;
  entry.level = static_cast<uint8_t>(order >> 60);
  entry.lane = LaneId(static_cast<uint32_t>(order >> 28));
  entry.number = static_cast<uint16_t>(order);
  return entry;
}

inline bool HaveOneLevel(uint64_t order, uint64_t other) {
  return EntryOfOrder(order).level == EntryOfOrder(other).level;
}
inline bool HaveOneLane(uint64_t order, uint64_t other) { return EntryOfOrder(order).lane == EntryOfOrder(other).lane; }

// A part with its checksum.
void AppendCheckedPart(const TaskBlock& block, uint32_t entry, absl::Span<const uint16_t> slots, std::string* out);
// Null: it is corrupt.
std::shared_ptr<const TaskBlock> ParseCheckedPart(std::string_view stored);

// Brings their beginning into the processor's cache, while other work goes on.
inline void FetchParts(std::string_view parts) {
  constexpr size_t kLineBytes = 64;
  constexpr size_t kBytesMax = 12 * kLineBytes;
  for (size_t at = 0; at < std::min(parts.size(), kBytesMax); at += kLineBytes) __builtin_prefetch(&parts[at]);
}

// What stays in memory of a shelf.
struct Shelf {
  // Neighbouring parts of one level, and their rows. Where a shelf has left the kernel's cache, the disk is asked for
  // whole extents.
  struct Extent {
    uint64_t order = 0;  // of its first part
    uint32_t first_row = 0;
    uint32_t rows = 0;
    uint32_t offset = 0;
    uint32_t size = 0;
    uint32_t lanes = 0;
    bool is_expected = false;  // the file was told of it
    bool is_entered = false;   // a lane has read from it
  };
  // Where a block stands.
  struct Place {
    uint64_t shelf = 0;
    uint32_t number = 0;      // of the block on it
    uint32_t first_slot = 0;  // among the shelf's
    uint32_t slots = 0;
  };

  uint64_t size = 0;
  uint32_t blocks = 0;  // that are still needed
  uint32_t rows = 0;
  std::vector<uint64_t> marks;  // the order of every kRowsPerMark-th row
  std::vector<Extent> extents;
  bool is_entered = false;  // one of them is

  // The one in which a part of that order would stand. Null: the shelf has nothing of its level.
  Extent* ExtentOf(uint64_t order);
};

// Cuts blocks into parts while they are in the processor's cache, and writes the parts in their order.
class ShelfBuilder {
 public:
  // The shelf begins at `place` of its file, and takes at most `bytes_max` of blocks.
  ShelfBuilder(uint64_t place, size_t bytes_max, const ShelfOptions& options = {})
      : options_(options), place_(place), bytes_max_(bytes_max) {}

  uint64_t place() const { return place_; }
  size_t bytes() const { return parts_bytes_; }
  const absl::btree_map<BlockId, Shelf::Place>& blocks() const { return blocks_; }
  // How many levels its blocks have on average.
  size_t levels() const { return parts_.empty() ? 0 : levels_ / parts_.size(); }

  bool HasRoom(size_t bytes) const;
  // REQUIRES: !is_closed().
  void Add(const TaskBlock& block);
  // The block's parts stay, but nothing leads to them.
  void Remove(BlockId block) { blocks_.erase(block); }
  // No more blocks come.
  void Close();
  bool is_closed() const { return is_closed_; }

  // Writes about `bytes` more. False: the file has not taken them. REQUIRES: is_closed().
  bool Write(ScratchPages& file, size_t bytes);
  bool is_written() const { return is_closed() && next_row_ == rows_.size(); }
  // Its size says how far the writes may have come.
  Shelf& shelf() { return shelf_; }

 private:
  struct Row {
    uint64_t order = 0;
    uint32_t offset = 0;  // in its block's parts
    uint32_t size = 0;
  };

  std::string_view PartOf(const Row& row) const;
  void AddToExtents(size_t row, uint64_t offset);
  bool WritePages(ScratchPages& file);

  const ShelfOptions options_;
  const uint64_t place_;
  const size_t bytes_max_;
  Shelf shelf_;
  absl::btree_map<BlockId, Shelf::Place> blocks_;
  std::vector<Row> rows_;
  std::vector<uint64_t> slots_;
  // Each block has a string of its own, so that nothing is copied as the shelf grows.
  std::vector<std::string> parts_;
  size_t parts_bytes_ = 0;
  size_t levels_ = 0;                  // summed up over the blocks
  absl::flat_hash_set<LaneId> lanes_;  // as many as make a difference
  bool is_closed_ = false;
  std::string unwritten_;
  size_t next_row_ = 0;  // whose part is written next
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_CACHE_SHELF_H_
