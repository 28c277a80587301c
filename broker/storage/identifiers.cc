#include "broker/storage/identifiers.h"

#include <algorithm>

#include "broker/model/queue_metadata.h"
#include "common/coding.h"

namespace penstock::broker {
namespace {

// Field numbers of penstock.v1.TaskSpec.
enum SpecField : uint8_t {
  kSpecHeaders = 5,
  kSpecUniqueKey = 12,
  kSpecTags = 14,
  kSpecKey = 15,
  kSpecGroup = 16,
  kSpecParent = 23
};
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

std::string_view FindBytesField(std::string_view message, uint64_t wanted) {
  std::string_view found;
  VisitBytesFields(message, [&](uint64_t field, std::string_view value, std::string_view) {
    if (field == wanted) found = value;
  });
  return found;
}

void PutBytesField(uint64_t field, std::string_view value, std::string* out) {
  PutVarint(out, field << 3 | kWireBytes);
  PutBytes(out, value);
}

bool IsFormerKeyHeader(uint64_t field, std::string_view entry) {
  return field == kSpecHeaders && FindBytesField(entry, 1) == kFormerUniqueKeyHeader;
}

}  // namespace

void AppendIdentifiers(std::string_view spec, std::string* out) {
  bool has_former_key = false;
  VisitBytesFields(spec, [&](uint64_t field, std::string_view value, std::string_view encoded) {
    if (field == kSpecUniqueKey || field == kSpecTags || field == kSpecKey || field == kSpecGroup ||
        field == kSpecParent) {
      out->append(encoded);
    } else if (IsFormerKeyHeader(field, value)) {
      has_former_key = true;
    }
  });
  if (!has_former_key) return;
  std::string unique_key;
  PutBytesField(1, FindUniqueKey(spec), &unique_key);
  PutBytesField(kSpecUniqueKey, unique_key, out);
}

std::string_view FindUniqueKey(std::string_view spec) {
  std::string_view current;
  std::string_view former;
  VisitBytesFields(spec, [&](uint64_t field, std::string_view value, std::string_view) {
    if (field == kSpecUniqueKey) current = FindBytesField(value, 1);
    if (IsFormerKeyHeader(field, value)) former = FindBytesField(value, 2);
  });
  return current.empty() ? former : current;
}

std::string IdentifiersOf(const records::TaskRecord& record) {
  std::string identifiers = record.identifiers();
  if (identifiers.empty()) AppendIdentifiers(record.input(), &identifiers);
  return identifiers;
}

std::string IdentifiersOf(const FinishedTask& task) {
  std::string identifiers(task.identifiers);
  if (identifiers.empty()) {
    AppendIdentifiers(FindBytesField(task.record, records::TaskRecord::kInputFieldNumber), &identifiers);
  }
  return identifiers;
}

}  // namespace penstock::broker
