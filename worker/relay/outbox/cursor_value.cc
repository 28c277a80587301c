#include "worker/relay/outbox/cursor_value.h"

#include "absl/strings/numbers.h"
#include "common/coding.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::relay::outbox {
namespace {

constexpr std::string_view kCursorFormat = "outbox/1";
constexpr std::string_view kBatchLabel = ", batch ";
constexpr size_t kCursorValueMax = 64 << 10;

}  // namespace

std::string EncodeCursorValue(std::string_view identity, std::vector<RowKey>* keys) {
  std::string value;
  PutBytes(&value, kCursorFormat);
  PutBytes(&value, identity);
  size_t count = 0;
  for (const RowKey& key : *keys) {
    if (value.size() + 2 * kVarintBytesMax + key.uid.size() > kCursorValueMax) break;
    PutSigned(&value, key.id);
    PutBytes(&value, key.uid);
    ++count;
  }
  keys->resize(count);
  return value;
}

std::optional<std::vector<RowKey>> DecodeCursorValue(std::string_view identity, std::string_view value) {
  Decoder decoder(value);
  if (!value.empty() && (decoder.Bytes() != kCursorFormat || decoder.Bytes() != identity)) return std::nullopt;
  std::vector<RowKey> keys;
  while (!decoder.done()) keys.push_back({decoder.Signed(), std::string(decoder.Bytes())});
  if (!decoder.ok()) return std::nullopt;
  return keys;
}

std::string DescribeCursor(int64_t last_id, uint64_t batch) {
  if (batch == 0) return fmt::format("outbox row {}", last_id);
  return fmt::format("outbox row {}{}{}", last_id, kBatchLabel, batch);
}

uint64_t BatchOf(std::string_view description) {
  const size_t label = description.find(kBatchLabel);
  if (label == std::string_view::npos) return 0;
  uint64_t batch = 0;
  return absl::SimpleAtoi(ToAbsl(description.substr(label + kBatchLabel.size())), &batch) ? batch : 0;
}

}  // namespace penstock::relay::outbox
