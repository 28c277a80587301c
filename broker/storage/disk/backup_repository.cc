#include "broker/storage/disk/backup_repository.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <map>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "broker/storage/disk/backup_content.h"
#include "broker/storage/disk/data_dir.h"
#include "broker/storage/disk/rocksdb_options.h"
#include "broker/storage/disk/storage_files.h"
#include "common/clock.h"
#include "common/crc32c.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "rocksdb/utilities/backup_engine.h"

namespace penstock::broker {
namespace {

constexpr uint64_t kProgressBytes = 1 << 20;

absl::Status Errno(const std::string& what) { return BackupFolderError(what, errno); }

// Empty if it cannot be read.
std::string ReadText(const std::string& path) { return ReadWholeFile(path).value_or(""); }

std::string EncodeNote(const BackupNote& note) {
  return fmt::format(
      "version={}\ninstance={}\nlabel={}\nsequence={}\nepoch={}\ntime={}\nhash={}\nwall_time={}\nname={}\npartition={}"
      "\npartitions={}\n",
      note.version, note.instance, absl::CEscape(note.label), note.applied.sequence, note.applied.epoch,
      note.applied.time_micros, note.applied.hash, note.wall_time, note.name, note.partition, note.partitions);
}

BackupNote DecodeNote(const std::string& text) {
  const Fields fields = ParseFields(text);
  BackupNote note;
  note.version = TextOf(fields, "version");
  note.instance = TextOf(fields, "instance");
  if (!absl::CUnescape(TextOf(fields, "label"), &note.label)) note.label.clear();
  note.applied.sequence = NumberOf(fields, "sequence");
  note.applied.epoch = NumberOf(fields, "epoch");
  note.applied.time_micros = static_cast<int64_t>(NumberOf(fields, "time"));
  note.applied.hash = NumberOf(fields, "hash");
  note.name = TextOf(fields, "name");
  note.partition = NumberOf(fields, "partition");
  note.partitions = NumberOf(fields, "partitions");
  // Older ones say nothing of it: the clocks were one.
  note.wall_time = TextOf(fields, "wall_time").empty() ? note.applied.time_micros
                                                       : static_cast<int64_t>(NumberOf(fields, "wall_time"));
  return note;
}

BackupSummary ToSummary(const rocksdb::BackupInfo& info) {
  return {info.backup_id, absl::FromUnixSeconds(info.timestamp), info.size, info.number_files,
          DecodeNote(info.app_metadata)};
}

uint32_t UnverifiedId(const std::string& path) {
  return static_cast<uint32_t>(NumberOf(ParseFields(ReadText(path + "/UNVERIFIED")), "id"));
}

absl::Status CheckBackupFormat(const std::string& path, const Fields& fields) {
  const uint64_t min_reader = NumberOf(fields, "min_reader");
  if (min_reader == 0) return absl::DataLossError(fmt::format("{}/BACKUPS is corrupt", path));
  if (min_reader < kOldestReadableFormat) {
    return absl::FailedPreconditionError(fmt::format(
        "the backups in {} have format {}, but this version reads formats {} to {}; restore them with Penstock 0.1.0",
        path, min_reader, kOldestReadableFormat, kDataFormat));
  }
  if (min_reader <= kDataFormat) return absl::OkStatus();
  return absl::FailedPreconditionError(
      fmt::format("the backups in {} were written by a newer version of Penstock: they require backup format {}, but "
                  "this version reads format {}",
                  path, min_reader, kDataFormat));
}

// Everything below `path`, and the folder itself.
absl::Status SyncTree(const std::string& path) {
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator it(path, error), end; !error && it != end; it.increment(error)) {
    RETURN_IF_ERROR(it->is_directory() ? SyncFolder(it->path().string()) : SyncFile(it->path().string()));
  }
  if (error) return absl::UnavailableError(fmt::format("cannot list {}: {}", path, error.message()));
  return SyncFolder(path);
}

// The checksums of a backup's files, by name. VerifyFiles describes the format, and reports an unreadable list.
std::map<std::string, uint32_t> ListedChecksums(const std::string& set, uint32_t id) {
  std::map<std::string, uint32_t> checksums;
  const std::string list = ReadText(fmt::format("{}/rocksdb/meta/{}", set, id));
  for (const absl::string_view line : absl::StrSplit(list, '\n')) {
    const std::vector<std::string> words = absl::StrSplit(line, ' ');
    uint32_t crc = 0;
    if (words.size() == 3 && words[1] == "crc32" && absl::SimpleAtoi(words[2], &crc)) checksums[words[0]] = crc;
  }
  return checksums;
}

// A marked backup is neither fresh nor copied off-site.
void WriteCorruptMark(const std::string& set, uint32_t id, const std::string& file) {
  const absl::Status marked = ReplaceFile(rocksdb::Env::Default(), set, fmt::format("CORRUPT.{}", id), file + "\n");
  if (!marked.ok()) LogFor("backup").error("cannot mark a corrupt backup error=\"{}\"", ToStd(marked.message()));
}

// Marks each backup that contains `file`.
void MarkCorrupt(const BackupRepository& repository, const std::string& file) {
  for (const BackupSummary& backup : repository.List()) {
    if (ListedChecksums(repository.path(), backup.id).contains(file))
      WriteCorruptMark(repository.path(), backup.id, file);
  }
}

absl::Status ClearCorruptMark(const std::string& set, uint32_t id) {
  const std::string mark = fmt::format("{}/CORRUPT.{}", set, id);
  ASSIGN_OR_RETURN(const bool marked, FileExists(mark));
  return marked ? RemoveFile(mark) : absl::OkStatus();
}

using FileCheck = std::function<absl::Status(const std::string& name, uint32_t crc)>;

// Replaces shared_checksum/NUMBER_SUFFIX.TYPE with the store's NUMBER.TYPE, if that has the expected checksum.
absl::Status CopyAgain(const std::string& set, const std::string& db_path, const std::string& name, uint32_t crc,
                       const FileCheck& check) {
  const std::filesystem::path target = fmt::format("{}/rocksdb/{}", set, name);
  const std::string stem = target.stem().string();
  const std::string source =
      fmt::format("{}/{}{}", db_path, stem.substr(0, stem.find('_')), target.extension().string());
  const std::string temporary = set + "/rocksdb/repair.tmp";
  std::error_code error;
  std::filesystem::copy_file(source, temporary, std::filesystem::copy_options::overwrite_existing, error);
  absl::Status copied = error ? BackupFolderError("cannot copy " + source, error.value()) : check("repair.tmp", crc);
  if (!copied.ok()) {
    copied.Update(RemoveFile(temporary));
    return copied;
  }
  RETURN_IF_ERROR(SyncFile(temporary));
  std::filesystem::rename(temporary, target, error);
  if (error) return BackupFolderError("cannot replace " + target.string(), error.value());
  return SyncFolder(target.parent_path().string());
}

// RocksDB never copies a shared file twice, so a corrupt one would spoil every later backup. Checks those of the newest
// backup, and returns whether any was replaced.
bool RepairSharedFiles(const BackupRepository& repository, const std::string& db_path, const FileCheck& check) {
  const std::vector<BackupSummary> backups = repository.List();
  if (backups.empty()) return false;
  bool repaired = false;
  for (const auto& [name, crc] : ListedChecksums(repository.path(), backups.back().id)) {
    if (!name.starts_with("shared_checksum/") || !absl::IsDataLoss(check(name, crc))) continue;
    const absl::Status copied = CopyAgain(repository.path(), db_path, name, crc, check);
    if (copied.ok()) {
      repaired = true;
      LogFor("backup").warn("replaced a corrupt backup file; check the disk path={} file={}", repository.path(), name);
    } else {
      MarkCorrupt(repository, name);
      LogFor("backup").error("cannot replace a corrupt backup file path={} file={} error=\"{}\"", repository.path(),
                             name, ToStd(copied.message()));
    }
  }
  return repaired;
}

}  // namespace

