#include "broker/storage/block_summary.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "common/coding.h"

namespace penstock::broker {

std::string BlockSummary::Encode() const {
  std::string body;
  PutVarint(&body, first);
  PutVarint(&body, count);
  PutSigned(&body, create_time);
  PutVarint(&body, bytes);
  std::vector<std::pair<QueueId, Blocks>> sorted(queues.begin(), queues.end());
  std::ranges::sort(sorted, [](const auto& a, const auto& b) { return a.first < b.first; });
  std::string bitmap;
  for (auto& [queue, blocks] : sorted) {
    bitmap.clear();
    for (; blocks.any(); blocks >>= 8) bitmap.push_back(static_cast<char>((blocks & Blocks(0xff)).to_ulong()));
    PutVarint(&body, queue.value());
    PutBytes(&body, bitmap);
  }
  return body;
}

absl::StatusOr<BlockSummary> BlockSummary::Parse(std::string_view body, absl::FunctionRef<bool(QueueId)> wanted) {
  Decoder decoder(body);
  BlockSummary summary;
  summary.first = decoder.Varint();
  summary.count = decoder.Varint();
  summary.create_time = decoder.Signed();
  summary.bytes = decoder.Varint();
  while (!decoder.done()) {
    const QueueId queue(static_cast<uint32_t>(decoder.Varint()));
    const std::string_view bitmap = decoder.Bytes();
    if (!wanted(queue)) continue;
    Blocks& blocks = summary.queues[queue];
    for (size_t i = bitmap.size(); i-- > 0;) blocks = blocks << 8 | Blocks(static_cast<uint8_t>(bitmap[i]));
  }
  if (!decoder.ok() || summary.count == 0 || summary.count > kBlocksMax) {
    return absl::DataLossError("a block summary is corrupt");
  }
  return summary;
}

absl::StatusOr<BlockSummary> BlockSummary::Parse(std::string_view body) {
  return Parse(body, [](QueueId) { return true; });
}

}  // namespace penstock::broker
