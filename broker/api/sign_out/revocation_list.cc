#include "broker/api/sign_out/revocation_list.h"

namespace penstock::broker::sign_out {

void RevocationList::Add(const CookieId& cookie, bool stored) {
  MutexLock lock(mu_);
  entries_[cookie.token_hash][cookie.expiry] |= stored;
}

bool RevocationList::Contains(const CookieId& cookie) const {
  MutexLock lock(mu_);
  const auto found = entries_.find(cookie.token_hash);
  if (found == entries_.end()) return false;
  const std::map<int64_t, bool>& cookies = found->second;
  return cookies.contains(cookie.expiry) ||
         (cookies.size() >= kEntriesPerTokenMax && cookie.expiry < cookies.begin()->first);
}

std::vector<CookieId> RevocationList::Unstored() const {
  std::vector<CookieId> unstored;
  MutexLock lock(mu_);
  for (const auto& [token_hash, cookies] : entries_) {
    for (const auto& [expiry, stored] : cookies) {
      if (!stored) unstored.push_back({token_hash, expiry});
    }
  }
  return unstored;
}

std::vector<CookieId> RevocationList::Prune(int64_t now) {
  std::vector<CookieId> removed;
  MutexLock lock(mu_);
  for (auto& [token_hash, cookies] : entries_) {
    while (!cookies.empty() && (cookies.begin()->first <= now || cookies.size() > kEntriesPerTokenMax)) {
      removed.push_back({token_hash, cookies.begin()->first});
      cookies.erase(cookies.begin());
    }
  }
  std::erase_if(entries_, [](const auto& entry) { return entry.second.empty(); });
  return removed;
}

}  // namespace penstock::broker::sign_out
