#include "worker/relay/kafka/group.h"

#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "fmt/format.h"
#include "worker/relay/source.h"

namespace penstock::relay::kafka {

std::string EncodeClaim(const Claim& claim) {
  return fmt::format("penstock:{}:{}:{}", claim.owner, claim.cursor_version, claim.heartbeat);
}

std::optional<Claim> DecodeClaim(std::string_view metadata) {
  const std::vector<std::string> fields = absl::StrSplit(std::string(metadata), ':');
  if (fields.size() < 4 || fields[0] != "penstock") return std::nullopt;
  Claim claim{.owner = fields[1]};
  if (!absl::SimpleAtoi(fields[2], &claim.cursor_version) || !absl::SimpleAtoi(fields[3], &claim.heartbeat))
    return std::nullopt;
  return claim;
}

absl::Status CheckOwner(const std::string& group, const Commits& commits, const std::string& owner) {
  if (owner.empty()) return absl::OkStatus();
  // The lowest claimed partition decides, so that one of two sources that joined at the same time continues.
  for (const auto& [partition, commit] : commits) {
    if (!commit.claim || commit.claim->owner.empty()) continue;
    if (commit.claim->owner == owner) break;
    return ContestedError(fmt::format(
        "consumer group {} belongs to another Penstock installation or source ({}); set kafka.consumer_group to an "
        "unused name, or, to take over, stop the other relays and delete the group in Kafka",
        group, commit.claim->owner));
  }
  return absl::OkStatus();
}

}  // namespace penstock::relay::kafka
