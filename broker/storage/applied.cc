#include "broker/storage/applied.h"

#include <xxhash.h>

#include "broker/storage/envelope.h"
#include "common/coding.h"
#include "common/status.h"

namespace penstock::broker {

std::string AppliedKey(uint8_t partition) {
  std::string key(1, static_cast<char>(partition));
  return key.append("applied");
}

std::string EncodeApplied(std::string_view key, const Applied& applied) {
  std::string value(kEnvelopeBytes, '\0');
  PutVarint(&value, applied.sequence);
  PutVarint(&value, applied.epoch);
  PutSigned(&value, applied.time_micros);
  PutBig64(&value, applied.hash);
  value += applied.rest;
  SealValueInPlace(key, &value);
  return value;
}

absl::StatusOr<Applied> DecodeApplied(std::string_view key, std::string_view value) {
  ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
  Decoder decoder(body);
  Applied applied;
  applied.sequence = decoder.Varint();
  applied.epoch = decoder.Varint();
  applied.time_micros = decoder.Signed();
  applied.hash = decoder.Big64();
  if (!decoder.ok()) return absl::DataLossError("the record of the last commit is truncated");
  applied.rest = std::string(decoder.rest());
  return applied;
}

absl::StatusOr<Applied> ReadApplied(const StoreReader& store, uint8_t partition) {
  const std::string key = AppliedKey(partition);
  const auto value = store.Get(Family::kMeta, key);
  if (absl::IsNotFound(value.status())) return Applied();
  RETURN_IF_ERROR(value.status());
  return DecodeApplied(key, *value);
}

absl::StatusOr<std::optional<uint8_t>> PartitionOf(const StoreReader& store) {
  std::optional<uint8_t> partition;
  // A store that was salvaged may have lost whole families. These two begin their keys with the partition.
  for (const Family family : {Family::kMeta, Family::kBlocks}) {
    RETURN_IF_ERROR(store.Scan(family, "", "", [&](std::string_view key, std::string_view) {
      if (!key.empty()) partition = static_cast<uint8_t>(key[0]);
      return false;
    }));
    if (partition) break;
  }
  return partition;
}

uint64_t ChainHash(uint64_t previous, uint64_t sequence, std::string_view operations) {
  std::string head;
  PutBig64(&head, previous);
  PutBig64(&head, sequence);
  return XXH3_64bits_withSeed(operations.data(), operations.size(), XXH3_64bits(head.data(), head.size()));
}

}  // namespace penstock::broker
