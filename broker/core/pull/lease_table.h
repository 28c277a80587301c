#ifndef PENSTOCK_BROKER_CORE_PULL_LEASE_TABLE_H_
#define PENSTOCK_BROKER_CORE_PULL_LEASE_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "broker/model/types.h"

namespace penstock::broker {
struct Lease;
}  // namespace penstock::broker

namespace penstock::broker::pull {

// What a pull lease has in addition to its Lease.
struct LeaseTerms {
  Time deadline = 0;
  Time limit = 0;        // no extension goes beyond it
  uint64_t request = 0;  // PollCommand::request
  Ticket poll = {};      // the last poll that returned the lease; not stored
};

// The terms of all pull leases, with their indexes. Part of CoreState, through which all changes go.
class LeaseTable {
 public:
  using Position = std::tuple<QueueId, SessionNumber, FencingToken>;

  // Adds or replaces the terms.
  void Set(const Lease& lease, const LeaseTerms& terms);
  // REQUIRES: the lease has terms.
  void Remove(const Lease& lease);

  const LeaseTerms* Find(TaskId task) const;
  size_t size() const { return terms_.size(); }
  uint64_t CountOf(QueueId queue) const;
  const absl::flat_hash_map<QueueId, uint64_t>& counts() const { return counts_; }
  const absl::btree_map<Position, TaskId>& by_position() const { return by_position_; }
  // In the order of delivery.
  std::vector<TaskId> OfRequest(SessionNumber poller, uint64_t request) const;

  Time next_deadline() const { return by_deadline_.empty() ? kNever : by_deadline_.begin()->first; }
  // REQUIRES: the table is not empty.
  TaskId next_to_expire() const { return by_deadline_.begin()->second; }

 private:
  absl::flat_hash_map<TaskId, LeaseTerms> terms_;
  absl::flat_hash_map<QueueId, uint64_t> counts_;
  absl::btree_set<std::pair<Time, TaskId>> by_deadline_;
  absl::btree_map<Position, TaskId> by_position_;
  absl::btree_map<std::tuple<SessionNumber, uint64_t, FencingToken>, TaskId> by_request_;
};

}  // namespace penstock::broker::pull

#endif  // PENSTOCK_BROKER_CORE_PULL_LEASE_TABLE_H_
