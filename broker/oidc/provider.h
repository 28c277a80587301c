#ifndef PENSTOCK_BROKER_OIDC_PROVIDER_H_
#define PENSTOCK_BROKER_OIDC_PROVIDER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <stop_token>
#include <string>
#include <thread>

#include "absl/status/statusor.h"
#include "broker/oidc/key_set.h"
#include "common/access/issuers.h"
#include "common/mutex.h"

namespace penstock::broker::oidc {

// Keeps one issuer's keys and discovery document current, on its own thread. Fetches are numbered from 1. Thread-safe.
class Provider {
 public:
  struct Verdict {
    absl::Status status;                                       // Unauthenticated or Unavailable
    std::shared_ptr<const std::atomic<bool>> stale = nullptr;  // if OK; see OidcIdentity
    uint64_t pending_fetch = 0;                                // the fetch that will decide; 0: none
  };

  explicit Provider(const Issuer& issuer);

  // Whether the keys remain valid for these settings.
  bool Serves(const Issuer& issuer) const;

  // Does not block. A signature is invalid only if it also fails with keys that were fetched after it was first seen.
  Verdict CheckSignature(const Jwt& jwt);
  // Calls `done` on the provider's thread. Calls it at once if the fetch is over or too many callers are waiting.
  void AfterFetch(uint64_t fetch, std::function<void()> done);
  void WaitForFetch(uint64_t fetch);
  // Waits for a fetch if there is no document yet, or the last fetch failed.
  absl::StatusOr<nlohmann::json> Discover();

  // Marks all tokens that were verified so far as stale.
  void Invalidate();
  // Of the last fetch.
  absl::Status status() const;

  void RequestStop();
  bool exited() const { return exited_; }
  // The owner must call both RequestStop and Join, because the last reference may be released by a callback.
  void Join();

 private:
  void Run();
  bool AwaitNextFetch(absl::Duration last_end);
  absl::Status Fetch();
  void Report(const absl::Status& status);
  void FinishFetches(uint64_t through);
  Verdict OnMismatch(const Jwt& jwt) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  uint64_t RequestFetch() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void InvalidateLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  const std::string name_;
  const IssuerEndpoint endpoint_;
  const bool discovers_;

  mutable Mutex mu_;
  CondVar changed_;
  std::shared_ptr<const KeySet> keys_ ABSL_GUARDED_BY(mu_) = std::make_shared<KeySet>();
  std::shared_ptr<std::atomic<bool>> stale_ ABSL_GUARDED_BY(mu_) = std::make_shared<std::atomic<bool>>(false);
  nlohmann::json discovery_ ABSL_GUARDED_BY(mu_);
  absl::Status status_ ABSL_GUARDED_BY(mu_);
  bool requested_ ABSL_GUARDED_BY(mu_) = false;
  uint64_t started_ ABSL_GUARDED_BY(mu_) = 0;
  uint64_t finished_ ABSL_GUARDED_BY(mu_) = 0;
  std::map<size_t, uint64_t> deciding_fetch_ ABSL_GUARDED_BY(mu_);  // by the hash of a token that no key verified
  std::multimap<uint64_t, std::function<void()>> waiters_ ABSL_GUARDED_BY(mu_);

  std::stop_source stop_;
  std::atomic<bool> exited_ = false;
  std::thread thread_;
};

}  // namespace penstock::broker::oidc

#endif  // PENSTOCK_BROKER_OIDC_PROVIDER_H_
