#include "broker/storage/disk/log_archive.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <ranges>
#include <string_view>
#include <tuple>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "broker/storage/disk/retained_logs.h"
#include "broker/storage/disk/storage_files.h"
#include "broker/storage/disk/wal_commits.h"
#include "common/status.h"
#include "fmt/format.h"
#include "rocksdb/env.h"

namespace penstock::broker {
namespace {

// Enough for the first record of nearly every log, which tells whether it is copied already.
constexpr uint64_t kHeadBytes = 4 << 20;

struct CopyName {
  uint64_t epoch = 0;
  uint64_t first = 0;
  uint64_t last = 0;
  uint64_t number = 0;

  std::string ToString() const { return fmt::format("{:020}-{:020}-{:020}-{:020}.log", epoch, first, last, number); }
  static std::optional<CopyName> Parse(const std::filesystem::path& file) {
    CopyName name;
    const std::vector<std::string> parts = absl::StrSplit(file.stem().string(), '-');
    if (parts.size() != 4 || !absl::SimpleAtoi(parts[0], &name.epoch) || !absl::SimpleAtoi(parts[1], &name.first) ||
        !absl::SimpleAtoi(parts[2], &name.last) || !absl::SimpleAtoi(parts[3], &name.number)) {
      return std::nullopt;
    }
    return name;
  }
};

// A missing file or folder is not an error.
absl::Status CheckFileError(const std::error_code& error, std::string_view action, const std::filesystem::path& path) {
  if (!error || error == std::errc::no_such_file_or_directory) return absl::OkStatus();
  return absl::UnavailableError(fmt::format("cannot {} {}: {}", action, path.string(), error.message()));
}

// Empty if there is no such file.
absl::StatusOr<std::optional<uint64_t>> LogSize(const std::filesystem::path& log) {
  std::error_code error;
  const uint64_t size = std::filesystem::file_size(log, error);
  RETURN_IF_ERROR(CheckFileError(error, "access", log));
  return error ? std::nullopt : std::optional(size);
}

absl::Status DeleteCopy(const std::filesystem::path& copy) {
  std::error_code error;
  std::filesystem::remove(copy, error);
  return CheckFileError(error, "delete", copy);
}

// Paths of the *.log files of a folder, in the order of their names. Empty if there is no such folder.
absl::StatusOr<std::vector<std::filesystem::path>> LogFiles(const std::string& folder) {
  std::vector<std::filesystem::path> files;
  std::error_code error;
  for (std::filesystem::directory_iterator it(folder, error), end; !error && it != end; it.increment(error)) {
    if (it->path().extension() == ".log") files.push_back(it->path());
  }
  RETURN_IF_ERROR(CheckFileError(error, "list", folder));
  std::sort(files.begin(), files.end());
  return files;
}

// Copies of the same log, which was shorter or not when they were made.
absl::StatusOr<std::vector<std::filesystem::path>> CopiesOf(const CopyName& log, const std::string& log_path) {
  ASSIGN_OR_RETURN(auto copies, LogFiles(log_path));
  std::erase_if(copies, [&](const std::filesystem::path& file) {
    const auto name = CopyName::Parse(file);
    return !name || name->epoch != log.epoch || name->first != log.first || name->number != log.number;
  });
  return copies;
}

// True if a copy was made.
absl::StatusOr<bool> CopyLog(const std::filesystem::path& log, const std::string& log_path) {
  CopyName name;
  if (!absl::SimpleAtoi(log.stem().stem().string(), &name.number)) return false;
  // A log may be moved to archive/, or deleted there, at any time: then the next backup, or none, has it.
  ASSIGN_OR_RETURN(const auto size, LogSize(log));
  if (!size) return false;
  absl::StatusOr<std::string> content;
  std::optional<Applied> first;
  bool has_gap = false;
  for (const uint64_t bytes_max : {kHeadBytes, UINT64_MAX}) {
    content = ReadFileStart(log.string(), bytes_max);
    if (!content.ok()) {
      ASSIGN_OR_RETURN(const auto size_now, LogSize(log));
      if (!size_now) return false;
      return content.status();
    }
    ForEachLoggedCommit(*content, [&](const LoggedCommit& commit) {
      has_gap |= first && commit.applied->sequence > name.last + 1;
      if (!first) first = commit.applied;
      name.last = std::max(name.last, commit.applied->sequence);
      return bytes_max > kHeadBytes;
    });
    if (!first) continue;
    name.epoch = first->epoch;
    name.first = first->sequence;
    // What is there and has the same size is the same. A larger one may be another replica's, with fewer commits.
    ASSIGN_OR_RETURN(const auto copies, CopiesOf(name, log_path));
    for (const std::filesystem::path& copy : copies) {
      ASSIGN_OR_RETURN(const auto copy_size, LogSize(copy));
      if (copy_size && *copy_size == *size) return false;
    }
  }
  if (!first) return false;
  // A log that has become corrupt must not replace its earlier copies.
  ASSIGN_OR_RETURN(const auto existing, LogSize(std::filesystem::path(log_path) / name.ToString()));
  if (has_gap && existing) return false;
  RETURN_IF_ERROR(ReplaceFile(rocksdb::Env::Default(), log_path, name.ToString(), *content));
  if (has_gap) return true;
  // An earlier copy of the same log is a part of this one.
  ASSIGN_OR_RETURN(const auto copies, CopiesOf(name, log_path));
  for (const std::filesystem::path& copy : copies) {
    if (CopyName::Parse(copy)->last < name.last) RETURN_IF_ERROR(DeleteCopy(copy));
  }
  return true;
}

// Notes what a commit that was found in a log reveals about missing ones. `last`: of its kind of log, or null.
void NoteLoggedCommit(const Applied& commit, bool is_wanted, Applied* last, ReplayResult* result) {
  if (last != nullptr && std::tie(commit.epoch, commit.sequence) > std::tie(last->epoch, last->sequence))
    *last = commit;
  if (!is_wanted || commit.epoch < result->applied.epoch) return;
  if (commit.sequence <= result->applied.sequence + 1) return;
  if (result->after_gap == 0 || commit.sequence < result->after_gap) result->after_gap = commit.sequence;
}

}  // namespace

absl::StatusOr<uint64_t> CopyLogs(const std::string& db_path, const std::string& log_path) {
  if (mkdir(log_path.c_str(), 0700) != 0 && errno != EEXIST) {
    return absl::UnavailableError(fmt::format("cannot create directory {}: {}", log_path, std::strerror(errno)));
  }
  uint64_t copied = 0;
  // The logs in use first: one that is moved meanwhile is then found in the archive.
  for (const std::string& folder : {db_path, db_path + "/archive", RetainedLogsPath(db_path)}) {
    ASSIGN_OR_RETURN(const auto logs, LogFiles(folder));
    for (const std::filesystem::path& log : logs) {
      ASSIGN_OR_RETURN(const bool made, CopyLog(log, log_path));
      copied += made ? 1 : 0;
    }
  }
  return copied;
}

absl::Status DropLogs(const std::string& log_path, uint64_t oldest, const BackupHistory& history) {
  ASSIGN_OR_RETURN(const auto copies, LogFiles(log_path));
  for (const std::filesystem::path& copy : copies) {
    const auto name = CopyName::Parse(copy);
    if (!name || std::min(name->last, history.LastOf(name->epoch)) > oldest) continue;
    bool needed = false;
    if (name->last > oldest) {
      // The name has only the first epoch, and the log may continue in the history that a fork began.
      ASSIGN_OR_RETURN(const std::string content, ReadWholeFile(copy.string()));
      ForEachLoggedCommit(content, [&](const LoggedCommit& commit) {
        needed = commit.applied->sequence > oldest && history.Contains(*commit.applied);
        return !needed;
      });
    }
    if (!needed) RETURN_IF_ERROR(DeleteCopy(copy));
  }
  return absl::OkStatus();
}

absl::StatusOr<Applied> LastLoggedCommit(const std::string& db_path) {
  Applied last;
  for (const std::string& folder : {db_path, db_path + "/archive"}) {
    ASSIGN_OR_RETURN(const auto logs, LogFiles(folder));
    for (const std::filesystem::path& log : std::views::reverse(logs)) {
      ASSIGN_OR_RETURN(const std::string content, ReadWholeFile(log.string()));
      ForEachLoggedCommit(content, [&](const LoggedCommit& commit) {
        last = *commit.applied;
        return true;
      });
      if (last.sequence != 0) return last;
    }
  }
  return last;
}

absl::StatusOr<ReplayResult> ReplayLogs(const std::vector<std::string>& folders, const Applied& from,
                                        const ReplayLimit& limit, Store& store) {
  ReplayResult result;
  result.applied = from;
  std::vector<std::filesystem::path> files;
  for (const std::string& folder : folders) {
    ASSIGN_OR_RETURN(auto logs, LogFiles(folder));
    for (std::filesystem::path& file : logs) files.push_back(std::move(file));
  }
  // Mostly one pass suffices; files of several folders may be in any order.
  for (bool progress = true; progress && !result.limit_reached;) {
    progress = false;
    result.after_gap = 0;
    for (const std::filesystem::path& file : files) {
      const auto name = CopyName::Parse(file);
      const uint64_t epoch_end = name ? limit.epoch_end : UINT64_MAX;
      if (name && (name->last <= result.applied.sequence || name->epoch >= epoch_end)) continue;
      ASSIGN_OR_RETURN(const std::string content, ReadWholeFile(file.string()));
      Applied* const last = file.parent_path().filename() == kRetainedLogsName ? &result.retained : &result.logged;
      absl::Status committed;
      ForEachLoggedCommit(content, [&](const LoggedCommit& commit) {
        const bool is_wanted = commit.applied->epoch < epoch_end && limit.history.Contains(*commit.applied);
        NoteLoggedCommit(*commit.applied, is_wanted, name ? nullptr : last, &result);
        if (!is_wanted || !commit.Follows(result.applied)) return true;
        if (!limit.Allows(*commit.applied)) {
          result.limit_reached = true;
          return false;
        }
        committed = store.Commit(commit.writes, /*sync=*/false);
        if (!committed.ok()) return false;
        result.applied = *commit.applied;
        ++result.commits;
        progress = true;
        return true;
      });
      RETURN_IF_ERROR(committed);
      if (result.limit_reached) break;
    }
  }
  if (limit.sequence && result.applied.sequence == *limit.sequence) result.limit_reached = true;
  RETURN_IF_ERROR(store.Commit(CommitBatch(), /*sync=*/true));
  return result;
}

}  // namespace penstock::broker
