#include "broker/compaction/manifest_keys.h"

#include "common/coding.h"

namespace penstock::broker::compaction {
namespace {

// RocksDB's db/log_format.h and db/dbformat.h.
constexpr size_t kLogBlockBytes = 32 << 10;
constexpr size_t kLogHeaderBytes = 7;
constexpr size_t kTrailerBytes = 8;  // the type, then the sequence number in little-endian order
constexpr char kTypeDeletion = 0;
constexpr char kTypeValue = 1;

constexpr size_t kKeyPrefixBytes = 1 + 1 + 4;

}  // namespace

std::set<std::string> FindApplicationKeys(std::string_view manifest, uint8_t partition) {
  // A record is interrupted only by the header at the start of a block.
  std::string joined;
  for (size_t at = kLogHeaderBytes; at < manifest.size(); at += kLogBlockBytes) {
    joined += manifest.substr(at, kLogBlockBytes - kLogHeaderBytes);
  }
  std::set<std::string> keys;
  for (std::string_view rest = joined; !rest.empty(); rest.remove_prefix(1)) {
    Decoder decoder(rest);
    const std::string_view key = decoder.Bytes();
    if (!decoder.ok() || key.size() <= kKeyPrefixBytes + kTrailerBytes) continue;
    if (static_cast<uint8_t>(key[0]) != partition || (key[1] != 'U' && key[1] != 'C')) continue;
    const size_t size = key.size() - kTrailerBytes;
    if (key[size] == kTypeValue || key[size] == kTypeDeletion) keys.emplace(key.substr(0, size));
  }
  return keys;
}

}  // namespace penstock::broker::compaction
