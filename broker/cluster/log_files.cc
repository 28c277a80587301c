#include "broker/cluster/log_files.h"

#include <algorithm>
#include <utility>

#include "broker/storage/disk/rocksdb_options.h"
#include "broker/storage/disk/storage_files.h"
#include "common/coding.h"
#include "common/crc32c.h"
#include "common/status.h"
#include "fmt/format.h"
#include "rocksdb/env.h"

namespace penstock::broker {
namespace {

constexpr size_t kIdBytes = 24;
constexpr size_t kCrcBytes = 4;
constexpr size_t kFileHeadBytes = kIdBytes + kCrcBytes;
constexpr size_t kEntryHeadBytes = 4 + kIdBytes;

void PutId(std::string* out, const CommitId& id) {
  for (const uint64_t number : {id.sequence, id.epoch, id.hash}) PutBig64(out, number);
}

CommitId GetId(Decoder& decoder) { return {decoder.Big64(), decoder.Big64(), decoder.Big64()}; }

uint32_t ChecksumOf(const CommitId& id) {
  std::string bytes;
  PutId(&bytes, id);
  return Crc32c(bytes);
}

struct StoredEntry {
  CommitId id;
  std::string_view operations;
  size_t bytes = 0;
};

// The entry at the start of `bytes`; nullopt if it is not whole, or does not follow `before`.
std::optional<StoredEntry> ParseEntry(std::string_view bytes, const CommitId& before) {
  Decoder decoder(bytes);
  const uint32_t size = decoder.Big32();
  const StoredEntry entry{GetId(decoder), decoder.Raw(size), kEntryHeadBytes + size + kCrcBytes};
  const uint32_t checksum = decoder.Big32();
  if (!decoder.ok() || entry.id.sequence != before.sequence + 1) return std::nullopt;
  if (checksum != Crc32c(bytes.substr(0, kEntryHeadBytes + size), ChecksumOf(before))) return std::nullopt;
  return entry;
}

}  // namespace

CommitId LogFiles::File::At(uint64_t sequence) const {
  if (sequence == base.sequence) return base;
  const Place& place = entries[sequence - base.sequence - 1];
  return {sequence, place.epoch, place.hash};
}

uint64_t LogFiles::File::EndOf(uint64_t sequence) const {
  return sequence == base.sequence ? kFileHeadBytes : entries[sequence - base.sequence - 1].end;
}

LogFiles::LogFiles(Options options)
    : options_(std::move(options)), env_(options_.env != nullptr ? options_.env : rocksdb::Env::Default()) {}

LogFiles::~LogFiles() = default;

// --- opening ---

absl::StatusOr<std::unique_ptr<LogFiles>> LogFiles::Open(Options options, const CommitId& applied) {
  std::unique_ptr<LogFiles> log(new LogFiles(std::move(options)));
  RETURN_IF_ERROR(log->Load(applied));
  return log;
}

absl::StatusOr<std::unique_ptr<LogFiles>> LogFiles::OpenWithoutStore(Options options) {
  std::unique_ptr<LogFiles> log(new LogFiles(std::move(options)));
  RETURN_IF_ERROR(log->Load(std::nullopt));
  return log;
}

absl::StatusOr<std::unique_ptr<const LogFiles>> LogFiles::OpenReadOnly(Options options) {
  std::unique_ptr<LogFiles> log(new LogFiles(std::move(options)));
  RETURN_IF_ERROR(log->Scan(std::nullopt).status());
  if (log->files_.empty()) log->files_.emplace_back();
  return std::unique_ptr<const LogFiles>(std::move(log));
}

std::optional<LogFiles::File> LogFiles::Parse(std::string path, std::string_view content) {
  Decoder decoder(content);
  File file{std::move(path), GetId(decoder), {}, nullptr};
  if (decoder.Big32() != ChecksumOf(file.base) || !decoder.ok()) return std::nullopt;
  while (const auto entry = ParseEntry(content.substr(file.bytes()), file.last())) {
    file.entries.push_back({entry->id.epoch, entry->id.hash, file.bytes() + entry->bytes});
  }
  return file;
}

absl::StatusOr<std::vector<std::string>> LogFiles::Scan(const std::optional<CommitId>& applied) {
  std::vector<std::string> paths;
  RETURN_IF_ERROR(ToStatus(env_->GetChildren(options_.folder, &paths)));
  std::erase_if(paths, [](const std::string& name) { return !name.ends_with(".log"); });
  std::sort(paths.begin(), paths.end());
  const auto reaches_store = [&] { return applied && !files_.empty() && Has(*applied); };
  for (std::string& path : paths) {
    path = fmt::format("{}/{}", options_.folder, path);
    ASSIGN_OR_RETURN(const std::string content, ReadWholeFile(path));
    discarded_bytes_ += content.size();
    std::optional<File> file = Parse(path, content);
    if (!file) continue;
    if (files_.empty() || file->base != last()) {
      if (reaches_store()) continue;
      files_.clear();
    }
    files_.push_back(*std::move(file));
  }
  if (applied && !reaches_store()) files_.clear();
  discarded_bytes_ -= bytes();
  return paths;
}

absl::Status LogFiles::Load(const std::optional<CommitId>& applied) {
  ASSIGN_OR_RETURN(const std::vector<std::string> paths, Scan(applied));
  for (const std::string& path : paths) {
    const bool stays = std::any_of(files_.begin(), files_.end(), [&](const File& file) { return file.path == path; });
    if (!stays) RETURN_IF_ERROR(ToStatus(env_->DeleteFile(path)));
  }
  RETURN_IF_ERROR(SyncNames());
  return files_.empty() ? BeginFile(applied.value_or(CommitId())) : ResumeFile();
}

// --- reading ---

size_t LogFiles::FileOf(uint64_t sequence) const {
  const auto behind = std::partition_point(files_.begin(), files_.end(),
                                           [&](const File& file) { return file.base.sequence <= sequence; });
  return static_cast<size_t>(behind - files_.begin()) - 1;
}

CommitId LogFiles::At(uint64_t sequence) const { return files_[FileOf(sequence)].At(sequence); }

uint64_t LogFiles::bytes() const {
  uint64_t bytes = 0;
  for (const File& file : files_) bytes += file.bytes();
  return bytes;
}

std::optional<Entry> LogFiles::Read(uint64_t sequence) {
  if (!failure_.ok()) return std::nullopt;
  if (newest_.id == At(sequence)) return newest_;
  if (before_newest_.id == At(sequence)) return before_newest_;
  auto entry = ReadStored(sequence);
  failure_ = entry.status();
  return entry.ok() ? std::optional(*std::move(entry)) : std::nullopt;
}

absl::StatusOr<Entry> LogFiles::ReadStored(uint64_t sequence) {
  File& file = files_[FileOf(sequence - 1)];
  if (file.reader == nullptr) {
    std::unique_ptr<rocksdb::RandomAccessFile> reader;
    RETURN_IF_ERROR(ToStatus(env_->NewRandomAccessFile(file.path, &reader, {})));
    file.reader = std::move(reader);
  }
  const uint64_t begin = file.EndOf(sequence - 1);
  std::string buffer(file.EndOf(sequence) - begin, '\0');
  rocksdb::Slice read;
  RETURN_IF_ERROR(ToStatus(file.reader->Read(begin, buffer.size(), &read, buffer.data())));
  const auto entry = ParseEntry(read.ToStringView(), file.At(sequence - 1));
  if (!entry) return absl::DataLossError(fmt::format("commit {} in {} is corrupt", sequence, file.path));
  return Entry{entry->id, std::make_shared<const std::string>(entry->operations)};
}

// --- writing ---

absl::Status LogFiles::SyncNames() {
  std::unique_ptr<rocksdb::Directory> folder;
  RETURN_IF_ERROR(ToStatus(env_->NewDirectory(options_.folder, &folder)));
  return ToStatus(folder->Fsync());
}

absl::Status LogFiles::BeginFile(const CommitId& base) {
  files_.push_back({fmt::format("{}/{:020}.log", options_.folder, base.sequence + 1), base, {}, nullptr});
  // Later syncs are of the new file alone.
  if (writer_ != nullptr) RETURN_IF_ERROR(ToStatus(writer_->Sync()));
  RETURN_IF_ERROR(ToStatus(env_->NewWritableFile(files_.back().path, &writer_, {})));
  std::string head;
  PutId(&head, base);
  PutBig32(&head, ChecksumOf(base));
  RETURN_IF_ERROR(ToStatus(writer_->Append(head)));
  RETURN_IF_ERROR(ToStatus(writer_->Sync()));
  return SyncNames();
}

absl::Status LogFiles::ResumeFile() {
  writer_ = nullptr;
  RETURN_IF_ERROR(CutFile(files_.back().path, files_.back().bytes()));
  return ToStatus(env_->ReopenWritableFile(files_.back().path, &writer_, {}));
}

// After a failure only the index goes on: the replica may rely on it until its owner has seen the failure.
void LogFiles::Append(const Entry& entry) {
  if (failure_.ok()) failure_ = Write(entry);
  File& file = files_.back();
  const uint64_t end = file.bytes() + kEntryHeadBytes + entry.operations->size() + kCrcBytes;
  file.entries.push_back({entry.id.epoch, entry.id.hash, end});
  before_newest_ = std::exchange(newest_, entry);
}

absl::Status LogFiles::Write(const Entry& entry) {
  const File& file = files_.back();
  if (!file.entries.empty() && file.bytes() >= options_.file_bytes) RETURN_IF_ERROR(BeginFile(last()));
  std::string bytes;
  bytes.reserve(kEntryHeadBytes + entry.operations->size() + kCrcBytes);
  PutBig32(&bytes, static_cast<uint32_t>(entry.operations->size()));
  PutId(&bytes, entry.id);
  bytes += *entry.operations;
  PutBig32(&bytes, Crc32c(bytes, ChecksumOf(last())));
  return ToStatus(writer_->Append(bytes));
}

void LogFiles::CutAfter(uint64_t sequence) {
  if (sequence != last().sequence) failure_.Update(Cut(sequence));
}

// A cut is synced at once: what was cut must not come back behind entries that are written later.
absl::Status LogFiles::Cut(uint64_t sequence) {
  std::vector<std::string> later;
  for (const size_t files = FileOf(sequence) + 1; files_.size() > files; files_.pop_back()) {
    later.push_back(files_.back().path);
  }
  files_.back().entries.resize(sequence - files_.back().base.sequence);
  RETURN_IF_ERROR(failure_);
  for (const std::string& path : later) RETURN_IF_ERROR(ToStatus(env_->DeleteFile(path)));
  if (!later.empty()) RETURN_IF_ERROR(SyncNames());
  return ResumeFile();
}

absl::Status LogFiles::Sync() {
  if (failure_.ok()) failure_ = ToStatus(writer_->Sync());
  return failure_;
}

uint64_t LogFiles::SealThrough(uint64_t sequence) {
  if (failure_.ok() && files_.back().base.sequence < sequence) failure_ = BeginFile(last());
  return files_[FileOf(sequence - 1)].last().sequence;
}

uint64_t LogFiles::DropWaitsFor(uint64_t keep_bytes) const {
  return files_.size() > 1 && bytes() - files_.front().bytes() >= keep_bytes ? files_.front().last().sequence : 0;
}

void LogFiles::Drop(uint64_t durable, uint64_t keep_bytes) {
  while (failure_.ok() && files_.size() > 1 && files_.front().last().sequence <= durable &&
         bytes() - files_.front().bytes() >= keep_bytes) {
    failure_ = ToStatus(env_->DeleteFile(files_.front().path));
    files_.pop_front();
  }
}

}  // namespace penstock::broker
