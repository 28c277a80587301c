#include "worker/relay/secret.h"

#include "common/input.h"
#include "common/status.h"

namespace penstock::relay {

absl::StatusOr<std::string> ReadSecret(const std::string& option, const std::string& path) {
  if (path.find("://") != std::string::npos) {
    return absl::InvalidArgumentError("expected the path of a file, but got a URL; store the URL in a file");
  }
  absl::StatusOr<std::string> secret = ReadFile(path, 64 << 10);
  if (!secret.ok()) return Annotate(secret.status(), "cannot read the file in " + option);
  secret->erase(secret->find_last_not_of("\r\n") + 1);
  if (secret->empty()) return absl::InvalidArgumentError(path + " is empty");
  return secret;
}

}  // namespace penstock::relay
