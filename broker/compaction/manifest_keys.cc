#include "broker/compaction/manifest_keys.h"

#include <vector>

#include "common/coding.h"

namespace penstock::broker::compaction {
namespace {

// RocksDB's db/log_format.h, db/dbformat.h and db/version_edit.h.
constexpr size_t kLogBlockBytes = 32 << 10;
constexpr size_t kLogHeaderBytes = 7;
constexpr size_t kTrailerBytes = 8;  // the type, then the sequence number in little-endian order
constexpr uint8_t kNewFileTag = 103;
constexpr uint64_t kLevelsMax = 16;

constexpr size_t kKeyPrefixBytes = 1 + 1 + 4;

// The first and last key of a table file, if `input` starts with the edit that adds it.
std::vector<std::string_view> DecodeFileBounds(std::string_view input) {
  Decoder decoder(input);
  if (decoder.Byte() != kNewFileTag || decoder.Varint() >= kLevelsMax) return {};
  decoder.Varint();  // the file's number
  decoder.Varint();  // its size
  std::string_view first = decoder.Bytes();
  std::string_view last = decoder.Bytes();
  if (!decoder.ok() || first.size() < kTrailerBytes || last.size() < kTrailerBytes) return {};
  first.remove_suffix(kTrailerBytes);
  last.remove_suffix(kTrailerBytes);
  if (first > last) return {};
  return {first, last};
}

bool IsApplicationKey(std::string_view key, uint8_t partition) {
  return key.size() > kKeyPrefixBytes && static_cast<uint8_t>(key[0]) == partition && (key[1] == 'U' || key[1] == 'C');
}

}  // namespace

std::set<std::string> FindApplicationKeys(std::string_view manifest, uint8_t partition) {
  // A record is interrupted only by the header at the start of a block.
  std::string joined;
  for (size_t at = kLogHeaderBytes; at < manifest.size(); at += kLogBlockBytes) {
    joined += manifest.substr(at, kLogBlockBytes - kLogHeaderBytes);
  }
  std::set<std::string> keys;
  for (std::string_view rest = joined; !rest.empty(); rest.remove_prefix(1)) {
    for (const std::string_view key : DecodeFileBounds(rest)) {
      if (IsApplicationKey(key, partition)) keys.emplace(key);
    }
  }
  return keys;
}

}  // namespace penstock::broker::compaction