absl::Status BackupFolderError(const std::string& what, int error) {
  const std::string text = fmt::format("{}: {}", what, std::strerror(error));
  switch (error) {
    case EROFS:
      return absl::PermissionDeniedError(
          fmt::format("{}. If the disk is writable, the broker's systemd unit is blocking access: run systemctl edit "
                      "penstock-broker, and add the directory to ReadWritePaths= under [Service]",
                      text));
    case EACCES:
    case EPERM:
      return absl::PermissionDeniedError(text + ". Make the broker's user the owner of the directory");
    case ENOENT:
    case ENOTDIR:
    case ELOOP:
    case ENAMETOOLONG:
      return absl::FailedPreconditionError(text);
    case ENOSPC:
    case EDQUOT:
      return absl::ResourceExhaustedError(text);
    default:
      return absl::UnavailableError(text);
  }
}

BackupRepository::BackupRepository(std::string path, int lock_fd, uint64_t bytes_per_second)
    : path_(std::move(path)), lock_fd_(lock_fd), bytes_per_second_(bytes_per_second) {}

absl::StatusOr<std::unique_ptr<BackupRepository>> BackupRepository::Open(const std::string& path,
                                                                         uint64_t bytes_per_second) {
  const std::string lock = path + "/LOCK.penstock";
  const int fd = open(lock.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (fd < 0) return Errno(fmt::format("cannot write to backup directory {}", path));
  if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
    close(fd);
    return absl::UnavailableError(fmt::format("backup directory {} is in use by another process; retry later", path));
  }
  return std::unique_ptr<BackupRepository>(new BackupRepository(path, fd, bytes_per_second));
}

