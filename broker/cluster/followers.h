#ifndef PENSTOCK_BROKER_CLUSTER_FOLLOWERS_H_
#define PENSTOCK_BROKER_CLUSTER_FOLLOWERS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <vector>

#include "broker/cluster/entry_log.h"
#include "broker/cluster/messages.h"
#include "broker/model/types.h"

namespace penstock::broker {

// What a leader knows of its followers in one epoch, and what it sends them. It knows those that have reported.
class Followers {
 public:
  struct Limits {
    size_t message_bytes = 1 << 20;  // a message ends with the entry that reaches this
    size_t window_bytes = 8 << 20;   // sent to a follower and not confirmed
    Span probe_every = 250 * kMilli;
  };
  struct Follower {
    enum class State : uint8_t {
      kFollows,
      kNeedsCopy,  // the leader's log does not reach back to it
      kForeign,    // its store has commits that are not this cluster's
    };
    State state = State::kFollows;
    uint64_t synced = 0;  // its disk has the leader's log up to this sequence
    Span heard = 0;
    StoreHealth health = StoreHealth::kIntact;

    uint64_t sent = 0;
    uint64_t round = 0;
    Span probe_at = 0;
    struct Unconfirmed {
      uint64_t last = 0;
      size_t bytes = 0;
    };
    std::deque<Unconfirmed> unconfirmed;
    size_t unconfirmed_bytes = 0;
  };

  Followers(const Limits& limits, EntryLog& log, uint64_t epoch) : limits_(limits), log_(log), epoch_(epoch) {}

  // REQUIRES: it is of this epoch.
  const Follower& OnProgress(const Progress& progress, Span now);
  // Adds what followers lack, as far as their windows allow. An empty message now and then finds what was lost.
  void Send(uint64_t counted, Span now, std::vector<Entries>* out);
  // Those who have the commit on disk, and a store no worse than `worst`.
  std::vector<BrokerId> HoldersOf(uint64_t sequence, StoreHealth worst = StoreHealth::kIntact) const;

  const std::map<BrokerId, Follower>& all() const { return all_; }

 private:
  // The last commit that both logs have, as far as the report tells.
  const CommitId& Common(const Progress& progress) const;
  // Sending begins anew, behind what the follower is known to have.
  void GoBack(const Progress& progress, Follower* follower) const;
  // The next message. It has no entries if the window is full.
  Entries Next(BrokerId to, uint64_t counted, Follower* follower);

  const Limits limits_;
  EntryLog& log_;
  const uint64_t epoch_;
  std::map<BrokerId, Follower> all_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_FOLLOWERS_H_
