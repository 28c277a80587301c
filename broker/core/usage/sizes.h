#ifndef PENSTOCK_BROKER_CORE_USAGE_SIZES_H_
#define PENSTOCK_BROKER_CORE_USAGE_SIZES_H_

// What each stored item counts, and whose it is.

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "broker/core/output/read.h"
#include "broker/model/types.h"
#include "broker/storage/history.h"
#include "broker/storage/records.h"
#include "common/coding.h"

namespace penstock::broker::usage {

inline int64_t SlotBytes(size_t spec_size) { return static_cast<int64_t>(spec_size) + kTaskOverheadBytes; }

inline int64_t RecordBytes(std::string_view key, std::string_view value) {
  const auto bytes = static_cast<int64_t>(key.size() + value.size());
  const char kind = key.size() == 1 + 8 + 1 ? key.back() : '\0';
  if (kind == 'T') return bytes + output::EntryBytesOfHead(key, value);
  if (kind != 'S') return bytes;
  const auto spec = OpenRecord<records::SpecRecord>(key, value);  // whoever needs the spec reports an error
  return bytes + static_cast<int64_t>(spec.ok() ? spec->omitted_payload_bytes() : 0);
}

// A key of Family::kTasks. The keys of a task form two groups, each with a head that names their queue: the journal
// with its parts, and the TaskRecord with the rest.
struct RecordKey {
  TaskId task;
  uint8_t kind = 0;

  bool is_block() const { return kind == 'B'; }
  bool in_journal() const { return kind == 'J' || kind == 'M'; }
  bool is_head() const { return kind == 'J' || kind == 'R'; }
};

inline RecordKey ParseRecordKey(std::string_view key) {
  Decoder decoder(key.substr(1));
  return {TaskId(decoder.Big64()), decoder.Byte()};
}

}  // namespace penstock::broker::usage

#endif  // PENSTOCK_BROKER_CORE_USAGE_SIZES_H_
