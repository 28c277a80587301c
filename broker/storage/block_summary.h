#ifndef PENSTOCK_BROKER_STORAGE_BLOCK_SUMMARY_H_
#define PENSTOCK_BROKER_STORAGE_BLOCK_SUMMARY_H_

// A summary says which of some consecutive blocks have, or had, tasks of which queue, so that a search can skip the
// others. Summaries are optional: a search reads the blocks that none covers.
//
//   summary = varint(first block) varint(blocks) signed(create time of the first) varint(bytes of the blocks) queue*
//   queue   = varint(queue) bytes(bitmap of its blocks, lowest bit first)

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "broker/model/types.h"

namespace penstock::broker {

struct BlockSummary {
  static constexpr size_t kBlocksMax = 256;
  using Blocks = std::bitset<kBlocksMax>;  // from `first` on

  uint64_t first = 0;
  uint64_t count = 0;
  Time create_time = 0;
  uint64_t bytes = 0;
  absl::flat_hash_map<QueueId, Blocks> queues;

  uint64_t last() const { return first + count - 1; }
  bool Covers(uint64_t block) const { return first <= block && block - first < count; }

  // REQUIRES: count > 0.
  std::string Encode() const;
  // Keeps only the queues that `wanted` accepts. DataLoss if it is corrupt.
  static absl::StatusOr<BlockSummary> Parse(std::string_view body, absl::FunctionRef<bool(QueueId)> wanted);
  static absl::StatusOr<BlockSummary> Parse(std::string_view body);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_BLOCK_SUMMARY_H_
