#include "common/coding.h"

namespace penstock {

void PutLongVarint(std::string* out, uint64_t value) {
  if (value >> 56 != 0) {
    out->push_back(static_cast<char>(value | 0x80));
    return PutLongVarint(out, value >> 7);
  }
  // Seven bits go into each byte, all at once: bytes that were stored one by one would hold up their copy.
  const auto size = static_cast<size_t>(std::bit_width(value | 1) + 6) / 7;
  value = (value & 0x000000000fffffff) | (value & 0x00fffffff0000000) << 4;
  value = (value & 0x00003fff00003fff) | (value & 0x0fffc0000fffc000) << 2;
  value = (value & 0x007f007f007f007f) | (value & 0x3f803f803f803f80) << 1;
  value |= uint64_t{0x0080808080808080} >> 8 * (8 - size);
  char buffer[sizeof value];
  WriteBigEndian(buffer, __builtin_bswap64(value), sizeof value);
  out->append(buffer, size);
}

uint64_t Decoder::LongVarint() {
  uint64_t value = 0;
  for (size_t i = 0; i < input_.size() && i < 10; ++i) {
    const uint64_t byte = static_cast<unsigned char>(input_[i]);
    if (i == 9 && byte > 1) break;  // more than 64 bits
    value |= (byte & 0x7f) << (7 * i);
    if (byte < 0x80) {
      input_.remove_prefix(i + 1);
      return value;
    }
  }
  Fail();
  return 0;
}

std::string_view Decoder::Raw(uint64_t size) {
  if (size > input_.size()) {
    Fail();
    return {};
  }
  std::string_view bytes = input_.substr(0, size);
  input_.remove_prefix(size);
  return bytes;
}

}  // namespace penstock
