#ifndef PENSTOCK_BROKER_CORE_CACHE_SLOT_COPIES_H_
#define PENSTOCK_BROKER_CORE_CACHE_SLOT_COPIES_H_

// Copies of blocks in a scratch file, from which a single slot can be read. They serve tasks that are needed in no
// particular order, such as reminders and retries.
//
//   copy = offset:4* part* padding   an offset for each slot and one for the end; zeros up to a whole page
//   part = crc32c:4 bytes            see TaskBlock::AppendPart

#include <cstdint>
#include <memory>

#include "absl/container/flat_hash_map.h"
#include "broker/storage/store.h"
#include "broker/storage/task_block.h"

namespace penstock::broker {

class SlotCopies {
 public:
  explicit SlotCopies(const StoreReader& store) : store_(store) {}

  // False if the file does not take it. REQUIRES: the block is no part, and has no copy.
  bool Add(const TaskBlock& block);
  // A part with only this slot. Null: the block has no copy, or the copy cannot be read.
  std::shared_ptr<const TaskBlock> Read(BlockId block, uint32_t slot);
  void Remove(BlockId block);
  void Clear();

 private:
  struct Copy {
    uint64_t place = 0;
    uint32_t size = 0;
    uint32_t slots = 0;
  };

  std::shared_ptr<const TaskBlock> ReadPart(const Copy& copy, uint32_t slot) const;

  const StoreReader& store_;
  std::shared_ptr<Scratch> file_;  // opened for the first copy
  uint64_t end_ = 0;
  absl::flat_hash_map<BlockId, Copy> copies_;
  std::shared_ptr<const TaskBlock> last_part_;  // one command often loads its task several times
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_CACHE_SLOT_COPIES_H_
