#ifndef PENSTOCK_WORKER_RELAY_KAFKA_GROUP_H_
#define PENSTOCK_WORKER_RELAY_KAFKA_GROUP_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace penstock::relay::kafka {

// The metadata of the offsets that a relay commits. It shows which source owns the consumer group.
struct Claim {
  std::string owner = {};  // SourceContext::Owner, which may be empty
  uint64_t cursor_version = 0;
  uint64_t heartbeat = 0;  // changes with each commit

  friend bool operator==(const Claim&, const Claim&) = default;
};

struct Commit {
  int64_t offset = -1;
  std::optional<Claim> claim = {};  // absent for other applications and older relays
};

// By partition.
using Commits = std::map<int32_t, Commit>;

std::string EncodeClaim(const Claim& claim);
std::optional<Claim> DecodeClaim(std::string_view metadata);

// Fails if another source has claimed the group.
absl::Status CheckOwner(const std::string& group, const Commits& commits, const std::string& owner);

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_GROUP_H_
