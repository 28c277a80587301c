#ifndef PENSTOCK_WORKER_RELAY_KAFKA_WATCHDOG_H_
#define PENSTOCK_WORKER_RELAY_KAFKA_WATCHDOG_H_

#include <cstdint>
#include <map>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "worker/relay/kafka/group.h"

namespace penstock::relay::kafka {

struct PartitionState {
  int64_t next = 0;  // in the cursor
  int64_t end = 0;   // without open transactions
  bool owned = false;
  int64_t high_watermark = -1;  // only if owned
  Commit commit = {};           // only if not owned
};

struct Diagnosis {
  absl::Status problem = {};
  bool needs_reconnect = false;
  std::string warning = {};
};

// Finds partitions whose records do not arrive although Kafka reports no error. Replace it after a rebalance.
class Watchdog {
 public:
  // `patience` must exceed the time in which the group replaces a dead member.
  explicit Watchdog(absl::Duration patience = absl::InfiniteDuration()) : patience_(patience) {}

  // Call regularly. `busy` means that this relay has had records since the last call.
  Diagnosis Examine(const std::string& group, const std::map<int32_t, PartitionState>& partitions, bool busy);

 private:
  struct Stall {
    PartitionState state;
    absl::Duration since;
  };

  absl::Duration TimeStalled(int32_t partition, const PartitionState& state, bool busy);

  absl::Duration patience_;
  std::map<int32_t, Stall> stalls_;
};

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_WATCHDOG_H_
