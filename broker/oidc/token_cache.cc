#include "broker/oidc/token_cache.h"

#include <utility>

#include "common/text.h"

namespace penstock::broker::oidc {
namespace {

size_t EstimateBytes(std::string_view token, const OidcIdentity& identity) {
  size_t bytes = 512 + token.size() + identity.user.size();
  for (const std::string& group : identity.groups) bytes += sizeof(std::string) + group.size();
  for (const AccessRule& rule : *identity.rules) bytes += sizeof(AccessRule) + 64 * rule.queues.size();
  return bytes;
}

}  // namespace

bool TokenCache::Find(std::string_view token, Credentials* credentials) {
  MutexLock lock(mu_);
  auto found = young_.find(ToAbsl(token));
  const bool is_young = found != young_.end();
  if (!is_young) {
    found = old_.find(ToAbsl(token));
    if (found == old_.end()) return false;
  }
  if (*found->second.identity->stale) return false;
  credentials->token_hash = found->second.hash;
  credentials->identity = found->second.identity;
  if (!is_young) AddLocked(token, *credentials);
  return true;
}

void TokenCache::Add(std::string_view token, const Credentials& credentials) {
  MutexLock lock(mu_);
  AddLocked(token, credentials);
}

void TokenCache::AddLocked(std::string_view token, const Credentials& credentials) {
  const size_t bytes = EstimateBytes(token, *credentials.identity);
  if (young_bytes_ + bytes > generation_bytes_max_) {
    old_.swap(young_);
    young_.clear();
    young_bytes_ = 0;
  }
  young_bytes_ += bytes;
  young_[std::string(token)] = {credentials.token_hash, credentials.identity};
}

void TokenCache::Clear() {
  MutexLock lock(mu_);
  young_.clear();
  old_.clear();
  young_bytes_ = 0;
}

}  // namespace penstock::broker::oidc
