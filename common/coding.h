#ifndef PENSTOCK_COMMON_CODING_H_
#define PENSTOCK_COMMON_CODING_H_

// Byte strings: big-endian numbers for keys (they sort like the numbers), varints (as in Protobuf) for values.

#include <bit>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace penstock {

// Turns the machine's order of bytes into big-endian, and back.
inline uint64_t SwapBigEndian(uint64_t value) {
  return std::endian::native == std::endian::big ? value : __builtin_bswap64(value);
}
// Writes the last 1 to 8 bytes of `value`, and returns their end.
inline char* WriteBigEndian(char* out, uint64_t value, int bytes) {
  value = SwapBigEndian(value << 8 * (8 - bytes));
  std::memcpy(out, &value, static_cast<size_t>(bytes));
  return out + bytes;
}
inline void PutBigEndian(std::string* out, uint64_t value, int bytes) {
  char buffer[sizeof value];
  WriteBigEndian(buffer, value, bytes);
  out->append(buffer, static_cast<size_t>(bytes));
}
inline void PutBig32(std::string* out, uint32_t value) { PutBigEndian(out, value, 4); }
inline void PutBig64(std::string* out, uint64_t value) { PutBigEndian(out, value, 8); }

inline constexpr size_t kVarintBytesMax = 10;
// Returns the varint's end. REQUIRES: there is room for kVarintBytesMax, which it may all write to.
inline char* WriteVarint(char* out, uint64_t value) {
  for (; value >> 56 != 0; value >>= 7) *out++ = static_cast<char>(value | 0x80);
  // Seven bits go into each byte, all at once: bytes that were stored one by one would hold up their copy.
  const auto size = static_cast<size_t>(std::bit_width(value | 1) + 6) / 7;
  value = (value & 0x000000000fffffff) | (value & 0x00fffffff0000000) << 4;
  value = (value & 0x00003fff00003fff) | (value & 0x0fffc0000fffc000) << 2;
  value = (value & 0x007f007f007f007f) | (value & 0x3f803f803f803f80) << 1;
  value |= uint64_t{0x0080808080808080} >> 8 * (8 - size);
  WriteBigEndian(out, __builtin_bswap64(value), sizeof value);
  return out + size;
}
// For numbers that may be negative.
inline uint64_t ZigZag(int64_t value) { return static_cast<uint64_t>(value) << 1 ^ static_cast<uint64_t>(value >> 63); }

// One byte, mostly: that costs no call.
void PutLongVarint(std::string* out, uint64_t value);
inline void PutVarint(std::string* out, uint64_t value) {
  if (value < 0x80) {
    out->push_back(static_cast<char>(value));
  } else {
    PutLongVarint(out, value);
  }
}
inline void PutSigned(std::string* out, int64_t value) { PutVarint(out, ZigZag(value)); }
// Length and bytes.
inline void PutBytes(std::string* out, std::string_view bytes) {
  PutVarint(out, bytes.size());
  out->append(bytes);
}

// Takes values off the front of a byte string. After a value that is cut short or too long, ok() is false and every
// further value is 0 or empty: check once, at the end.
class Decoder {
 public:
  explicit Decoder(std::string_view input) : input_(input) {}

  bool ok() const { return ok_; }
  bool done() const { return input_.empty(); }
  std::string_view rest() const { return input_; }

  uint8_t Byte() { return static_cast<uint8_t>(BigEndian(1)); }
  uint32_t Big32() { return static_cast<uint32_t>(BigEndian(4)); }
  uint64_t Big64() { return BigEndian(8); }
  uint64_t BigEndian(int bytes) {
    const auto size = static_cast<size_t>(bytes);
    if (input_.size() < size) return Fail(), 0;
    uint64_t value = 0;
    std::memcpy(&value, input_.data(), size);
    input_.remove_prefix(size);
    return SwapBigEndian(value) >> 8 * (8 - bytes);
  }
  uint64_t Varint() {
    if (input_.empty() || static_cast<unsigned char>(input_.front()) >= 0x80) return LongVarint();
    const uint64_t value = static_cast<unsigned char>(input_.front());
    input_.remove_prefix(1);
    return value;
  }
  int64_t Signed() {
    const uint64_t value = Varint();
    return static_cast<int64_t>(value >> 1) ^ -static_cast<int64_t>(value & 1);
  }
  std::string_view Bytes() { return Raw(Varint()); }
  std::string_view Raw(uint64_t size);

 private:
  uint64_t LongVarint();
  void Fail() {
    ok_ = false;
    input_ = {};
  }

  std::string_view input_;
  bool ok_ = true;
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_CODING_H_
