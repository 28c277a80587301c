#include "broker/core/files/catalog.h"

#include <vector>

#include "broker/core/quota/enforce.h"
#include "broker/core/usage/limits.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::files {
namespace {

constexpr size_t kFilesPerStep = 256;
constexpr size_t kChunksPerStep = 1'024;
constexpr size_t kRememberedRefusals = 64;
constexpr size_t kExpiryKeyPrefixBytes = 1 + 1 + 8;

uint64_t BytesOf(const std::string& chunk) { return chunk.size() - kEnvelopeBytes; }

// Adds the command's new chunks to the record, and completes it if the command is the last.
absl::Status AddChunks(const UploadCommand& command, FileRecord* file) {
  uint32_t index = command.first_chunk;
  uint64_t end = uint64_t{index} * kChunkBytes;
  for (const std::string& chunk : command.chunks) {
    if (!HasChunk(*file, index)) {
      std::string& received = *file->mutable_received();
      received.resize(std::max<size_t>(received.size(), index / 8 + 1));
      received[index / 8] = static_cast<char>(static_cast<uint8_t>(received[index / 8]) | 1U << index % 8);
      file->set_size(file->size() + BytesOf(chunk));
      file->set_chunks(std::max(file->chunks(), index + 1));
    }
    ++index;
    end += BytesOf(chunk);
  }
  if (command.sha256.empty()) return absl::OkStatus();
  if (file->size() != end || file->chunks() != index) {
    return absl::FailedPreconditionError(
        fmt::format("the last request ends the file at {} bytes, but its parts have {} bytes or lie beyond that; send "
                    "every part before the request with sha256",
                    end, file->size()));
  }
  file->set_sha256(command.sha256);
  file->clear_received();
  return absl::OkStatus();
}

// For a request that arrives after the last one.
absl::Status CheckRepeated(const UploadCommand& command, const FileRecord& file) {
  uint64_t end = uint64_t{command.first_chunk} * kChunkBytes;
  for (const std::string& chunk : command.chunks) end += BytesOf(chunk);
  if (command.sha256.empty() ? end <= file.size() : end == file.size() && command.sha256 == file.sha256()) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError("the file is complete and cannot be changed; start a new upload");
}

}  // namespace

absl::StatusOr<FileRecord> Catalog::Read(std::string_view id) const {
  return GetRecord<FileRecord>(context_.commit, Family::kIndex, context_.keys.File(id));
}

void Catalog::Save(std::string_view id, const FileRecord* before, const FileRecord& after) {
  const int64_t change = StoredBytesOf(after) - (before == nullptr ? 0 : StoredBytesOf(*before));
  if (change != 0) context_.state.AddStoredBytes(QueueId(after.queue_id()), change);
  const Time earlier = before == nullptr ? 0 : before->expire_time();
  if (earlier != after.expire_time() && earlier != 0) {
    context_.commit.Delete(Family::kIndex, context_.keys.FileExpiry(earlier, id));
  }
  if (earlier != after.expire_time() && after.expire_time() != 0) {
    context_.PutBody(Family::kIndex, context_.keys.FileExpiry(after.expire_time(), id), "");
    first_expiry_ = std::min<Time>(first_expiry_, after.expire_time());
  }
  context_.Put(Family::kIndex, context_.keys.File(id), after);
}

void Catalog::EndUpload(std::string_view id, const FileRecord& file, const absl::Status& reason) {
  if (!reason.ok() && !file.deleting()) {
    if (refused_.size() == kRememberedRefusals) refused_.pop_front();
    refused_.emplace_back(id, reason);
  }
  FileRecord deleted = file;
  deleted.set_deleting(true);
  deleted.set_expire_time(std::min<Time>(file.expire_time(), now()));
  Save(id, &file, deleted);
}

absl::Status Catalog::MissingUpload(std::string_view id) const {
  for (const auto& [refused, status] : refused_) {
    if (refused == id) return status;
  }
  return absl::NotFoundError("the upload has expired or was aborted; upload the file again");
}

