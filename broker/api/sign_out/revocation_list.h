#ifndef PENSTOCK_BROKER_API_SIGN_OUT_REVOCATION_LIST_H_
#define PENSTOCK_BROKER_API_SIGN_OUT_REVOCATION_LIST_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "common/mutex.h"

namespace penstock::broker::sign_out {

// Identifies a session cookie of the dashboard. All cookies have the same lifetime, so `expiry` orders them by age.
struct CookieId {
  std::string token_hash;
  int64_t expiry = 0;  // wall time in microseconds
};

// The cookies that were signed out and have not expired. Any thread.
class RevocationList {
 public:
  // Once a token has this many entries, all cookies older than these count as revoked. That bounds the list.
  static constexpr size_t kEntriesPerTokenMax = 100;

  void Add(const CookieId& cookie, bool stored);
  bool Contains(const CookieId& cookie) const;
  std::vector<CookieId> Unstored() const;
  // Removes and returns the entries that have expired or exceed the limit.
  std::vector<CookieId> Prune(int64_t now);

 private:
  mutable Mutex mu_;
  // By token hash and expiry: whether the entry is stored.
  std::map<std::string, std::map<int64_t, bool>> entries_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker::sign_out

#endif  // PENSTOCK_BROKER_API_SIGN_OUT_REVOCATION_LIST_H_
