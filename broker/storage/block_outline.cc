#include "broker/storage/block_outline.h"

#include "broker/storage/payload_preview.h"
#include "common/coding.h"
#include "common/status.h"

namespace penstock::broker {

std::string EncodeOutline(const TaskBlock& block) {
  constexpr size_t kReductionMin = 8;
  const size_t bytes_max = block.body().size() / kReductionMin;
  if (!MayHaveOutline(block) || block.slot_count() * kPayloadPreviewBytes > bytes_max) return "";
  std::string omitted;
  SpecPreview preview;
  const std::string body = block.Rewrite([&](uint32_t slot) -> std::optional<std::string_view> {
    preview = CutPayload(block.spec(slot));
    PutVarint(&omitted, preview.rest.size());
    return preview.spec;
  });
  if (body.size() > bytes_max) return "";
  std::string outline;
  PutBytes(&outline, omitted);
  return outline + body;
}

absl::StatusOr<BlockOutline> BlockOutline::Parse(std::string_view body) {
  Decoder decoder(body);
  Decoder omitted(decoder.Bytes());
  BlockOutline outline;
  ASSIGN_OR_RETURN(outline.block, TaskBlock::Parse(std::string(decoder.rest())));
  while (!omitted.done()) outline.omitted_bytes.push_back(omitted.Varint());
  if (!omitted.ok() || outline.omitted_bytes.size() != outline.block->slot_count()) {
    return absl::DataLossError("a block's outline is corrupt");
  }
  return outline;
}

}  // namespace penstock::broker