absl::Status Catalog::CheckRoom(QueueState* queue, const UploadCommand& command, uint64_t bytes) {
  if (!command.task.empty() || (bytes == 0 && !command.is_first)) return absl::OkStatus();
  if (command.is_first) bytes = std::max(bytes, command.size_hint);
  absl::Status status = usage::CheckRoom(context_, queue, command.is_first ? 1 : 0, bytes);
  if (status.ok()) status = quota::CheckBytes(context_, *queue, bytes);
  if (status.ok()) return status;
  // Only a first request can succeed later.
  const std::string_view note = RetryAfterOf(status) ? "; unused uploads count until they expire" : "";
  return LimitReached(LimitOf(status), fmt::format("cannot store the file: {}{}", ToStd(status.message()), note),
                      command.is_first ? RetryAfterOf(status) : std::nullopt);
}

absl::Status Catalog::Upload(const UploadCommand& command, QueueState* queue) {
  const std::string& id = command.file_id;
  const absl::StatusOr<FileRecord> stored = command.is_first ? FileRecord() : Read(id);
  if (!absl::IsNotFound(stored.status())) RETURN_IF_ERROR(stored.status());
  if (queue == nullptr || !stored.ok() || stored->deleting() ||
      (!command.is_first && stored->queue_id() != queue->id.value())) {
    return MissingUpload(id);
  }
  context_.Promise(*queue);
  if (!stored->sha256().empty()) return CheckRepeated(command, *stored);

  FileRecord file = *stored;
  RETURN_IF_ERROR(AddChunks(command, &file));
  if (absl::Status full = CheckRoom(queue, command, file.size() - stored->size()); !full.ok()) {
    if (!command.is_first) EndUpload(id, *stored, full);
    return full;
  }
  uint32_t index = command.first_chunk;
  for (const std::string& chunk : command.chunks) {
    if (!HasChunk(*stored, index)) context_.commit.Put(Family::kFiles, context_.keys.FileChunk(id, index), chunk);
    ++index;
  }
  file.set_queue_id(queue->id.value());
  file.set_expire_time(now() + command.keep_for);
  Save(id, command.is_first ? nullptr : &*stored, file);
  return absl::OkStatus();
}

absl::Status Catalog::Abort(const AbortCommand& command) {
  const absl::StatusOr<FileRecord> file = Read(command.file_id);
  if (!file.ok()) return absl::IsNotFound(file.status()) ? absl::OkStatus() : file.status();
  const QueueState* queue = context_.state.FindQueue(command.queue);
  if (queue != nullptr && file->queue_id() == queue->id.value() && file->references() == 0) {
    context_.Promise(*queue);
    EndUpload(command.file_id, *file, command.reason);
  }
  return absl::OkStatus();
}

absl::Status Catalog::Check(const v1::TaskFile& file) const {
  const auto invalid = [&](std::string_view problem) {
    return absl::InvalidArgumentError(fmt::format("file {} {}", file.name(), problem));
  };
  const absl::StatusOr<FileRecord> stored = Read(file.file_id());
  if (!absl::IsNotFound(stored.status())) RETURN_IF_ERROR(stored.status());
  if (!stored.ok() || stored->deleting()) {
    return invalid(
        "does not exist, because its upload has expired, its tasks were deleted, or it is in another partition; upload "
        "it again");
  }
  if (stored->lost()) return invalid("was lost to corruption; upload it again");
  if (stored->sha256().empty()) return invalid("is incomplete; end its upload with a request that has sha256");
  if (stored->size() != file.size() || stored->sha256() != file.sha256()) {
    return invalid("has another size or sha256; pass the values that its upload returned");
  }
  return absl::OkStatus();
}

void Catalog::Retain(const std::string& id) {
  const absl::StatusOr<FileRecord> stored = Read(id);
  if (!stored.ok()) return context_.Unreadable(stored.status(), "the record of a file");
  FileRecord file = *stored;
  file.set_references(file.references() + 1);
  file.clear_expire_time();
  Save(id, &*stored, file);
}

