#include "broker/core/files/records.h"

#include <algorithm>
#include <utility>

#include "broker/core/files/specs.h"
#include "broker/storage/history.h"

namespace penstock::broker::files {

ReferenceKey ParseReferenceKey(std::string_view key) {
  constexpr size_t kSuffixStart = 1 + 1 + 8 + 1;
  Decoder decoder(key.substr(2));
  return {TaskId(decoder.Big64()), static_cast<char>(decoder.Byte()), key.substr(std::min(key.size(), kSuffixStart))};
}

std::string PastPrefix(std::string prefix) {
  while (static_cast<uint8_t>(prefix.back()) == UINT8_MAX) prefix.pop_back();  // it ends at the key's kind
  prefix.back() = static_cast<char>(static_cast<uint8_t>(prefix.back()) + 1);
  return prefix;
}

Reference ToReference(const v1::TaskFile& file) {
  Reference reference;
  reference.set_name(file.name());
  reference.set_content_type(file.content_type());
  reference.set_size(file.size());
  reference.set_sha256(file.sha256());
  reference.set_file_id(file.file_id());
  return reference;
}

v1::TaskFile ToTaskFile(const Reference& reference) {
  v1::TaskFile file;
  file.set_name(reference.name());
  file.set_content_type(reference.content_type().empty() ? "application/octet-stream" : reference.content_type());
  file.set_size(reference.size());
  file.set_sha256(reference.sha256());
  file.set_file_id(reference.file_id());
  return file;
}

std::map<std::string, Reference> InputsOf(const v1::TaskSpec& spec) {
  std::map<std::string, Reference> inputs;
  int index = 0;
  for (const v1::TaskFile* file : AllFiles(spec)) {
    inputs[index++ < spec.files_size() ? file->name() : '\0' + file->file_id()] = ToReference(*file);
  }
  return inputs;
}

int64_t StoredBytesOf(const FileRecord& file) {
  return file.deleting() || file.lost() ? 0 : static_cast<int64_t>(file.size()) + kTaskOverheadBytes;
}

std::vector<std::string> SealChunks(const Keys& keys, std::string_view file_id, uint32_t first, std::string_view data) {
  std::vector<std::string> chunks;
  for (size_t offset = 0; offset < data.size(); offset += kChunkBytes) {
    chunks.push_back(SealValue(keys.FileChunk(file_id, first++), data.substr(offset, kChunkBytes)));
  }
  return chunks;
}

absl::Status ReadContent(const StoreReader& store, const Keys& keys, std::string_view file_id, uint64_t offset,
                         size_t length, std::string* out) {
  out->reserve(out->size() + length);
  for (const uint64_t end = offset + length; offset < end;) {
    const std::string key = keys.FileChunk(file_id, static_cast<uint32_t>(offset / kChunkBytes));
    const absl::StatusOr<std::string> value = store.Get(Family::kFiles, key);
    if (absl::IsNotFound(value.status())) return absl::DataLossError("its content was lost to corruption");
    RETURN_IF_ERROR(value.status());
    ASSIGN_OR_RETURN(const std::string_view chunk, OpenValue(key, *value));
    if (offset % kChunkBytes >= chunk.size()) return absl::DataLossError("its content is shorter than its size");
    const std::string_view part = chunk.substr(offset % kChunkBytes, end - offset);
    out->append(part);
    offset += part.size();
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<StoredReference>> ListReferences(const StoreReader& reader, const std::string& prefix) {
  std::vector<StoredReference> found;
  absl::Status status;
  const auto add = [&](std::string_view key, std::string_view value) {
    absl::StatusOr<Reference> record = OpenRecord<Reference>(key, value);
    status = record.status();
    if (record.ok()) found.push_back({std::string(key), *std::move(record)});
    return status.ok();
  };
  RETURN_IF_ERROR(reader.Scan(Family::kIndex, prefix, PastPrefix(prefix), add));
  RETURN_IF_ERROR(status);
  return found;
}

}  // namespace penstock::broker::files
