#ifndef PENSTOCK_WORKER_RELAY_REDIS_LIST_KEYS_H_
#define PENSTOCK_WORKER_RELAY_REDIS_LIST_KEYS_H_

#include <string>

#include "absl/status/statusor.h"
#include "worker/relay/redis/connection.h"

namespace penstock::relay::redis {

// The keys that a list source uses besides the list.
struct ListKeys {
  std::string inflight;
  std::string batch;
  std::string owner;
  std::string rejects;
  std::string fallback_rejects;  // used if `rejects` cannot be written
};

// The keys start with the list's name, in braces if a cluster would otherwise put them in other slots. In that case,
// a batch that was in flight before the data moved to the cluster is moved to the new keys.
absl::StatusOr<ListKeys> PrepareListKeys(Connection& connection, const std::string& list, const std::string& source);

}  // namespace penstock::relay::redis

#endif  // PENSTOCK_WORKER_RELAY_REDIS_LIST_KEYS_H_