void Catalog::Release(const std::string& id) {
  const absl::StatusOr<FileRecord> stored = Read(id);
  if (!stored.ok()) return context_.Unreadable(stored.status(), "the record of a file");
  FileRecord file = *stored;
  file.set_references(std::max<uint64_t>(file.references(), 1) - 1);
  if (file.references() == 0) file.set_expire_time(now());
  Save(id, &*stored, file);
}

void Catalog::Discard(const std::string& id) {
  const absl::StatusOr<FileRecord> stored = Read(id);
  if (!stored.ok() && !absl::IsNotFound(stored.status())) context_.Unreadable(stored.status(), "the record of a file");
  if (!stored.ok() || stored->expire_time() <= now()) return;
  FileRecord file = *stored;
  file.set_expire_time(now());
  Save(id, &*stored, file);
}

void Catalog::Tick() {
  if (!sweep_key_.empty()) SweepDeletedQueues();
  if (first_expiry_ > now()) return;
  std::vector<std::pair<Time, std::string>> due;
  const std::string begin = context_.keys.FileExpiry(std::exchange(first_expiry_, kNever), "");
  const auto collect = [&](std::string_view key, std::string_view /*value*/) {
    const auto time = static_cast<Time>(Decoder(key.substr(2)).Big64());
    if (time > now() || due.size() == kFilesPerStep) {
      first_expiry_ = time;
      return false;
    }
    due.emplace_back(time, key.substr(kExpiryKeyPrefixBytes));
    return true;
  };
  if (const absl::Status status = context_.commit.Scan(Family::kIndex, begin, context_.keys.Past('e'), collect);
      !status.ok()) {
    context_.Unreadable(status, "the expiry index of files");
    first_expiry_ = now() + kMinute;  // the next start finds the files in between
  }
  size_t budget = kChunksPerStep;
  for (const auto& [time, id] : due) {
    if (budget > 0 && DeleteSome(time, id, &budget)) continue;
    first_expiry_ = time;
    break;
  }
}

bool Catalog::DeleteSome(Time expiry, const std::string& id, size_t* budget) {
  const absl::StatusOr<FileRecord> stored = Read(id);
  if (!stored.ok()) context_.Unreadable(stored.status(), "the record of a file");
  if (stored.ok() && stored->expire_time() == expiry) {
    FileRecord file = *stored;
    file.set_deleting(true);
    for (; file.chunks() > 0 && *budget > 0; --*budget) {
      const uint32_t last = file.chunks() - 1;
      if (HasChunk(file, last)) context_.commit.Delete(Family::kFiles, context_.keys.FileChunk(id, last));
      file.set_chunks(last);
    }
    Save(id, &*stored, file);
    if (file.chunks() > 0) return false;
    context_.commit.Delete(Family::kIndex, context_.keys.File(id));
  }
  context_.commit.Delete(Family::kIndex, context_.keys.FileExpiry(expiry, id));
  return true;
}

void Catalog::SweepDeletedQueues() {
  std::vector<std::string> ids;
  const std::string begin = std::exchange(sweep_key_, "");
  const auto collect = [&](std::string_view key, std::string_view /*value*/) {
    if (ids.size() == kFilesPerStep) {
      sweep_key_ = key;
      return false;
    }
    ids.emplace_back(key.substr(kExpiryKeyPrefixBytes));
    return true;
  };
  const absl::Status status = context_.commit.Scan(Family::kIndex, begin, context_.keys.Past('e'), collect);
  if (!status.ok()) context_.Unreadable(status, "the expiry index of files");
  for (const std::string& id : ids) {
    const absl::StatusOr<FileRecord> file = Read(id);  // DeleteSome reports an error
    if (file.ok() && context_.state.FindQueue(QueueId(file->queue_id())) == nullptr) Discard(id);
  }
}

}  // namespace penstock::broker::files
