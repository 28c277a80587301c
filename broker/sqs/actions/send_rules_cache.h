#ifndef PENSTOCK_BROKER_SQS_ACTIONS_SEND_RULES_CACHE_H_
#define PENSTOCK_BROKER_SQS_ACTIONS_SEND_RULES_CACHE_H_

#include <optional>
#include <string>
#include <string_view>

#include "absl/container/flat_hash_map.h"
#include "broker/sqs/messages/queue_attributes.h"
#include "common/mutex.h"
#include "common/text.h"

namespace penstock::broker::sqs {

// The last known rules of each queue, so that a send needs only one command. An entry is only a guess: the core
// compares its version, a hash of the attributes, with the queue's. So nothing invalidates entries, and all partitions
// and brokers of a process can share one cache. Thread-safe.
class SendRulesCache {
 public:
  static SendRulesCache& Instance() {
    static auto* const cache = new SendRulesCache;
    return *cache;
  }

  std::optional<SendRules> Find(std::string_view queue) {
    MutexLock lock(mu_);
    const auto found = rules_.find(ToAbsl(queue));
    return found == rules_.end() ? std::nullopt : std::optional(found->second);
  }

  void Store(const std::string& queue, const SendRules& rules) {
    MutexLock lock(mu_);
    if (rules_.size() >= kEntriesMax) rules_.clear();
    rules_[queue] = rules;
  }

 private:
  static constexpr size_t kEntriesMax = 20'000;

  Mutex mu_;
  absl::flat_hash_map<std::string, SendRules> rules_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_ACTIONS_SEND_RULES_CACHE_H_
