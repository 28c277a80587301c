#include "common/coding.h"

namespace penstock {

void PutLongVarint(std::string* out, uint64_t value) {
  char buffer[kVarintBytesMax];
  out->append(buffer, static_cast<size_t>(WriteVarint(buffer, value) - buffer));
}

uint64_t Decoder::LongVarint() {
  uint64_t value = 0;
  // The way back of WriteVarint. A loop whose end depends on the value would be guessed wrongly most of the time.
  if (input_.size() >= sizeof value) {
    std::memcpy(&value, input_.data(), sizeof value);
    value = __builtin_bswap64(SwapBigEndian(value));
    if (const uint64_t ends = ~value & 0x8080808080808080; ends != 0) {
      input_.remove_prefix(static_cast<size_t>(std::countr_zero(ends) + 1) / 8);
      value &= ends ^ (ends - 1);
      value = (value & 0x007f007f007f007f) | (value & 0x7f007f007f007f00) >> 1;
      value = (value & 0x00003fff00003fff) | (value & 0x3fff00003fff0000) >> 2;
      return (value & 0x000000000fffffff) | (value & 0x0fffffff00000000) >> 4;
    }
    value = 0;
  }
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
