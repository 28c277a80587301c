#include "broker/storage/disk/backup_history.h"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <functional>
#include <utility>

#include "absl/strings/numbers.h"
#include "broker/storage/disk/storage_files.h"
#include "common/status.h"
#include "fmt/format.h"
#include "rocksdb/env.h"

namespace penstock::broker {
namespace {

std::string ForkName(uint64_t epoch) { return fmt::format("FORK.{}", epoch); }

std::string EncodeFork(const HistoryFork& fork) {
  return fmt::format("epoch={} parent_epoch={} sequence={}", fork.epoch, fork.parent_epoch, fork.sequence);
}

HistoryFork DecodeFork(const Fields& fields) {
  return {NumberOf(fields, "epoch"), NumberOf(fields, "parent_epoch"), NumberOf(fields, "sequence")};
}

// The brokers of a shared directory may remove the same file at once.
absl::Status RemoveIfPresent(const std::string& path) {
  std::error_code error;
  std::filesystem::remove(path, error);
  return error ? BackupFolderError("cannot delete " + path, error.value()) : absl::OkStatus();
}

}  // namespace

BackupHistory::BackupHistory(std::vector<HistoryFork> forks, uint64_t epoch) : forks_(std::move(forks)) {
  std::ranges::sort(forks_, std::greater(), &HistoryFork::epoch);
  while (!forks_.empty() && forks_.front().epoch > epoch) {
    last_epoch_ = forks_.front().epoch - 1;
    forks_.erase(forks_.begin());
  }
}

uint64_t BackupHistory::LastOf(uint64_t epoch) const {
  uint64_t last_epoch = last_epoch_;
  uint64_t last = UINT64_MAX;
  for (const HistoryFork& fork : forks_) {
    if (fork.epoch > last_epoch) continue;  // a later recovery has abandoned this fork
    if (fork.epoch <= epoch) break;
    last_epoch = fork.parent_epoch;
    last = std::min(last, fork.sequence);
  }
  return epoch <= last_epoch ? last : 0;
}

absl::StatusOr<std::vector<HistoryFork>> ReadForks(const std::string& directory) {
  std::vector<HistoryFork> forks;
  std::error_code error;
  for (std::filesystem::directory_iterator it(directory, error), end; !error && it != end; it.increment(error)) {
    const std::string name = it->path().filename().string();
    uint64_t epoch = 0;
    if (!absl::SimpleAtoi(name.substr(name.find('.') + 1), &epoch) || name != ForkName(epoch)) continue;
    ASSIGN_OR_RETURN(const std::string text, ReadWholeFile(it->path().string()));
    if (forks.emplace_back(DecodeFork(ParseFields(text, ' '))).epoch != epoch || !text.ends_with('\n')) {
      return absl::DataLossError(fmt::format("{} is corrupt; delete it", it->path().string()));
    }
  }
  if (error && error.value() != ENOENT) return BackupFolderError("cannot list " + directory, error.value());
  return forks;
}

absl::Status WriteFork(const std::string& directory, const HistoryFork& fork) {
  ASSIGN_OR_RETURN(const bool recorded, FileExists(fmt::format("{}/{}", directory, ForkName(fork.epoch))));
  if (recorded) return absl::OkStatus();
  return ReplaceFile(rocksdb::Env::Default(), directory, ForkName(fork.epoch), EncodeFork(fork) + "\n");
}

absl::Status DropForksAfter(const std::string& directory, uint64_t epoch) {
  ASSIGN_OR_RETURN(const std::vector<HistoryFork> forks, ReadForks(directory));
  for (const HistoryFork& fork : forks) {
    if (fork.epoch <= epoch) continue;
    RETURN_IF_ERROR(RemoveIfPresent(fmt::format("{}/{}", directory, ForkName(fork.epoch))));
    RETURN_IF_ERROR(SyncFolder(directory));
  }
  return absl::OkStatus();
}

std::string ReadAbandonedMark(const std::string& set) {
  if (!FileExists(set + "/ABANDONED").value_or(false)) return "";
  return TextOf(ParseFields(ReadWholeFile(set + "/ABANDONED").value_or("")), "name");
}

bool IsDiscarded(const BackupSummary& backup, const std::vector<BackupSummary>& set,
                 const std::vector<HistoryFork>& forks) {
  uint64_t first_epoch = backup.note.applied.epoch;  // of the later backups
  for (const BackupSummary& later : set) {
    if (later.id > backup.id) first_epoch = std::min(first_epoch, later.note.applied.epoch);
  }
  // A broker that runs on the recovered data again also records its fork again.
  const auto is_between = [&](const HistoryFork& fork) {
    return first_epoch < fork.epoch && fork.epoch <= backup.note.applied.epoch;
  };
  return first_epoch < backup.note.applied.epoch && std::ranges::none_of(forks, is_between);
}

}  // namespace penstock::broker
