#ifndef PENSTOCK_CLIENT_CLI_SPOOL_COMMAND_H_
#define PENSTOCK_CLIENT_CLI_SPOOL_COMMAND_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "client/cli/context.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::cli {

struct SpoolFlags {
  std::string directory;  // empty: no spool
  std::optional<uint64_t> max_bytes;
  std::optional<absl::Duration> timeout;
};

// Delivers pending files for a while, and then sends the request. If the request is spooled, prints that and returns
// a response without results.
absl::StatusOr<v1::EnqueueManyResponse> SendOrSpool(CommandContext& context, const SpoolFlags& flags,
                                                    v1::EnqueueManyRequest request);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_SPOOL_COMMAND_H_
