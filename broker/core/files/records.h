#ifndef PENSTOCK_BROKER_CORE_FILES_RECORDS_H_
#define PENSTOCK_BROKER_CORE_FILES_RECORDS_H_

// The stored form of files and of references to them. The API uses it too.

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/storage/keys.h"
#include "broker/storage/records.h"
#include "penstock/internal/v1/files.pb.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::files {

using FileRecord = records::FileRecord;
using Reference = records::FileReferenceRecord;

inline constexpr size_t kChunkBytes = 64 << 10;
inline constexpr size_t kFileIdDigits = 48;  // lowercase hexadecimal

// The kinds of Keys::FileReference, with their suffixes.
inline constexpr char kBorrowedKind = 'B';  // ID: a handler needs it for later steps, such as a child's output
inline constexpr char kInputKind = 'I';     // name; for a file of a graph's step, a zero byte and the ID
inline constexpr char kOutputKind = 'O';    // name
inline constexpr char kPendingKind = 'P';   // name, a zero byte, number:4
inline constexpr char kStepKind = 'S';      // step id:4, index:4, name: the output of a graph's child

struct ReferenceKey {
  TaskId task;
  char kind = 0;
  std::string_view suffix;
};
ReferenceKey ParseReferenceKey(std::string_view key);
// The first key after all that start with `prefix`.
std::string PastPrefix(std::string prefix);

Reference ToReference(const v1::TaskFile& file);
v1::TaskFile ToTaskFile(const Reference& reference);
// The references of kInputKind that a task with this spec has, by suffix.
std::map<std::string, Reference> InputsOf(const v1::TaskSpec& spec);

// What the file counts in its queue.
int64_t StoredBytesOf(const FileRecord& file);
inline bool HasChunk(const FileRecord& file, uint32_t index) {
  if (!file.sha256().empty()) return index < file.chunks();
  return index / 8 < file.received().size() && (static_cast<uint8_t>(file.received()[index / 8]) >> index % 8 & 1) != 0;
}

// Cuts `data` into the stored values of consecutive chunks.
std::vector<std::string> SealChunks(const Keys& keys, std::string_view file_id, uint32_t first, std::string_view data);
// Appends `length` bytes, which must be within the file. DataLoss if they are missing or corrupt.
absl::Status ReadContent(const StoreReader& store, const Keys& keys, std::string_view file_id, uint64_t offset,
                         size_t length, std::string* out);

struct StoredReference {
  std::string key;
  Reference record;
};

// The references whose keys start with `prefix`.
absl::StatusOr<std::vector<StoredReference>> ListReferences(const StoreReader& reader, const std::string& prefix);

}  // namespace penstock::broker::files

#endif  // PENSTOCK_BROKER_CORE_FILES_RECORDS_H_
