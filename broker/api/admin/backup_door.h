#ifndef PENSTOCK_BROKER_API_ADMIN_BACKUP_DOOR_H_
#define PENSTOCK_BROKER_API_ADMIN_BACKUP_DOOR_H_

// Where the edge asks for backups. Implemented in broker/backup/.

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker {

// Any thread; never blocks. Each `done` is called exactly once, from a thread that must not be blocked, or at once.
// `folder` is a checked name, or empty for the default.
class BackupDoor {
 public:
  template <class Value>
  using Done = std::function<void(absl::StatusOr<Value>)>;

  using Progress = std::function<void(uint64_t copied_bytes, bool verifying)>;

  virtual ~BackupDoor() = default;
  // `keep` 0: deletes none.
  virtual void Create(std::string folder, std::string label, uint32_t keep, Progress progress,
                      Done<v1::CreateBackupResponse> done) = 0;
  // Backs up all partitions. Called on partition 0.
  virtual void CreateComplete(std::string folder, std::string label, uint32_t keep, Progress progress,
                              Done<v1::CreateBackupResponse> done) {
    Create(std::move(folder), std::move(label), keep, std::move(progress), std::move(done));
  }
  virtual void List(const v1::ListBackupsRequest& request, Done<v1::ListBackupsResponse> done) = 0;
  virtual void Verify(const v1::VerifyBackupRequest& request, Done<v1::Backup> done) = 0;
  virtual void Delete(const v1::DeleteBackupRequest& request, Done<v1::Backup> done) = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ADMIN_BACKUP_DOOR_H_
