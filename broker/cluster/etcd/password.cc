#include "broker/cluster/etcd/password.h"

#include "common/input.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::etcd {

absl::StatusOr<std::string> ReadPassword(const std::string& path) {
  constexpr size_t kBytesMax = 4'096;
  absl::StatusOr<std::string> password = ReadFile(path, kBytesMax);
  if (!password.ok()) {
    return absl::InvalidArgumentError(fmt::format("cannot read '{}': {}", path, ToStd(password.status().message())));
  }
  while (password->ends_with('\n') || password->ends_with('\r')) password->pop_back();
  if (password->empty()) return absl::InvalidArgumentError(fmt::format("'{}' is empty", path));
  return password;
}

}  // namespace penstock::broker::etcd
