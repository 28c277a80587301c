#include "broker/oidc/key_store.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <fstream>
#include <utility>

#include "broker/oidc/jwt.h"
#include "common/clock.h"
#include "common/input.h"
#include "common/logging.h"
#include "common/mutex.h"
#include "common/name_hash.h"
#include "fmt/format.h"

namespace penstock::broker::oidc {
namespace {

constexpr absl::Duration kStoredKeysAgeMax = absl::Hours(7 * 24);
constexpr size_t kStoredKeysBytesMax = 2 << 20;

struct KeyDirectory {
  Mutex mu;
  std::string path ABSL_GUARDED_BY(mu);
  bool failing ABSL_GUARDED_BY(mu) = false;
};

KeyDirectory& ProcessKeyDirectory() {
  static auto* const directory = new KeyDirectory;
  return *directory;
}

std::string KeyFilePath(const std::string& directory, const IssuerEndpoint& endpoint) {
  return fmt::format("{}/jwks-{:016x}.json", directory, NameHash(endpoint.url + "\n" + endpoint.jwks_url));
}

}  // namespace

void SetKeyDirectory(const std::string& directory) {
  KeyDirectory& state = ProcessKeyDirectory();
  MutexLock lock(state.mu);
  state.path = directory;
}

void StoreKeys(const IssuerEndpoint& endpoint, const nlohmann::json& jwks) {
  KeyDirectory& state = ProcessKeyDirectory();
  MutexLock lock(state.mu);
  if (state.path.empty()) return;
  const std::string path = KeyFilePath(state.path, endpoint);
  const std::string draft = path + ".new";
  std::ofstream file(draft);
  file << jwks;
  file.close();
  const bool failed = file.fail() || std::rename(draft.c_str(), path.c_str()) != 0;
  if (failed) unlink(path.c_str());
  if (!std::exchange(state.failing, failed) && failed) {
    LogFor("access").warn("cannot store signing keys, so the next start depends on the issuer file={}", path);
  }
}

nlohmann::json LoadStoredKeys(const IssuerEndpoint& endpoint) {
  KeyDirectory& state = ProcessKeyDirectory();
  MutexLock lock(state.mu);
  if (state.path.empty()) return nullptr;
  const std::string path = KeyFilePath(state.path, endpoint);
  struct stat file = {};
  if (stat(path.c_str(), &file) != 0 || WallNow() - absl::TimeFromTimespec(file.st_mtim) > kStoredKeysAgeMax) {
    return nullptr;
  }
  return ParseObject(ReadFile(path, kStoredKeysBytesMax).value_or(""));
}

}  // namespace penstock::broker::oidc
