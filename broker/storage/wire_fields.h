#ifndef PENSTOCK_BROKER_STORAGE_WIRE_FIELDS_H_
#define PENSTOCK_BROKER_STORAGE_WIRE_FIELDS_H_

// Reads single fields of a serialized message without parsing it.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace penstock::broker {

enum WireType : uint8_t { kWireVarint = 0, kWireFixed64 = 1, kWireBytes = 2, kWireFixed32 = 5 };

// Unlike Decoder, this needs no call for the two-byte tags and sizes that most specs have.
inline uint64_t TakeWireVarint(const char*& at, const char* end) {
  uint64_t value = 0;
  for (unsigned shift = 0; at != end; shift += 7) {
    const uint64_t byte = static_cast<uint8_t>(*at++);
    value |= (byte & 0x7f) << (shift & 63);
    if (byte < 0x80) break;
  }
  return value;
}

// Calls `visit` with the number, value and entire encoding of each length-delimited field. Stops at a group, which only
// an unknown field can be, and Protobuf writes those last.
template <class Visit>
void VisitBytesFields(std::string_view message, Visit visit) {
  const char* const end = message.data() + message.size();
  for (const char* at = message.data(); at != end;) {
    const char* const begin = at;
    const uint64_t tag = TakeWireVarint(at, end);
    const uint64_t type = tag & 7;
    if (type == kWireBytes) {
      const uint64_t size = TakeWireVarint(at, end);
      if (size > static_cast<uint64_t>(end - at)) return;
      visit(tag >> 3, std::string_view(at, size), std::string_view(begin, at + size));
      at += size;
    } else if (type == kWireVarint) {
      TakeWireVarint(at, end);
    } else if (type == kWireFixed64 || type == kWireFixed32) {
      at += std::min<ptrdiff_t>(type == kWireFixed64 ? 8 : 4, end - at);
    } else {
      return;
    }
  }
}

inline std::string_view FindBytesField(std::string_view message, uint64_t wanted) {
  std::string_view found;
  VisitBytesFields(message, [&](uint64_t field, std::string_view value, std::string_view) {
    if (field == wanted) found = value;
  });
  return found;
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_WIRE_FIELDS_H_
