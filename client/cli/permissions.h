#ifndef PENSTOCK_CLIENT_CLI_PERMISSIONS_H_
#define PENSTOCK_CLIENT_CLI_PERMISSIONS_H_

// For commands that show more to callers who have the read-payloads permission.

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "client/cli/context.h"
#include "penstock/v1/task.pb.h"

namespace penstock::cli {

// Includes the payload if the caller may read it. Otherwise the task is marked as withheld.
absl::StatusOr<v1::Task> GetTaskWithPermittedPayload(CommandContext& context, const std::string& id);

// Returns PermissionDenied if the broker withholds the task's result.
absl::Status CheckResultReadable(const v1::Task& task);

absl::StatusOr<bool> MayReadPayloads(CommandContext& context, std::string_view queue);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_PERMISSIONS_H_