absl::StatusOr<std::unique_ptr<BackupRepository>> BackupRepository::OpenFor(const std::string& path,
                                                                            const std::string& instance,
                                                                            uint64_t bytes_per_second,
                                                                            const std::string& lineage) {
  struct stat found {};
  if (lstat(path.c_str(), &found) == 0) {
    if (!S_ISDIR(found.st_mode)) {
      return absl::FailedPreconditionError(
          fmt::format("{} is not a directory (symbolic links are not followed)", path));
    }
  } else if (mkdir(path.c_str(), 0700) != 0) {
    return Errno(fmt::format("cannot create backup directory {}", path));
  } else {
    // Its name, too, outlives a power failure.
    RETURN_IF_ERROR(SyncFolder(std::filesystem::absolute(path).parent_path().string()));
  }
  // Tasks' payloads are nobody else's business.
  if (chmod(path.c_str(), 0700) != 0)
    return Errno(fmt::format("cannot restrict the permissions of backup directory {}", path));
  ASSIGN_OR_RETURN(std::unique_ptr<BackupRepository> repository, Open(path, bytes_per_second));
  ASSIGN_OR_RETURN(const std::optional<BackupOwner> noted, ReadOwner(path));
  const BackupOwner self = {instance, lineage};
  const BackupOwner owner = noted.value_or(self);
  RETURN_IF_ERROR(CheckOwner(path, owner, self));
  // An older Penstock must not restore what is added from now on.
  if (NumberOf(ParseFields(ReadText(path + "/BACKUPS")), "min_reader") < kDataFormat ||
      (!lineage.empty() && lineage != owner.lineage)) {
    RETURN_IF_ERROR(ReplaceFile(rocksdb::Env::Default(), path, "BACKUPS",
                                fmt::format("format={0}\nmin_reader={0}\ninstance={1}\nlineage={2}\n", kDataFormat,
                                            owner.instance, lineage.empty() ? owner.lineage : lineage)));
  }
  RETURN_IF_ERROR(repository->OpenEngine(/*read_only=*/false));
  return repository;
}

absl::StatusOr<std::optional<BackupOwner>> BackupRepository::ReadOwner(const std::string& path) {
  std::error_code error;
  if (std::filesystem::is_symlink(path, error)) {
    return absl::FailedPreconditionError(fmt::format("{} is not a directory (symbolic links are not followed)", path));
  }
  std::string content;
  for (std::filesystem::directory_iterator it(path, error), end; !error && it != end; it.increment(error)) {
    const std::string name = it->path().filename().string();
    if (name != "LOCK.penstock" && name != "BACKUPS.new" && name != "lost+found") content = name;
  }
  if (error && error.value() != ENOENT) return BackupFolderError(fmt::format("cannot list {}", path), error.value());
  if (content.empty()) return std::nullopt;
  ASSIGN_OR_RETURN(const bool is_repository, FileExists(path + "/BACKUPS"));
  if (!is_repository) {
    return absl::FailedPreconditionError(fmt::format(
        "{} is not a backup directory: it contains {} and has no BACKUPS file; use an empty or new directory", path,
        content));
  }
  ASSIGN_OR_RETURN(const std::string text, ReadWholeFile(path + "/BACKUPS"));
  const Fields fields = ParseFields(text);
  RETURN_IF_ERROR(CheckBackupFormat(path, fields));
  return BackupOwner{TextOf(fields, "instance"), TextOf(fields, "lineage")};
}

