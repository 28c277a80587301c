#include "broker/core/files/recovery.h"

#include <set>
#include <utility>

namespace penstock::broker::files {
namespace {

// Whether a task with this record can have a reference that is not an input.
bool MayHave(const records::TaskRecord& record, char kind) {
  const auto state = static_cast<State>(record.state());
  if (kind == kOutputKind) return record.has_files() && state == State::kCompleted;
  if (state == State::kCompleted || state == State::kCancelled) return false;
  return kind == kPendingKind ? record.has_files() : kind == kBorrowedKind || kind == kStepKind;
}

class FileAudit {
 public:
  FileAudit(AuditReader& reader, const Census& census) : reader_(reader), census_(census) {}

  void Run(usage::Recount* stored_bytes) {
    ReadFiles();
    ReadChunks();
    ReadReferences();
    for (const auto& [id, file] : files_) {
      Compare(id, file);
      stored_bytes->AddFile(QueueId(file.record.queue_id()), StoredBytesOf(file.record));
    }
    if (!expiries_.empty()) reader_.Problem("the expiry index of files has {} stale entries", expiries_.size());
  }

 private:
  struct File {
    FileRecord record;
    uint64_t references = 0;
    uint64_t bytes = 0;
    TaskId task = {};  // one that refers to it
  };

  // The rest of an ID is a secret.
  static std::string_view Shorten(std::string_view id) { return id.substr(0, 20); }

  void ReadFiles() {
    reader_.Each(Family::kIndex, 'f', [&](std::string_view key, std::string_view value) {
      if (auto record = reader_.Read<FileRecord>(key, value, "the record of a file")) {
        files_[std::string(key.substr(2))].record = *std::move(record);
      }
    });
    reader_.Each(Family::kIndex, 'e', [&](std::string_view key, std::string_view) { expiries_.emplace(key); });
  }

  void ReadChunks() {
    constexpr size_t kIndexBytes = 4;
    uint64_t orphans = 0;
    reader_.Scan(Family::kFiles, "", "", "files", [&](std::string_view key, std::string_view value) {
      const auto file =
          key.size() > 1 + kIndexBytes ? files_.find(key.substr(1, key.size() - 1 - kIndexBytes)) : files_.end();
      const uint32_t index = file == files_.end() ? 0 : Decoder(key.substr(key.size() - kIndexBytes)).Big32();
      if (file == files_.end() || index >= file->second.record.chunks() || !HasChunk(file->second.record, index)) {
        ++orphans;
      } else {
        file->second.bytes += reader_.Open(key, value, "a chunk of a file").size();
      }
    });
    if (orphans > 0) reader_.Problem("{} chunks belong to no file", orphans);
  }

  void ReadReferences() {
    std::map<std::string, std::string> inputs;  // the IDs that specs name, by key
    for (const auto& [task, bytes] : census_.specs) {
      v1::TaskSpec spec;
      reader_.Need(ParseRecord(bytes, &spec), "the files of task " + task.ToString(), task);
      for (const auto& [suffix, input] : InputsOf(spec)) {
        inputs[reader_.context().keys.FileReference(task, kInputKind, suffix)] = input.file_id();
      }
    }
    std::set<std::pair<TaskId, char>> garbage;
    reader_.Each(Family::kIndex, 'g', [&](std::string_view key, std::string_view) {
      garbage.emplace(ParseReferenceKey(key).task, ParseReferenceKey(key).kind);
    });
    reader_.Each(Family::kIndex, 'h', [&](std::string_view key, std::string_view value) {
      const ReferenceKey owner = ParseReferenceKey(key);
      const auto input = inputs.extract(std::string(key));
      const auto reference = reader_.Read<Reference>(key, value, "a file of task " + owner.task.ToString(), owner.task);
      if (!reference) return;
      const auto record = census_.records.find(owner.task);
      const bool expected = input ? input.mapped() == reference->file_id()
                                  : record != census_.records.end() && MayHave(record->second, owner.kind);
      if (expected == garbage.contains({owner.task, owner.kind})) {
        reader_.ProblemOf(owner.task, "task {} {} file {}", expected ? "is losing its" : "has an orphaned reference to",
                          reference->name());
      }
      CountReference(owner.task, *reference);
    });
    for (const auto& [key, id] : inputs) reader_.ProblemOf(ParseReferenceKey(key).task, "task {} lacks an input file");
  }

  void CountReference(TaskId task, const Reference& reference) {
    const auto found = files_.find(reference.file_id());
    if (found == files_.end()) return reader_.ProblemOf(task, "file {1} of task {0} is missing", reference.name());
    File& file = found->second;
    ++file.references;
    file.task = task;
    if (file.record.deleting() || file.record.size() != reference.size() ||
        file.record.sha256() != reference.sha256()) {
      reader_.ProblemOf(task, "file {1} of task {0} disagrees with its record", reference.name());
    }
  }

