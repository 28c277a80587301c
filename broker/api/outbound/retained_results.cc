#include "broker/api/outbound/retained_results.h"

#include <utility>

namespace penstock::broker::outbound {

std::shared_ptr<const std::string> RetainedResults::Retain(std::string result) {
  MutexLock lock(mu_);
  auto entry = references_.find(result);
  if (entry == references_.end()) {
    if (used_ >= limit_) return nullptr;
    used_ += result.size();
    entry = references_.emplace(std::move(result), 0).first;
  }
  ++entry->second;
  const auto release = [this, self = shared_from_this(), entry](const std::string* retained) {
    MutexLock release_lock(mu_);
    if (--entry->second > 0) return;
    used_ -= retained->size();
    references_.erase(entry);
  };
  return {&entry->first, release};
}

}  // namespace penstock::broker::outbound
