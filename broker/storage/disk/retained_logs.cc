#include "broker/storage/disk/retained_logs.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>

#include "broker/storage/disk/storage_files.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

absl::Status RetentionError(const std::error_code& error, const std::string& path) {
  if (!error) return absl::OkStatus();
  const std::string text = fmt::format("cannot retain write-ahead logs in {}: {}", path, error.message());
  return error.value() == ENOSPC || error.value() == EDQUOT ? absl::ResourceExhaustedError(text)
                                                            : absl::InternalError(text);
}

// An unreadable log must not prevent the replacement of its store.
void WarnNotRetained(const std::string& path, const std::error_code& error) {
  LogFor("backup").warn("write-ahead logs not retained path={} error=\"{}\"", path, error.message());
}

absl::Status RetainLog(const std::filesystem::path& log, const std::string& directory) {
  struct stat info {};
  if (stat(log.c_str(), &info) != 0) {
    WarnNotRetained(log, {errno, std::generic_category()});
    return absl::OkStatus();
  }
  if (!S_ISREG(info.st_mode) || info.st_size == 0) return absl::OkStatus();
  const std::string target = fmt::format("{}/{}.{}.log", directory, log.stem().string(),
                                         absl::ToUnixNanos(absl::TimeFromTimespec(info.st_mtim)));
  std::error_code error;
  std::filesystem::create_hard_link(log, target, error);
  if (error == std::errc::file_exists) error.clear();
  // Some file systems have no hard links.
  if (error) std::filesystem::copy_file(log, target + ".new", std::filesystem::copy_options::overwrite_existing, error);
  RETURN_IF_ERROR(RetentionError(error, directory));
  ASSIGN_OR_RETURN(const bool linked, FileExists(target));
  RETURN_IF_ERROR(SyncFile(linked ? target : target + ".new"));
  if (!linked) std::filesystem::rename(target + ".new", target, error);
  return RetentionError(error, directory);
}

}  // namespace

std::string RetainedLogsPath(const std::string& db_path) {
  return (std::filesystem::path(db_path) / ".." / kRetainedLogsName).lexically_normal();
}

absl::Status RetainLogs(const std::string& db_path) {
  const std::string directory = RetainedLogsPath(db_path);
  std::error_code error;
  std::filesystem::create_directory(directory, error);
  RETURN_IF_ERROR(RetentionError(error, directory));
  for (const std::string& source : {db_path, db_path + "/archive"}) {
    for (std::filesystem::directory_iterator it(source, error), end; !error && it != end; it.increment(error)) {
      if (it->path().extension() == ".log") RETURN_IF_ERROR(RetainLog(it->path(), directory));
    }
    if (error && error != std::errc::no_such_file_or_directory) WarnNotRetained(source, error);
  }
  RETURN_IF_ERROR(SyncFolder(directory));
  return SyncFolder(directory + "/..");
}

void RetainedLogExpiry::Run(const std::string& db_path, absl::Duration keep) {
  if (ElapsedNow() < next_run_) return;
  next_run_ = ElapsedNow() + std::min(keep / 2, absl::Minutes(1));
  const std::string directory = RetainedLogsPath(db_path);
  std::error_code error;
  int file_error = 0;
  for (std::filesystem::directory_iterator it(directory, error), end; !error && it != end; it.increment(error)) {
    struct stat info {};
    const bool found = lstat(it->path().c_str(), &info) == 0;
    if (found && WallNow() - absl::TimeFromTimespec(info.st_mtim) < keep) continue;
    if (!found || unlink(it->path().c_str()) != 0) file_error = errno;
  }
  if (file_error != 0) error.assign(file_error, std::generic_category());
  if (!error || error == std::errc::no_such_file_or_directory) return;
  LogFor("backup").warn("cannot delete expired logs path={} error=\"{}\"", directory, error.message());
  next_run_ = ElapsedNow() + absl::Minutes(1);
}

}  // namespace penstock::broker
