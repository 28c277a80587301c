#include "common/utf8.h"

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstring>
#include <string_view>

namespace penstock {
namespace {

// How many bytes the character at the front of `text` has; 0: none of UTF-8 (RFC 3629).
size_t CharacterSize(std::string_view text) {
  const auto first = static_cast<unsigned char>(text[0]);
  if (first < 0x80) return 1;
  const auto size = static_cast<size_t>(std::countl_one(first));
  if (size < 2 || size > 4 || text.size() < size) return 0;
  uint32_t code = first & (0x7F >> size);
  for (size_t i = 1; i < size; ++i) {
    const auto byte = static_cast<unsigned char>(text[i]);
    if ((byte & 0xC0) != 0x80) return 0;
    code = code << 6 | (byte & 0x3F);
  }
  // Longer than need be, half of a UTF-16 pair, or no character at all.
  constexpr uint32_t kLeast[] = {0, 0, 0x80, 0x800, 0x10000};
  return code < kLeast[size] || (code >= 0xD800 && code < 0xE000) || code > 0x10FFFF ? 0 : size;
}

}  // namespace

bool IsUtf8(std::string_view text) {
  while (!text.empty()) {
    if (uint64_t word = 0; text.size() >= sizeof(word)) {
      std::memcpy(&word, text.data(), sizeof(word));
      if ((word & 0x8080808080808080) == 0) {  // eight ASCII characters
        text.remove_prefix(sizeof(word));
        continue;
      }
    }
    const size_t size = CharacterSize(text);
    if (size == 0) return false;
    text.remove_prefix(size);
  }
  return true;
}

void CleanUtf8(std::string* text) {
  for (size_t i = 0; i < text->size();) {
    const size_t size = CharacterSize(std::string_view(*text).substr(i));
    if (size == 0) (*text)[i] = '?';
    i += std::max<size_t>(size, 1);
  }
}

}  // namespace penstock
