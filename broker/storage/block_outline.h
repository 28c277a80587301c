#ifndef PENSTOCK_BROKER_STORAGE_BLOCK_OUTLINE_H_
#define PENSTOCK_BROKER_STORAGE_BLOCK_OUTLINE_H_

// An outline is a copy of a block of large tasks with previews in place of their payloads. Lists read it instead of the
// block. It is optional, and is deleted when its block is deleted or compacted.
//
//   outline = bytes(varint(omitted bytes of a slot's payload)*) block

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/storage/task_block.h"

namespace penstock::broker {

// No block with more slots has an outline. Part of the storage format.
inline constexpr uint32_t kOutlineSlotsMax = 16;

// Part of the storage format. A part does not know the size of its block.
inline bool MayHaveOutline(const TaskBlock& block) {
  constexpr size_t kBlockBytesMin = 16 << 10;
  return block.slot_count() <= kOutlineSlotsMax &&
         (block.body().size() >= kBlockBytesMin || !block.part_slots().empty());
}

// Empty if an outline would save little. REQUIRES: not a part.
std::string EncodeOutline(const TaskBlock& block);

struct BlockOutline {
  std::shared_ptr<const TaskBlock> block;
  std::vector<uint64_t> omitted_bytes = {};  // by slot; empty: the block is complete

  // DataLoss if it is corrupt.
  static absl::StatusOr<BlockOutline> Parse(std::string_view body);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_BLOCK_OUTLINE_H_
