#ifndef PENSTOCK_BROKER_API_ADMIN_BACKUP_CALLS_H_
#define PENSTOCK_BROKER_API_ADMIN_BACKUP_CALLS_H_

// What AdminService is asked about backups, checked.

#include "absl/status/status.h"
#include "broker/api/admin/backup_door.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker {

absl::Status CheckBackupRequest(const v1::CreateBackupRequest& request);
absl::Status CheckBackupRequest(const v1::ListBackupsRequest& request);
absl::Status CheckBackupRequest(const v1::VerifyBackupRequest& request);
absl::Status CheckBackupRequest(const v1::DeleteBackupRequest& request);

inline absl::Status NoBackupDir() {
  return absl::FailedPreconditionError(
      "backups are disabled on this broker; set backup.dir to a directory on another disk and restart the broker");
}

// Whether this broker makes backups, and the request is right.
template <class Request>
absl::Status CheckBackupCall(const BackupDoor* door, const Request& request) {
  return door != nullptr ? CheckBackupRequest(request) : NoBackupDir();
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ADMIN_BACKUP_CALLS_H_
