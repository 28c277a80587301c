#ifndef PENSTOCK_BROKER_CLUSTER_PLACEMENT_CHANGE_CHECK_H_
#define PENSTOCK_BROKER_CLUSTER_PLACEMENT_CHANGE_CHECK_H_

#include <cstdint>
#include <future>
#include <optional>
#include <stop_token>

#include "absl/status/status.h"
#include "broker/storage/store.h"
#include "common/placement.h"

namespace penstock::broker {

// The patterns with which a partition's data is to be served.
struct PlacementChange {
  uint8_t partition = 0;
  Placement after;
  // What was already misplaced under these patterns does not prevent the change. Absent: unknown.
  std::optional<Placement> before = {};

  friend bool operator==(const PlacementChange&, const PlacementChange&) = default;
};

// FailedPrecondition names the first queue, or reference to a queue, that would leave the partition.
absl::Status CheckPlacement(const StoreReader& snapshot, const PlacementChange& change,
                            const std::stop_token& stop = {});

// Runs CheckPlacement in the background, because a leader that read its backlog on the member's thread would be
// deposed. The last copy of a future waits for its check, so none may outlive the store. Not thread-safe.
class PlacementChecker {
 public:
  // `sequence` is the store's last commit. A bootstrap asks several times, so an identical check is not repeated.
  std::shared_future<absl::Status> Start(const Store& store, uint64_t sequence, const PlacementChange& change);
  // Makes all checks end soon.
  void Stop() { stop_.request_stop(); }

 private:
  std::stop_source stop_;
  uint64_t sequence_ = 0;
  PlacementChange change_;
  std::shared_future<absl::Status> result_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_PLACEMENT_CHANGE_CHECK_H_
