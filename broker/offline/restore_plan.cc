#include "broker/offline/restore_plan.h"

#include <algorithm>
#include <filesystem>
#include <functional>
#include <optional>
#include <set>

#include "broker/storage/disk/backup_repository.h"
#include "broker/storage/disk/data_dir.h"
#include "broker/storage/disk/storage_files.h"
#include "common/placement.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker {
namespace {

const BackupSummary* FindBackup(const BackupCatalog& catalog, uint32_t id) {
  const auto found = std::find_if(catalog.backups.begin(), catalog.backups.end(),
                                  [id](const BackupSummary& backup) { return backup.id == id; });
  return found == catalog.backups.end() ? nullptr : &*found;
}

// Empty if the part is all there. Corruption is left to the restore, which fails instead of taking an older backup.
std::string WhatIsMissing(const std::string& set, const BackupManifest::Part& part, const std::string& name) {
  if (!FileExists(set + "/BACKUPS").value_or(true)) return set + "/BACKUPS is missing";
  for (const auto& [path, bytes] : part.files) {
    std::error_code error;
    const uintmax_t size = std::filesystem::file_size(std::filesystem::path(set) / path, error);
    if (error == std::errc::no_such_file_or_directory) return fmt::format("{}/{} is missing", set, path);
    if (!error && size < bytes) return fmt::format("{}/{} is truncated", set, path);
  }
  const BackupCatalog catalog = BackupRepository::ReadCatalog(set).value_or(BackupCatalog());
  const BackupSummary* const found = FindBackup(catalog, part.id);
  if (found == nullptr || found->note.name == name) return "";
  return fmt::format("backup {} in {} belongs to a different backup", part.id, set);
}

class RestorePlanner {
 public:
  explicit RestorePlanner(const RestoreRequest& request) : request_(request), set_(request.repository) {
    plan_.first = request;
  }

  absl::StatusOr<RestorePlan> Run() {
    ASSIGN_OR_RETURN(const auto repository, BackupRepository::OpenExisting(set_));
    catalog_ = {repository->List(), repository->Damaged()};
    ASSIGN_OR_RETURN(manifests_, ListBackupManifests(set_));
    if (!catalog_.backups.empty() && catalog_.backups.back().note.partition != 0) return plan_;
    // With a recovery target, each partition chooses its own base and replays logs from there.
    if (request_.until && !request_.backup) return WithoutManifest();
    std::set<uint32_t, std::greater<>> ids(manifests_.begin(), manifests_.end());
    ids.insert(catalog_.damaged.begin(), catalog_.damaged.end());
    for (const BackupSummary& backup : catalog_.backups) ids.insert(backup.id);
    if (request_.backup && !ids.contains(*request_.backup)) return plan_;  // the restore reports it
    if (request_.backup) ids = {*request_.backup};
    for (const uint32_t id : ids) {
      const BackupSummary* const backup = FindBackup(catalog_, id);
      if (backup != nullptr && backup->note.name.empty()) {
        // Without any manifest, an unreadable newer backup is corrupt rather than unfinished, and fails the restore.
        if (!manifests_.empty() || catalog_.damaged.empty()) plan_.first.backup = id;
        return WithoutManifest();
      }
      const absl::StatusOr<BackupManifest> manifest = CompleteManifest(id);
      if (manifest.ok()) return WithManifest(*manifest);
      if (!absl::IsDataLoss(manifest.status())) return manifest.status();
      plan_.warnings.push_back(
          fmt::format("backup {} is incomplete and was skipped: {}", id, ToStd(manifest.status().message())));
    }
    // The restore can verify a single partition without a manifest.
    if (ids.empty() || Partitions() == 1) return RestorePlan{request_, {}, {}};
    return absl::DataLossError(
        fmt::format("{} has no complete backup to restore:\n  {}\nCopy the missing parts next to it, or restore "
                    "one partition at a time with --single-partition",
                    set_, fmt::join(plan_.warnings, "\n  ")));
  }

