#include "worker/relay/secret.h"

#include "common/secret_file.h"

namespace penstock::relay {

absl::StatusOr<std::string> ReadSecret(const std::string& option, const std::string& path) {
  if (path.find("://") != std::string::npos) {
    return absl::InvalidArgumentError("expected the path of a file, but got a URL; store the URL in a file");
  }
  return ReadSecretFile(path, "the file in " + option);
}

}  // namespace penstock::relay
