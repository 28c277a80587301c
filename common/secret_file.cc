#include "common/secret_file.h"

#include "common/input.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock {

absl::StatusOr<std::string> ReadSecretFile(const std::string& path, std::string_view name) {
  constexpr size_t kSecretBytesMax = 64 << 10;
  const std::string file = name.empty() ? fmt::format("'{}'", path) : std::string(name);
  absl::StatusOr<std::string> secret = ReadFile(path, kSecretBytesMax);
  if (!secret.ok()) {
    return absl::InvalidArgumentError(fmt::format("cannot read {}: {}", file, ToStd(secret.status().message())));
  }
  secret->erase(secret->find_last_not_of("\r\n") + 1);
  if (secret->empty()) return absl::InvalidArgumentError(file + " is empty");
  return secret;
}

}  // namespace penstock