  void Compare(const std::string& id, const File& file) {
    const FileRecord& record = file.record;
    const auto problem = [&](const std::string& what) {
      const std::string owner = file.task.empty() ? "" : " of task " + file.task.ToString();
      reader_.report().findings.push_back({fmt::format("file {}{} {}", Shorten(id), owner, what), file.task});
    };
    if (file.references != record.references()) {
      problem(fmt::format("counts {} references but has {}", record.references(), file.references));
    }
    if (!record.deleting() && !record.lost() && file.bytes != record.size()) {
      problem(fmt::format("has {} of its {} bytes", file.bytes, record.size()));
    }
    const bool expires = expiries_.erase(reader_.context().keys.FileExpiry(record.expire_time(), id)) > 0;
    if (expires != (record.references() == 0))
      problem(expires ? "expires although it is in use" : "would never expire");
  }

  AuditReader& reader_;
  const Census& census_;
  std::map<std::string, File, std::less<>> files_;
  std::set<std::string> expiries_;
};

}  // namespace

void AuditFiles(AuditReader& reader, const Census& census, usage::Recount* stored_bytes) {
  FileAudit(reader, census).Run(stored_bytes);
}

void FileRepair::AddReference(const std::string& key, const Reference& reference) {
  new_.Put(Family::kIndex, key, reference);
  FileRecord& file = referenced_[reference.file_id()];
  file.set_size(reference.size());
  file.set_sha256(reference.sha256());
  file.set_references(file.references() + 1);
}

void FileRepair::NoteInputs(TaskId task, std::string_view spec) {
  v1::TaskSpec parsed;
  if (!ParseRecord(spec, &parsed).ok()) return;  // no worker can run it either
  for (const auto& [suffix, input] : InputsOf(parsed)) {
    AddReference(new_.keys.FileReference(task, kInputKind, suffix), input);
  }
}

absl::Status FileRepair::CopyReferences() {
  return copier_.EachOf(Family::kIndex, 'h', [&](std::string_view key, std::string_view value) -> absl::Status {
    const ReferenceKey owner = ParseReferenceKey(key);
    const auto record = GetRecord<records::TaskRecord>(new_.commit, Family::kTasks, new_.keys.TaskRecord(owner.task));
    if (!absl::IsNotFound(record.status())) RETURN_IF_ERROR(record.status());
    if (!record.ok() || !MayHave(*record, owner.kind)) return absl::OkStatus();
    ASSIGN_OR_RETURN(const Reference reference, OpenRecord<Reference>(key, value));
    AddReference(std::string(key), reference);
    return absl::OkStatus();
  });
}

absl::Status FileRepair::CopyFile(const std::string& id, FileRecord file) {
  const std::string begin = new_.keys.FileChunk(id, 0);
  const auto chunks = static_cast<uint32_t>((file.size() + kChunkBytes - 1) / kChunkBytes);
  const std::string end = new_.keys.FileChunk(id, chunks);
  uint64_t bytes = 0;
  RETURN_IF_ERROR(copier_.Each(Family::kFiles, begin, end, [&](std::string_view key, std::string_view value) {
    bytes += OpenValue(key, value).value_or("").size();
    return absl::OkStatus();
  }));
  file.set_lost(bytes != file.size());
  file.set_chunks(file.lost() ? 0 : chunks);
  if (file.lost() && file.references() == 0) return absl::OkStatus();
  new_.Put(Family::kIndex, new_.keys.File(id), file);
  if (file.references() == 0) new_.PutBody(Family::kIndex, new_.keys.FileExpiry(file.expire_time(), id), "");
  new_.state.AddStoredBytes(QueueId(file.queue_id()), StoredBytesOf(file));
  if (file.lost()) return absl::OkStatus();
  return copier_.Each(Family::kFiles, begin, end, [&](std::string_view key, std::string_view value) {
    new_.commit.Put(Family::kFiles, key, value);
    return absl::OkStatus();
  });
}

absl::Status FileRepair::Finish() {
  RETURN_IF_ERROR(CopyReferences());
  RETURN_IF_ERROR(
      copier_.EachOf(Family::kIndex, 'f', [&](std::string_view key, std::string_view value) -> absl::Status {
        ASSIGN_OR_RETURN(FileRecord file, OpenRecord<FileRecord>(key, value));
        const std::string id(key.substr(2));
        if (const auto used = referenced_.find(id); used != referenced_.end()) {
          used->second.set_queue_id(file.queue_id());
          return absl::OkStatus();
        }
        const bool is_upload = file.references() == 0 && !file.deleting() && !file.sha256().empty();
        return is_upload ? CopyFile(id, std::move(file)) : absl::OkStatus();
      }));
  // A file whose own record is lost counts in no queue.
  for (const auto& [id, file] : referenced_) RETURN_IF_ERROR(CopyFile(id, file));
  return absl::OkStatus();
}

}  // namespace penstock::broker::files
