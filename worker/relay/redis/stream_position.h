#ifndef PENSTOCK_WORKER_RELAY_REDIS_STREAM_POSITION_H_
#define PENSTOCK_WORKER_RELAY_REDIS_STREAM_POSITION_H_

#include <cstdint>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "client/cursors.h"
#include "worker/relay/redis/connection.h"
#include "worker/relay/source.h"

namespace penstock::relay::redis {

// The time in milliseconds, and the sequence number.
using EntryId = std::pair<uint64_t, uint64_t>;

EntryId ParseEntryId(const std::string& id);
// Whether the id looks as if Redis took it from its clock, so that later entries get higher ids even after data loss.
bool IsTimestamp(const EntryId& id);

struct StreamPosition {
  std::string id = "0-0";
  int64_t count = 0;             // entries that were relayed, skipped on purpose, or reported missing
  std::string checksum = "-";    // of the entry `id`, if known
  std::string diverged_at = {};  // the stream's last id when it was found not to match this position
};

// Returns the position before the target. Reports a gap if the target may have been trimmed.
// InvalidArgument: the reason to reject the seek.
absl::StatusOr<StreamPosition> Locate(SourceContext& context, Connection& connection, const std::string& stream,
                                      const SeekTarget& target);

}  // namespace penstock::relay::redis

#endif  // PENSTOCK_WORKER_RELAY_REDIS_STREAM_POSITION_H_