absl::Status BackupRepository::CheckOwner(const std::string& path, const BackupOwner& found, const BackupOwner& self) {
  if (found.Matches(self)) return absl::OkStatus();
  return absl::FailedPreconditionError(fmt::format(
      "{} contains the backups of another broker's data (instance {}, this is {}); use another backup.dir or --folder",
      path, found.instance, self.instance));
}

absl::StatusOr<BackupCatalog> BackupRepository::ReadCatalog(const std::string& path) {
  BackupCatalog catalog;
  ASSIGN_OR_RETURN(const bool used, FileExists(path + "/rocksdb/meta"));
  if (!used) return catalog;
  const uint32_t unverified_before = UnverifiedId(path);
  rocksdb::BackupEngineReadOnly* opened = nullptr;
  const rocksdb::IOStatus status = rocksdb::BackupEngineReadOnly::Open(rocksdb::BackupEngineOptions(path + "/rocksdb"),
                                                                       rocksdb::Env::Default(), &opened);
  if (!status.ok()) return Annotate(ToStatus(status), fmt::format("cannot read the backups in {}", path));
  const std::unique_ptr<rocksdb::BackupEngineReadOnly> engine(opened);
  const auto is_unverified = [unverified_before, after = UnverifiedId(path)](uint32_t id) {
    return id == unverified_before || id == after;
  };
  std::vector<rocksdb::BackupInfo> infos;
  engine->GetBackupInfo(&infos);
  for (const rocksdb::BackupInfo& info : infos) {
    if (!is_unverified(info.backup_id)) catalog.backups.push_back(ToSummary(info));
  }
  engine->GetCorruptedBackups(&catalog.damaged);
  std::erase_if(catalog.damaged, is_unverified);
  return catalog;
}

std::string BackupRepository::CatalogVersion(const std::string& path) {
  std::string version = std::to_string(UnverifiedId(path));
  std::error_code error;
  for (std::filesystem::directory_iterator it(path + "/rocksdb/meta", error), end; !error && it != end;
       it.increment(error)) {
    version +=
        fmt::format(" {}@{}", it->path().filename().string(), it->last_write_time(error).time_since_epoch().count());
    if (FileExists(path + "/CORRUPT." + it->path().filename().string()).value_or(false)) version += " corrupt";
  }
  return fmt::format("{} {}", version, error.value());
}

bool BackupRepository::IsMarkedCorrupt(const std::string& path, uint32_t id) {
  return FileExists(fmt::format("{}/CORRUPT.{}", path, id)).value_or(false);
}

absl::StatusOr<std::unique_ptr<BackupRepository>> BackupRepository::OpenExisting(const std::string& path) {
  std::error_code error;
  if (!std::filesystem::exists(path + "/BACKUPS", error)) {
    if (error) return BackupFolderError(fmt::format("cannot read {}", path), error.value());
    const std::filesystem::path set = std::filesystem::path(path) / "default";
    return absl::FailedPreconditionError(
        fmt::format("{} is not a backup directory: it has no BACKUPS file{}", path,
                    std::filesystem::exists(set / "BACKUPS", error) ? "; did you mean " + set.string() + "?" : ""));
  }
  absl::StatusOr<std::unique_ptr<BackupRepository>> locked = Open(path, 0);
  // Without the lock, a concurrent deletion fails the restore, which verifies every file.
  if (absl::IsPermissionDenied(locked.status())) {
    locked = std::unique_ptr<BackupRepository>(new BackupRepository(path, -1, 0));
  }
  ASSIGN_OR_RETURN(std::unique_ptr<BackupRepository> repository, std::move(locked));
  repository->writable_ = repository->lock_fd_ >= 0 && access(path.c_str(), W_OK) == 0;
  RETURN_IF_ERROR(ReadWholeFile(path + "/BACKUPS").status());
  RETURN_IF_ERROR(repository->OpenEngine(/*read_only=*/true));
  return repository;
}

