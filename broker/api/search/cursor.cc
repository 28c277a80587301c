#include "broker/api/search/cursor.h"

#include "absl/strings/escaping.h"
#include "broker/api/fields.h"
#include "common/coding.h"
#include "common/text.h"

namespace penstock::broker::search {

std::string Cursor::ToString() const {
  std::string bytes;
  PutBig64(&bytes, filter_hash);
  for (size_t partition = 0; partition < partitions.size(); ++partition) {
    const Position& position = partitions[partition];
    if (position.before == Position().before) continue;
    PutVarint(&bytes, partition);
    PutVarint(&bytes, position.before);
    PutSigned(&bytes, position.reached);
  }
  return absl::BytesToHexString(bytes);
}

absl::StatusOr<Cursor> Cursor::Parse(std::string_view token, uint64_t filter_hash) {
  Cursor cursor = {filter_hash};
  if (token.empty()) return cursor;
  const bool is_hex = token.size() % 2 == 0 && token.find_first_not_of("0123456789abcdef") == std::string_view::npos;
  const std::string bytes = is_hex ? absl::HexStringToBytes(ToAbsl(token)) : "";
  Decoder decoder(bytes);
  bool valid = decoder.Big64() == filter_hash;
  while (valid && decoder.ok() && !decoder.done()) {
    const uint64_t partition = decoder.Varint();
    valid = partition < cursor.partitions.size();
    if (valid) cursor.partitions[partition] = {decoder.Varint(), decoder.Signed()};
  }
  if (valid && decoder.ok()) return cursor;
  return BadField(FieldPath("page_token"), "must be the next_page_token of a search with the same filter");
}

}  // namespace penstock::broker::search
