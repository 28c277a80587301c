#include "broker/storage/disk/backup_manifest.h"

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "broker/storage/disk/backup_repository.h"
#include "broker/storage/disk/storage_files.h"
#include "common/crc32c.h"
#include "common/status.h"
#include "fmt/format.h"
#include "rocksdb/env.h"

namespace penstock::broker {
namespace {

std::string BackupManifestPath(const std::string& set, uint32_t id) { return fmt::format("{}/manifests/{}", set, id); }

std::string WithChecksumLine(const std::string& text) { return fmt::format("{}crc32c={}\n", text, Crc32c(text)); }

}  // namespace

std::string SetOfPartition(const std::string& set, size_t partition) {
  return partition == 0 ? set : fmt::format("{}@{}", set.substr(0, set.find_last_not_of('/') + 1), partition);
}

absl::StatusOr<std::vector<uint32_t>> ListBackupManifests(const std::string& set) {
  std::vector<uint32_t> ids;
  std::error_code error;
  for (std::filesystem::directory_iterator it(set + "/manifests", error), end; !error && it != end;
       it.increment(error)) {
    if (uint32_t id = 0; absl::SimpleAtoi(it->path().filename().string(), &id)) ids.push_back(id);
  }
  if (error && error.value() != ENOENT) return BackupFolderError("cannot list " + set + "/manifests", error.value());
  std::sort(ids.begin(), ids.end());
  return ids;
}

absl::StatusOr<BackupManifest> ReadBackupManifest(const std::string& set, uint32_t id) {
  const std::string path = BackupManifestPath(set, id);
  ASSIGN_OR_RETURN(const std::string text, ReadWholeFile(path));
  const Fields fields = ParseFields(text);
  BackupManifest manifest;
  manifest.name = TextOf(fields, "name");
  manifest.broker = TextOf(fields, "broker");
  manifest.time = absl::FromUnixSeconds(static_cast<int64_t>(NumberOf(fields, "time")));
  bool intact = text == WithChecksumLine(text.substr(0, text.rfind("crc32c=")));
  for (const auto& [key, value] : fields) {
    const std::vector<std::string> words = absl::StrSplit(value, ' ');
    if (key == "part") {
      intact &= absl::SimpleAtoi(words.back(), &manifest.parts.emplace_back().id);
    } else if (key == "file" && !manifest.parts.empty()) {
      BackupManifest::File& file = manifest.parts.back().files.emplace_back();
      file.path = words.back();
      intact &= absl::SimpleAtoi(words.front(), &file.bytes);
    }
  }
  if (!intact || manifest.parts.empty()) return absl::DataLossError(path + " is truncated or corrupt");
  return manifest;
}

absl::Status WriteBackupManifest(const std::string& set, const BackupManifest& manifest) {
  std::string text =
      fmt::format("name={}\nbroker={}\ntime={}\n", manifest.name, manifest.broker, absl::ToUnixSeconds(manifest.time));
  for (size_t partition = 0; partition < manifest.parts.size(); ++partition) {
    text += fmt::format("part={} {}\n", partition, manifest.parts[partition].id);
    for (const auto& [path, bytes] : manifest.parts[partition].files) text += fmt::format("file={} {}\n", bytes, path);
  }
  const std::string directory = set + "/manifests";
  std::error_code error;
  std::filesystem::create_directory(directory, error);
  if (error) return BackupFolderError("cannot create " + directory, error.value());
  RETURN_IF_ERROR(SyncFolder(set));
  return ReplaceFile(rocksdb::Env::Default(), directory, std::to_string(manifest.parts.front().id),
                     WithChecksumLine(text));
}

absl::Status DropBackupManifest(const std::string& set, size_t partition, uint32_t id) {
  ASSIGN_OR_RETURN(const std::vector<uint32_t> manifests, ListBackupManifests(set));
  const auto found = std::find_if(manifests.begin(), manifests.end(), [&](uint32_t candidate) {
    if (partition == 0) return candidate == id;
    // An unreadable manifest is deleted with its part in partition 0.
    const absl::StatusOr<BackupManifest> manifest = ReadBackupManifest(set, candidate);
    return manifest.ok() && partition < manifest->parts.size() && manifest->parts[partition].id == id;
  });
  if (found == manifests.end()) return absl::OkStatus();
  RETURN_IF_ERROR(RemoveFile(BackupManifestPath(set, *found)));
  return SyncFolder(set + "/manifests");
}

}  // namespace penstock::broker
