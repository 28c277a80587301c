#include "broker/compaction/files.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>

#include "absl/strings/numbers.h"
#include "broker/storage/disk/storage_files.h"
#include "common/clock.h"
#include "common/crc32c.h"
#include "common/status.h"
#include "fmt/format.h"
#include "rocksdb/env.h"

namespace penstock::broker::compaction {
namespace {

constexpr char kProgressName[] = "COMPACTED";

std::string Encode(const ProgressFile& progress) {
  const std::string text = fmt::format("finished={}\ntime={}\nrewritten={}\nswept={}\nlog={}\nmanifest={}\n",
                                       progress.finished_id, progress.finish_time, progress.rewritten_id,
                                       progress.swept_sequence, progress.first_clean_log, progress.stale_manifest);
  return fmt::format("{}check={:08x}\n", text, Crc32c(text));
}

}  // namespace

absl::StatusOr<std::vector<std::string>> ListDirectory(const std::string& path) {
  std::vector<std::string> names;
  const rocksdb::Status status = rocksdb::Env::Default()->GetChildren(path, &names);
  if (status.ok()) return names;
  ASSIGN_OR_RETURN(const bool exists, FileExists(path));
  if (exists) return absl::UnavailableError(fmt::format("cannot list {}: {}", path, status.ToString()));
  return names;
}

absl::StatusOr<std::vector<std::string>> ListLogs(const std::string& directory, uint64_t end) {
  ASSIGN_OR_RETURN(const std::vector<std::string> names, ListDirectory(directory));
  std::vector<std::string> paths;
  for (const std::string& name : names) {
    uint64_t number = 0;
    if (name.find(".log") != std::string::npos && absl::SimpleAtoi(name.substr(0, name.find('.')), &number) &&
        number < end) {
      paths.push_back(fmt::format("{}/{}", directory, name));
    }
  }
  return paths;
}

absl::StatusOr<absl::Duration> ExpireLogs(const std::string& directory, uint64_t end, absl::Duration keep) {
  ASSIGN_OR_RETURN(const std::vector<std::string> paths, ListLogs(directory, end));
  absl::Duration longest;
  for (const std::string& path : paths) {
    struct stat info {};
    const bool found = stat(path.c_str(), &info) == 0;
    const absl::Duration left = absl::TimeFromTimespec(info.st_mtim) + keep - WallNow();
    if (found && std::min(keep, left) > absl::ZeroDuration()) {
      longest = std::max(longest, left);
    } else if ((!found || unlink(path.c_str()) != 0) && errno != ENOENT) {  // logs also expire by themselves
      return absl::UnavailableError(fmt::format("cannot delete {}: {}", path, std::generic_category().message(errno)));
    }
  }
  if (!paths.empty() && longest == absl::ZeroDuration()) RETURN_IF_ERROR(SyncFolder(directory));
  return longest;
}

absl::StatusOr<ProgressFile> ProgressFile::Read(const std::string& directory) {
  const std::string path = fmt::format("{}/{}", directory, kProgressName);
  ASSIGN_OR_RETURN(const bool exists, FileExists(path));
  if (!exists) return ProgressFile();
  ASSIGN_OR_RETURN(const std::string text, ReadWholeFile(path));
  const Fields fields = ParseFields(text);
  const ProgressFile progress = {.finished_id = NumberOf(fields, "finished"),
                                 .finish_time = static_cast<Time>(NumberOf(fields, "time")),
                                 .rewritten_id = NumberOf(fields, "rewritten"),
                                 .swept_sequence = NumberOf(fields, "swept"),
                                 .first_clean_log = NumberOf(fields, "log"),
                                 .stale_manifest = TextOf(fields, "manifest")};
  return text == Encode(progress) ? progress : ProgressFile();
}

absl::Status ProgressFile::Write(const std::string& directory) const {
  return ReplaceFile(rocksdb::Env::Default(), directory, kProgressName, Encode(*this));
}

}  // namespace penstock::broker::compaction