 private:
  absl::StatusOr<BackupManifest> CompleteManifest(uint32_t id) const {
    if (!std::binary_search(manifests_.begin(), manifests_.end(), id)) return absl::DataLossError("it has no manifest");
    ASSIGN_OR_RETURN(BackupManifest manifest, ReadBackupManifest(set_, id));
    std::vector<std::string> problems;
    for (size_t partition = 0; partition < manifest.parts.size(); ++partition) {
      const std::string missing =
          WhatIsMissing(SetOfPartition(set_, partition), manifest.parts[partition], manifest.name);
      if (!missing.empty()) problems.push_back(fmt::format("partition {}: {}", partition, missing));
    }
    if (problems.empty()) return manifest;
    if (!manifest.broker.empty()) problems.push_back("it was created on broker " + manifest.broker);
    return absl::DataLossError(fmt::format("{}", fmt::join(problems, "; ")));
  }

  size_t Partitions() const {
    const BackupSummary* backup =
        FindBackup(catalog_, plan_.first.backup.value_or(catalog_.backups.empty() ? 0 : catalog_.backups.back().id));
    if (backup != nullptr && backup->note.partitions != 0)
      return std::min(backup->note.partitions, Placement::kPartitionsMax);
    // Older versions recorded neither the partition nor their number.
    if ((std::filesystem::path(set_) / "").parent_path().filename().string().find('@') != std::string::npos) return 1;
    if (request_.configured_partitions != 0) return request_.configured_partitions;
    size_t count = Placement::kPartitionsMax;
    while (count > 1 && !FileExists(SetOfPartition(set_, count - 1)).value_or(true)) --count;
    return count;
  }

  absl::StatusOr<RestorePlan> WithManifest(const BackupManifest& manifest) {
    plan_.first.backup = manifest.parts.front().id;
    for (size_t partition = 1; partition < manifest.parts.size(); ++partition) {
      const uint32_t id = manifest.parts[partition].id;
      Add(partition, id);
      ASSIGN_OR_RETURN(const BackupCatalog catalog, BackupRepository::ReadCatalog(SetOfPartition(set_, partition)));
      if (request_.backup || catalog.backups.empty()) continue;
      if (const BackupSummary& newest = catalog.backups.back(); newest.id > id && newest.note.name.empty()) {
        plan_.warnings.push_back(
            fmt::format("partition {} has a newer separate backup; to use it: {}", partition, Flags(partition)));
      }
    }
    return plan_;
  }

  absl::StatusOr<RestorePlan> WithoutManifest() {
    for (size_t partition = 1, count = Partitions(); partition < count; ++partition) {
      ASSIGN_OR_RETURN(const BackupCatalog catalog, BackupRepository::ReadCatalog(SetOfPartition(set_, partition)));
      if (catalog.backups.empty() && catalog.damaged.empty()) {
        Skip(partition, "its backups are not here (penstock backup list shows their brokers)");
      } else if (request_.backup) {
        Skip(partition, "the backup has no manifest, and ids differ between partitions");
      } else {
        Add(partition, std::nullopt);
      }
    }
    if (!plan_.others.empty() && request_.logs.empty() && !(request_.until && request_.until->time)) {
      plan_.warnings.emplace_back(
          "no manifest ties the restored partitions together, and other brokers may have newer "
          "backups of them; check the time of each partition");
    }
    return plan_;
  }

  void Add(size_t partition, std::optional<uint32_t> id) {
    if (request_.until && request_.until->sequence) return Skip(partition, "commit numbers differ between partitions");
    RestoreRequest part = request_;
    part.repository = SetOfPartition(set_, partition);
    part.data_dir = FolderOfPartition(request_.data_dir, partition);
    part.backup = id;
    if (!part.logs.empty()) {
      part.logs = FolderOfPartition(request_.logs + "/..", partition) + "/db";
      if (!FileExists(part.logs).value_or(true)) return Skip(partition, "its logs are not in " + part.logs);
    }
    plan_.others[partition] = part;
  }

  void Skip(size_t partition, const std::string& reason) {
    plan_.warnings.push_back(
        fmt::format("partition {} was skipped, because {}; restore it next: {}", partition, reason, Flags(partition)));
  }

  std::string Flags(size_t partition) const {
    return fmt::format("--restore {} --data-dir {}", SetOfPartition(set_, partition),
                       FolderOfPartition(request_.data_dir, partition));
  }

  const RestoreRequest& request_;
  const std::string set_;
  BackupCatalog catalog_;
  std::vector<uint32_t> manifests_;
  RestorePlan plan_;
};

}  // namespace

absl::StatusOr<RestorePlan> PlanRestore(const RestoreRequest& request) {
  if (request.single_partition) return RestorePlan{request, {}, {}};
  return RestorePlanner(request).Run();
}

}  // namespace penstock::broker
