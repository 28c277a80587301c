#ifndef PENSTOCK_CLIENT_CURSORS_H_
#define PENSTOCK_CLIENT_CURSORS_H_

// Source cursors, for exactly-once enqueueing from an external source. See docs/guides/sources.md.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "client/task.h"

namespace penstock {

// Where `penstock source seek` asks a producer to continue.
struct SeekTarget {
  enum class Kind : uint8_t { kEarliest, kLatest, kTime, kPosition, kGroup };

  Kind kind = Kind::kEarliest;
  absl::Time time = absl::UnixEpoch();  // kTime: the first message at or after it
  std::string text = {};                // kPosition: in the source's own syntax; kGroup: a Kafka consumer group
};

// Identified by queue and name. The queue determines permissions and the partition, and need not exist.
struct SourceCursor {
  std::string queue = {};
  std::string name = {};
  uint64_t version = 0;          // 0: the cursor does not exist
  std::string value = {};        // at most 64 KiB; empty after a reset
  std::string description = {};  // the position for operators; at most 256 bytes of UTF-8

  // Output only.
  absl::Time update_time = absl::InfinitePast();
  uint64_t task_count = 0;
  std::optional<SeekTarget> seek = {};  // the pending seek; set by GetCursor

  // Input only. AdvanceCursor rejects a pending seek unless `seek_applied` is set.
  bool seek_applied = false;
  std::string seek_error = {};  // the reason for the rejection; at most 1,024 bytes of UTF-8

  std::string value_before_reset = {};  // set by GetCursor, until the cursor changes again

  // Input only, for outbox rows: one uid for each task of AdvanceCursor, by which requests can name that task.
  std::vector<std::string> uids = {};
};

struct AdvancedCursor {
  uint64_t version = 0;
  std::vector<EnqueueResult> results = {};  // one for each task, in order
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_CURSORS_H_