absl::Status BackupRepository::OpenEngine(bool read_only) {
  RETURN_IF_ERROR(CheckBackupFormat(path_, ParseFields(ReadText(path_ + "/BACKUPS"))));
  rocksdb::BackupEngineOptions options(path_ + "/rocksdb");
  // Files are known by the session of RocksDB that made them, so that those of a restored database with the same
  // numbers are not taken for each other.
  options.share_table_files = true;
  options.share_files_with_checksum = true;
  options.share_files_with_checksum_naming = static_cast<rocksdb::BackupEngineOptions::ShareFilesNaming>(
      rocksdb::BackupEngineOptions::kUseDbSessionId | rocksdb::BackupEngineOptions::kFlagIncludeFileSize);
  options.sync = true;
  options.backup_log_files = true;
  options.backup_rate_limit = bytes_per_second_;
  options.max_background_operations = 1;
  options.callback_trigger_interval_size = kProgressBytes;
  rocksdb::BackupEngineReadOnly* reader = nullptr;
  const rocksdb::IOStatus opened = read_only
                                       ? rocksdb::BackupEngineReadOnly::Open(options, rocksdb::Env::Default(), &reader)
                                       : rocksdb::BackupEngine::Open(options, rocksdb::Env::Default(), &writer_);
  if (read_only && opened.IsNotFound()) return absl::NotFoundError(fmt::format("{} has no backups", path_));
  if (!opened.ok()) return Annotate(ToStatus(opened), fmt::format("cannot open the backups in {}", path_));
  read_only ? engine_.reset(reader) : engine_.reset(writer_);
  for (const BackupSummary& backup : List()) highest_id_ = std::max(highest_id_, backup.id);
  for (const uint32_t id : Damaged()) highest_id_ = std::max(highest_id_, id);
  return absl::OkStatus();
}

BackupRepository::~BackupRepository() {
  engine_.reset();
  if (lock_fd_ >= 0) close(lock_fd_);
}

std::vector<BackupSummary> BackupRepository::List() const {
  std::vector<rocksdb::BackupInfo> infos;
  engine_->GetBackupInfo(&infos);
  std::vector<BackupSummary> backups;
  backups.reserve(infos.size());
  for (const rocksdb::BackupInfo& info : infos) backups.push_back(ToSummary(info));
  return backups;
}

std::vector<uint32_t> BackupRepository::Damaged() const {
  std::vector<rocksdb::BackupID> ids;
  engine_->GetCorruptedBackups(&ids);
  return {ids.begin(), ids.end()};
}

absl::StatusOr<BackupSummary> BackupRepository::Get(uint32_t id) const {
  const std::vector<uint32_t> unreadable = Damaged();
  if (std::find(unreadable.begin(), unreadable.end(), id) != unreadable.end()) {
    return absl::DataLossError(
        fmt::format("backup {} in {} is corrupt: its list of files, rocksdb/meta/{}, cannot be read", id, path_, id));
  }
  rocksdb::BackupInfo info;
  if (!engine_->GetBackupInfo(id, &info).ok()) {
    return absl::NotFoundError(fmt::format("backup {} not found in {}", id, path_));
  }
  return ToSummary(info);
}

