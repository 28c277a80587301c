#ifndef PENSTOCK_BROKER_STORAGE_IDENTIFIERS_H_
#define PENSTOCK_BROKER_STORAGE_IDENTIFIERS_H_

// A task's identifiers outlive its payload. They are a serialized TaskSpec that has only the fields unique_key, tags,
// key, group and parent. A task without these fields has the empty string.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "broker/storage/history.h"
#include "broker/storage/records.h"

namespace penstock::broker {

// Skips the queue, type, payload and content type at the start of a serialized TaskSpec, for the path of every task.
inline std::string_view AfterPlainFields(std::string_view spec) {
  const auto byte = [spec](size_t at) -> size_t { return static_cast<uint8_t>(spec.data()[at]); };
  for (size_t at = 0; at + 2 < spec.size();) {
    // The tags of these four fields are 0x0a, 0x12, 0x1a and 0x22.
    if (((byte(at) - 0x0a) & ~size_t{0x18}) != 0) return spec.substr(at);
    size_t size = byte(at + 1);
    if (size >= 0x80) {
      if (byte(at + 2) >= 0x80) return spec.substr(at);
      size += 1 + ((byte(at + 2) - 1) << 7);
    }
    at += 2 + size;
  }
  return {};
}
inline bool MayHaveIdentifiers(std::string_view spec) { return !AfterPlainFields(spec).empty(); }

// Appends the identifiers of a serialized TaskSpec without parsing it. If the task lost its unique key in a move or by
// dead-lettering, they include the former key.
void AppendIdentifiers(std::string_view spec, std::string* out);

// The current or former unique key in a serialized TaskSpec or in identifiers; empty: none.
std::string_view FindUniqueKey(std::string_view spec);

// The group in a serialized TaskSpec or in identifiers; empty: none.
std::string_view FindGroup(std::string_view spec);

// For a completed or cancelled task. Before format 6, identifiers survived only as part of a kept input.
std::string IdentifiersOf(const records::TaskRecord& record);
std::string IdentifiersOf(const FinishedTask& task);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_IDENTIFIERS_H_
