#include "broker/core/output/read.h"

#include "broker/core/output/records.h"
#include "fmt/format.h"

namespace penstock::broker::output {

absl::StatusOr<Entries> ReadEntries(const StoreReader& store, const Keys& keys, TaskId stream, uint64_t after,
                                    uint64_t through, size_t max_bytes) {
  Entries entries;
  if (after >= through) return entries;
  absl::Status error = absl::NotFoundError("the task was deleted or has passed its retention period");
  size_t bytes = 0;
  const auto read_chunk = [&](std::string_view key, std::string_view value) {
    const auto chunk = OpenRecord<Chunk>(key, value);
    if (!chunk.ok()) {
      error = chunk.status();
      return false;
    }
    uint64_t position = PositionBefore(*chunk);
    if (chunk->entries().empty()) {
      error = absl::DataLossError(
          fmt::format("output entries {0} to {1} were lost to corruption; to skip them, read after position {1}",
                      after + 1, position));
    }
    if (position > after) return false;
    for (const Chunk::Entry& entry : chunk->entries()) {
      if (++position <= after) continue;
      entries.push_back(DecodeEntry(position, entry));
      after = position;
      bytes += sizeof(Entry) + entry.ByteSizeLong();
      if (position == through || bytes >= max_bytes) return false;
    }
    return true;
  };
  RETURN_IF_ERROR(store.Scan(Family::kIndex, keys.OutputPart(stream, kChunkKind, after + 1),
                             keys.OutputPart(stream, kChunkKind, UINT64_MAX), read_chunk));
  if (entries.empty()) return error;
  return entries;
}

absl::StatusOr<uint64_t> CountEntries(const StoreReader& store, const Keys& keys, TaskId task) {
  const auto head = ReadHead(store, keys, task);
  if (absl::IsNotFound(head.status())) return absl::DataLossError("its output stream is missing");
  RETURN_IF_ERROR(head.status());
  return head->tail().position();
}

int64_t EntryBytesOfHead(std::string_view key, std::string_view value) {
  const auto head = OpenRecord<Head>(key, value);
  return head.ok() ? static_cast<int64_t>(head->tail().bytes()) : 0;  // whoever uses the stream reports corruption
}

}  // namespace penstock::broker::output
