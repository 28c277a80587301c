#ifndef PENSTOCK_BROKER_STORAGE_DISK_BACKUP_MANIFEST_H_
#define PENSTOCK_BROKER_STORAGE_DISK_BACKUP_MANIFEST_H_

// A manifest lists the parts and files of a complete backup, and is written after all of them. It is stored in the
// backup set of partition 0, as manifests/ID. penstock-offsite reads it too.

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace penstock::broker {

struct BackupManifest {
  struct File {
    std::string path;  // within the partition's backup set
    uint64_t bytes = 0;
  };
  struct Part {
    uint32_t id = 0;
    std::vector<File> files;
  };

  std::string name;
  std::string broker;       // empty: standalone
  absl::Time time;          // the backup has everything that was acknowledged before it
  std::vector<Part> parts;  // by partition; not empty
};

// In all of these, `set` is the path of the backup set of partition 0.
std::string SetOfPartition(const std::string& set, size_t partition);
// Ascending.
absl::StatusOr<std::vector<uint32_t>> ListBackupManifests(const std::string& set);
// DataLoss: it is truncated or corrupt.
absl::StatusOr<BackupManifest> ReadBackupManifest(const std::string& set, uint32_t id);
absl::Status WriteBackupManifest(const std::string& set, const BackupManifest& manifest);
// Deletes the manifest that lists this part, if there is one.
absl::Status DropBackupManifest(const std::string& set, size_t partition, uint32_t id);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DISK_BACKUP_MANIFEST_H_
