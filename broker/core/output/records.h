#ifndef PENSTOCK_BROKER_CORE_OUTPUT_RECORDS_H_
#define PENSTOCK_BROKER_CORE_OUTPUT_RECORDS_H_

// The stored form of a stream.

#include <cstdint>
#include <string_view>

#include "broker/core/output/commands.h"
#include "broker/core/state/checkpoint.h"
#include "broker/storage/keys.h"
#include "broker/storage/records.h"
#include "penstock/internal/v1/output.pb.h"

namespace penstock::broker::output {

using Head = records::OutputHeadRecord;
using Chunk = records::OutputChunkRecord;
using Dependency = records::OutputDependencyRecord;

// The kinds of Keys::OutputPart.
inline constexpr char kChunkKind = 'C';       // by the position of its last entry
inline constexpr char kDependencyKind = 'D';  // by the position of its first item

// Visits a stream's parts of one kind, starting at a position.
template <class Record, class Reader, class Visit>
absl::Status ScanParts(const Reader& reader, const Keys& keys, TaskId stream, char kind, uint64_t first, Visit visit) {
  return ScanEach(reader, Family::kIndex, keys.OutputPart(stream, kind, first),
                  keys.OutputPart(stream, kind, UINT64_MAX),
                  [&](std::string_view key, std::string_view value) -> absl::Status {
                    ASSIGN_OR_RETURN(const Record record, OpenRecord<Record>(key, value));
                    return visit(key, record);
                  });
}

// Returns the head of a task's stream with the tail of its last chunk.
template <class Reader>
absl::StatusOr<Head> ReadHead(const Reader& reader, const Keys& keys, TaskId task) {
  ASSIGN_OR_RETURN(Head head, GetRecord<Head>(reader, Family::kTasks, keys.OutputHead(task)));
  const auto advance = [&](std::string_view /*key*/, const Chunk& chunk) {
    *head.mutable_tail() = chunk.tail();
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(
      ScanParts<Chunk>(reader, keys, TaskId(head.stream_id()), kChunkKind, head.tail().position() + 1, advance));
  return head;
}

// Whether the latest run has yet to send some of the kept items. Until then, the count and digest of `live` cover only
// those that it has sent.
inline bool IsReplaying(const Head& head) { return head.tail().live().count() < head.kept().count(); }

inline uint64_t PositionBefore(const Chunk& chunk) {
  return chunk.tail().position() - static_cast<uint64_t>(chunk.entries_size());
}

inline Entry DecodeEntry(uint64_t position, const Chunk::Entry& stored) {
  Entry entry{position, stored.json(), stored.step()};
  if (const Chunk::Restart& restart = stored.restart(); stored.has_restart()) {
    entry.restart =
        Restart{restart.attempt(), restart.keep_through(), {restart.steps().begin(), restart.steps().end()}};
  }
  return entry;
}

}  // namespace penstock::broker::output

#endif  // PENSTOCK_BROKER_CORE_OUTPUT_RECORDS_H_
