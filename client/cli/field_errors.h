#ifndef PENSTOCK_CLIENT_CLI_FIELD_ERRORS_H_
#define PENSTOCK_CLIENT_CLI_FIELD_ERRORS_H_

// Rewrites the broker's validation errors, so that they name a command's options instead of API fields.

#include <string>

#include "CLI/CLI.hpp"
#include "absl/status/status.h"

namespace penstock::cli {

// Records that the option sets the API field whose path ends with `field`. Returns the option.
CLI::Option* BindField(CLI::Option* option, const std::string& field);

// The message of `status`. "queue.settings.retry_policy.max_backoff: ..." becomes "--max-backoff: ...". A field that no
// option of `command` sets, such as one from a file, keeps its path.
std::string MessageWithOptions(const absl::Status& status, CLI::App& command);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_FIELD_ERRORS_H_
