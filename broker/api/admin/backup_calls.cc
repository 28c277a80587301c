#include "broker/api/admin/backup_calls.h"

#include <string>

#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

constexpr size_t kFolderNameMax = 64;
constexpr size_t kLabelMax = 256;
constexpr size_t kHolderNameMax = 256;
constexpr int32_t kKeepMax = 10'000;

// A plain name: nothing that leads out of the option's folder.
absl::Status CheckFolder(const std::string& folder) {
  const FieldPath field("folder");
  if (folder.empty()) return absl::OkStatus();
  RETURN_IF_ERROR(CheckSize(field, folder, 1, kFolderNameMax));
  for (const char c : folder) {
    const bool allowed =
        (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' || c == '_' || c == '-';
    if (!allowed)
      return BadField(field, "may contain only A-Z a-z 0-9 . _ -, because it is a directory name within backup.dir");
  }
  if (folder[0] == '.') return BadField(field, "must not begin with a dot");
  return absl::OkStatus();
}

// Of a request about one backup.
template <class Request>
absl::Status CheckOne(const Request& request) {
  RETURN_IF_ERROR(CheckFolder(request.folder()));
  return CheckNumber(FieldPath("backup_id"), request.backup_id(), 1, UINT32_MAX);
}

template <class Request>
absl::Status CheckLookup(const Api& api, const Request& request) {
  RETURN_IF_ERROR(CheckBackupCall(api.backups, request));
  if (api.cluster == nullptr && !request.broker().empty()) {
    return BadField(FieldPath("broker"), "must be empty, because this broker is standalone");
  }
  return CheckSize(FieldPath("broker"), request.broker(), 0, kHolderNameMax);
}

// Any broker serves these, because backups are needed most when there is no leader.
template <class Request, class Response>
Method OnAnyBroker(bool changes, auto handler) {
  Method method = Unary<Request, Response>(changes, Right::kAdminister, scope::Broker(), route::LocalMember(), handler);
  method.of_leader = false;
  return method;
}

void ListBackups(Api& api, const v1::ListBackupsRequest& request, v1::ListBackupsResponse* response, Call& call) {
  if (const absl::Status status = CheckLookup(api, request); !status.ok()) return call.End(status);
  api.backups->List(request, [response, &call](const auto& backups) {
    if (backups.ok()) *response = *backups;
    call.End(backups.status());
  });
}

void VerifyBackup(Api& api, const v1::VerifyBackupRequest& request, v1::VerifyBackupResponse* response, Call& call) {
  if (const absl::Status status = CheckLookup(api, request); !status.ok()) return call.End(status);
  api.backups->Verify(request, [response, &call](const auto& backup) {
    if (backup.ok()) *response->mutable_backup() = *backup;
    call.End(backup.status());
  });
}

void DeleteBackup(Api& api, const v1::DeleteBackupRequest& request, v1::DeleteBackupResponse*, Call& call) {
  if (const absl::Status status = CheckLookup(api, request); !status.ok()) return call.End(status);
  api.backups->Delete(request, [&call](const auto& backup) { call.End(backup.status()); });
}

// Progress as fast as the caller reads it, then the backup, which goes on without the caller.
absl::Status CreateBackup(Api& api, const v1::CreateBackupRequest& request, const std::shared_ptr<OutStream>& stream) {
  RETURN_IF_ERROR(CheckBackupCall(api.backups, request));
  const auto create = request.all_partitions() ? &BackupDoor::CreateComplete : &BackupDoor::Create;
  (api.backups->*create)(
      request.folder(), request.label(), static_cast<uint32_t>(request.keep()),
      [stream](uint64_t copied_bytes, bool verifying) {
        auto response = std::make_unique<v1::CreateBackupResponse>();
        response->mutable_progress()->set_copied_bytes(copied_bytes);
        response->mutable_progress()->set_verifying(verifying);
        stream->Say(std::move(response));
      },
      [stream](const absl::StatusOr<v1::CreateBackupResponse>& made) {
        if (!made.ok()) return stream->End(made.status());
        stream->Say(std::make_unique<v1::CreateBackupResponse>(*made), /*last=*/true);
      });
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckBackupRequest(const v1::CreateBackupRequest& request) {
  RETURN_IF_ERROR(CheckFolder(request.folder()));
  RETURN_IF_ERROR(CheckSize(FieldPath("label"), request.label(), 0, kLabelMax));
  if (request.all_partitions() && request.partition() != 0) {
    return BadField(FieldPath("all_partitions"), "requires partition 0");
  }
  return CheckNumber(FieldPath("keep"), request.keep(), 0, kKeepMax);
}

absl::Status CheckBackupRequest(const v1::ListBackupsRequest& request) { return CheckFolder(request.folder()); }

absl::Status CheckBackupRequest(const v1::VerifyBackupRequest& request) { return CheckOne(request); }

absl::Status CheckBackupRequest(const v1::DeleteBackupRequest& request) { return CheckOne(request); }

std::vector<Method> BackupMethods() {
  return {
      Stream<v1::CreateBackupRequest, v1::CreateBackupResponse>(kChanges, Right::kAdminister, scope::Broker(),
                                                                route::ByPartitionField(), CreateBackup),
      OnAnyBroker<v1::ListBackupsRequest, v1::ListBackupsResponse>(kAsks, ListBackups),
      OnAnyBroker<v1::VerifyBackupRequest, v1::VerifyBackupResponse>(kAsks, VerifyBackup),
      OnAnyBroker<v1::DeleteBackupRequest, v1::DeleteBackupResponse>(kChanges, DeleteBackup),
  };
}

}  // namespace penstock::broker
