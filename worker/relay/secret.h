#ifndef PENSTOCK_WORKER_RELAY_SECRET_H_
#define PENSTOCK_WORKER_RELAY_SECRET_H_

#include <string>

#include "absl/status/statusor.h"

namespace penstock::relay {

// Returns a file's contents without trailing line breaks. Call it for each connection, so that secrets can be rotated.
// If the file is unreadable, the error names `option` instead of the path, which could be a pasted secret.
absl::StatusOr<std::string> ReadSecret(const std::string& option, const std::string& path);

}  // namespace penstock::relay

#endif  // PENSTOCK_WORKER_RELAY_SECRET_H_
