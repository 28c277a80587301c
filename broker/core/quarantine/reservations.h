#ifndef PENSTOCK_BROKER_CORE_QUARANTINE_RESERVATIONS_H_
#define PENSTOCK_BROKER_CORE_QUARANTINE_RESERVATIONS_H_

#include <utility>

#include "absl/container/flat_hash_map.h"
#include "broker/model/types.h"

namespace penstock::broker::quarantine {

// Workers that get no new tasks, so that a suspect can run alone on them: at most one for each queue and type. They
// are not stored; after a restart the dispatcher reserves again.
class Reservations {
 public:
  bool Has(SessionNumber session) const { return !by_session_.empty() && by_session_.contains(session); }
  // Empty: no worker is reserved.
  SessionNumber HolderOf(QueueId queue, TypeId type) const {
    const auto found = holders_.find({queue, type});
    return found == holders_.end() ? SessionNumber() : found->second;
  }
  // REQUIRES: neither the session nor the queue and type are part of another reservation.
  void Reserve(SessionNumber session, QueueId queue, TypeId type) {
    by_session_[session] = {queue, type};
    holders_[{queue, type}] = session;
  }
  void Release(SessionNumber session) {
    if (const auto node = by_session_.extract(session)) holders_.erase(node.mapped());
  }

 private:
  using Key = std::pair<QueueId, TypeId>;
  absl::flat_hash_map<Key, SessionNumber> holders_;
  absl::flat_hash_map<SessionNumber, Key> by_session_;
};

}  // namespace penstock::broker::quarantine

#endif  // PENSTOCK_BROKER_CORE_QUARANTINE_RESERVATIONS_H_
