#ifndef PENSTOCK_BROKER_OIDC_TOKEN_CACHE_H_
#define PENSTOCK_BROKER_OIDC_TOKEN_CACHE_H_

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

#include "absl/container/flat_hash_map.h"
#include "common/access/policy.h"
#include "common/mutex.h"

namespace penstock::broker::oidc {

// Recently verified tokens, by their full text: comparing it costs less than SHA-256. Thread-safe.
class TokenCache {
 public:
  explicit TokenCache(size_t bytes_max) : generation_bytes_max_(bytes_max / 2) {}

  // Sets the identity and token hash, unless the token is absent or stale. The identity may have expired.
  bool Find(std::string_view token, Credentials* credentials);
  // Requires an identity with `stale` and `rules`.
  void Add(std::string_view token, const Credentials& credentials);
  void Clear();

 private:
  struct Entry {
    std::string hash;
    std::shared_ptr<const OidcIdentity> identity;
  };

  void AddLocked(std::string_view token, const Credentials& credentials) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  const size_t generation_bytes_max_;
  Mutex mu_;
  // When the young generation is full, it replaces the old one. A token that is used becomes young again.
  absl::flat_hash_map<std::string, Entry> young_ ABSL_GUARDED_BY(mu_);
  absl::flat_hash_map<std::string, Entry> old_ ABSL_GUARDED_BY(mu_);
  size_t young_bytes_ ABSL_GUARDED_BY(mu_) = 0;
};

}  // namespace penstock::broker::oidc

#endif  // PENSTOCK_BROKER_OIDC_TOKEN_CACHE_H_
