#ifndef PENSTOCK_BROKER_API_ADMIN_STORAGE_DOOR_H_
#define PENSTOCK_BROKER_API_ADMIN_STORAGE_DOOR_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "broker/storage/records.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker {

// What the API needs to know about forced compactions. The server implements it. Thread-safe.
class StorageDoor {
 public:
  virtual ~StorageDoor() = default;

  // Adds each replica's progress with `request`. Unavailable: this broker is no longer the leader.
  virtual absl::Status AddReplicas(const records::CompactionRecord& request, v1::PartitionCompaction* out) const = 0;
  // For CompactStorageResponse.notices.
  virtual std::vector<std::string> BackupNotices(bool delete_archived_logs) const = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ADMIN_STORAGE_DOOR_H_