absl::StatusOr<BackupSummary> BackupRepository::Create(
    rocksdb::DB& db, const BackupNote& note, const std::function<void(uint64_t copied, bool verifying)>& progress) {
  rocksdb::CreateBackupOptions options;
  // Without a flush: nothing is asked of the running database but to keep its files for a while, and the log, at most
  // 64 MiB of it, is copied as it is.
  options.flush_before_backup = false;
  uint64_t bytes = 0;
  options.progress_callback = [&] {
    bytes += kProgressBytes;
    progress(bytes, false);
  };
  options.decrease_background_thread_cpu_priority = true;
  options.background_thread_cpu_priority = rocksdb::CpuPriority::kLow;
  if (stopped_) return absl::CancelledError("the backup was aborted");
  RETURN_IF_ERROR(SettleUnverified());
  rocksdb::BackupID id = highest_id_ + 1;
  RETURN_IF_ERROR(ReplaceFile(rocksdb::Env::Default(), path_, "UNVERIFIED", fmt::format("id={}\n", id)));
  const rocksdb::IOStatus made = writer_->CreateNewBackupWithMetadata(options, &db, EncodeNote(note), &id);
  if (!made.ok() && stopped_) return absl::CancelledError("the backup was aborted");
  const FileCheck check = [this](const std::string& name, uint32_t crc) { return VerifyFile(name, crc); };
  // A shared file has the wrong size, which the engine remembers until it is opened again.
  if (made.IsCorruption() && RepairSharedFiles(*this, db.GetName(), check)) {
    return absl::UnavailableError(fmt::format("a corrupt file in {} was replaced; retry the backup", path_));
  }
  if (!made.ok()) return Annotate(ToStatus(made), fmt::format("cannot write a backup to {}", path_));
  highest_id_ = id;
  progress(bytes, true);
  absl::Status intact = Verify(id);
  if (absl::IsDataLoss(intact) && RepairSharedFiles(*this, db.GetName(), check)) intact = Verify(id);
  if (!intact.ok()) {
    RETURN_IF_ERROR(Annotate(Delete(id), fmt::format("{}; it cannot be deleted", ToStd(intact.message()))));
  }
  RETURN_IF_ERROR(ClearUnverified());
  RETURN_IF_ERROR(Annotate(intact, "the new backup failed verification, and was deleted"));
  return Get(id);
}

absl::Status BackupRepository::SettleUnverified() {
  const uint32_t id = UnverifiedId(path_);
  if (id == 0) return absl::OkStatus();
  const absl::Status intact = Verify(id);
  if (absl::IsDataLoss(intact)) {
    RETURN_IF_ERROR(ToStatus(writer_->DeleteBackup(id)));
    return ClearCorruptMark(path_, id);
  }
  return absl::IsNotFound(intact) ? absl::OkStatus() : intact;
}

absl::Status BackupRepository::ClearUnverified() {
  RETURN_IF_ERROR(RemoveFile(path_ + "/UNVERIFIED"));
  return SyncFolder(path_);  // also the name of the folder that the engine has made
}

absl::Status BackupRepository::Verify(uint32_t id) {
  absl::Status intact = VerifyFiles(id, /*with_content=*/true);
  if (absl::IsDataLoss(intact) && writer_ != nullptr && !IsMarkedCorrupt(path_, id)) {
    WriteCorruptMark(path_, id, fmt::format("meta/{}", id));
  }
  return intact;
}

// RocksDB's own verification cannot be ended early, and a stopping broker does not wait for a terabyte. Its list of a
// backup's files (schema 1, which is all that 7.8 writes):
//
//   time, sequence number, [metadata HEX,] number of files, and for each file: NAME crc32 VALUE
absl::Status BackupRepository::VerifyFiles(uint32_t id, bool with_content) {
  ASSIGN_OR_RETURN(const BackupSummary backup, Get(id));
  const auto damaged = [&](std::string_view what) {
    return absl::DataLossError(fmt::format("backup {} in {} is corrupt: {}", id, path_, what));
  };
  const std::string list = ReadText(fmt::format("{}/rocksdb/meta/{}", path_, id));
  BackupContentCheck content(path_ + "/rocksdb", backup.note.applied.sequence);
  uint32_t files = 0;
  for (const absl::string_view line : absl::StrSplit(list, '\n')) {
    const std::vector<std::string> words = absl::StrSplit(line, ' ');
    uint32_t crc = 0;
    if (words.size() != 3 || words[1] != "crc32") continue;
    if (!absl::SimpleAtoi(words[2], &crc)) return damaged("its list of files cannot be read");
    ++files;
    absl::Status whole = VerifyFile(words[0], crc);
    if (whole.ok() && with_content) whole = content.Add(words[0]);
    if (absl::IsDataLoss(whole) && writer_ != nullptr) MarkCorrupt(*this, words[0]);
    if (absl::IsDataLoss(whole)) return damaged(ToStd(whole.message()));
    RETURN_IF_ERROR(whole);
  }
  if (files == 0 || files != backup.files) return damaged("its list of files is truncated");
  return writer_ != nullptr && with_content ? ClearCorruptMark(path_, id) : absl::OkStatus();
}

