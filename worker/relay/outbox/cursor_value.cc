#include "worker/relay/outbox/cursor_value.h"

#include "common/coding.h"

namespace penstock::relay::outbox {
namespace {

constexpr std::string_view kCursorFormat = "outbox/1";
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

}  // namespace penstock::relay::outbox