absl::Status BackupRepository::VerifyFile(const std::string& name, uint32_t crc) const {
  std::ifstream in(fmt::format("{}/rocksdb/{}", path_, name), std::ios::binary);
  if (!in) return absl::DataLossError(fmt::format("file {} is missing", name));
  std::string chunk(kProgressBytes, '\0');
  uint32_t computed = 0;
  while (in) {
    if (stopped_) return absl::CancelledError("the backup was aborted");
    in.read(chunk.data(), static_cast<std::streamsize>(chunk.size()));
    const auto count = static_cast<size_t>(in.gcount());
    computed = Crc32c(std::string_view(chunk).substr(0, count), computed);
    if (bytes_per_second_ > 0) {
      absl::SleepFor(absl::Seconds(static_cast<double>(count) / static_cast<double>(bytes_per_second_)));
    }
  }
  if (in.bad()) return absl::DataLossError(fmt::format("file {} cannot be read", name));
  if (computed == crc) return absl::OkStatus();
  return absl::DataLossError(fmt::format("file {} has checksum {}, expected {}", name, computed, crc));
}

absl::Status BackupRepository::Delete(uint32_t id) {
  if (absl::Status found = Get(id).status(); absl::IsNotFound(found)) return found;
  RETURN_IF_ERROR(ToStatus(writer_->DeleteBackup(id)));
  return ClearCorruptMark(path_, id);
}

absl::StatusOr<BackupManifest::Part> BackupRepository::Describe(uint32_t id) const {
  rocksdb::BackupInfo info;
  RETURN_IF_ERROR(ToStatus(engine_->GetBackupInfo(id, &info, /*include_file_details=*/true)));
  const std::string meta = fmt::format("rocksdb/meta/{}", id);
  ASSIGN_OR_RETURN(const std::string list, ReadWholeFile(path_ + "/" + meta));
  BackupManifest::Part part = {id, {{meta, list.size()}}};
  for (const auto& file : info.file_details) part.files.push_back({"rocksdb/" + file.relative_filename, file.size});
  return part;
}

absl::Status BackupRepository::Restore(uint32_t id, const std::string& db_path) {
  // A faithful copy of a corrupt store is still of use to --repair.
  RETURN_IF_ERROR(VerifyFiles(id, /*with_content=*/false));
  // By its id: the call for the latest may pass over a damaged one in 7.8.
  const rocksdb::IOStatus restored = engine_->RestoreDBFromBackup(id, db_path, db_path);
  if (!restored.ok()) return Annotate(ToStatus(restored), fmt::format("cannot restore backup {} to {}", id, db_path));
  return SyncTree(db_path);
}

std::vector<uint64_t> BackupRepository::RestoreEpochs() const {
  std::vector<uint64_t> epochs;
  const std::string restores = ReadText(path_ + "/RESTORES");
  for (const absl::string_view line : absl::StrSplit(restores, '\n')) {
    const uint64_t epoch = NumberOf(ParseFields(std::string(line), ' '), "epoch");
    if (epoch > 0) epochs.push_back(epoch);
  }
  std::sort(epochs.begin(), epochs.end());
  return epochs;
}

absl::Status BackupRepository::NoteRestore(uint32_t id, uint64_t epoch, const std::string& data_dir) {
  const std::string file = path_ + "/RESTORES";
  const std::string line =
      fmt::format("epoch={} backup={} time={} data_dir={}\n", epoch, id,
                  absl::FormatTime(absl::RFC3339_sec, WallNow(), absl::UTCTimeZone()), absl::CEscape(data_dir));
  return Annotate(ReplaceFile(rocksdb::Env::Default(), path_, "RESTORES", ReadText(file) + line),
                  "cannot record the restore in the backup directory");
}

void BackupRepository::Stop() {
  stopped_ = true;
  if (writer_ != nullptr) writer_->StopBackup();
}

}  // namespace penstock::broker
