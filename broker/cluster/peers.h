#ifndef PENSTOCK_BROKER_CLUSTER_PEERS_H_
#define PENSTOCK_BROKER_CLUSTER_PEERS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "broker/cluster/replica.h"
#include "broker/cluster/wire.h"

namespace penstock::broker {

// The warning of a broker that is shutting down.
inline constexpr char kStoppingWarning[] = "it is stopping";

// The brokers that call this one as their leader: their streams, and what they say of themselves. The replica knows
// what they have. One thread; no clock or network.
class Peers {
 public:
  struct Peer {
    BrokerCard card;
    uint64_t stream = 0;  // 0: it has ended
    Span heard = 0;
    std::string version;
    std::string problem;
    std::vector<std::string> warnings;
    std::vector<std::string> notices;
    std::optional<std::string> compaction;  // as in its report
    bool short_of_space = false;
    bool outdated = false;  // its format is too old to lead after this broker
    bool supports_drain = false;
    bool stopping = false;
    Span clock_ahead = 0;
    // It has had the commits that counted at `level_at`, and is level again when it has `next_mark`.
    Span level_at = 0;
    uint64_t next_mark = 0;
    // It has needed a copy of the store and is not level yet: the log behind this sequence is kept for it.
    std::optional<uint64_t> keeps;
  };
  using Send = std::function<void(uint64_t stream, wire::FromLeader message)>;

  // A peer that was not heard for `silence` is away.
  Peers(BrokerCard self, Replica& replica, Span silence, Send send)
      : self_(std::move(self)), replica_(replica), silence_(silence), send_(std::move(send)) {}

  // `wall`: when it arrived. `applied`: the sequence of this broker's store.
  void OnMessage(uint64_t stream, const wire::FromFollower& message, Time wall, uint64_t applied, Span now);
  void OnEnd(uint64_t stream);
  void SendEntries(const Entries& entries);
  void Forget(BrokerId id) { all_.erase(id); }

  // Null: it is away.
  const Peer* Find(BrokerId id, Span now) const;
  // Also if it is away by now.
  bool WasShortOfSpace(BrokerId id) const { return all_.contains(id) && all_.at(id).short_of_space; }
  bool WasStopping(BrokerId id) const { return all_.contains(id) && all_.at(id).stopping; }
  std::optional<std::string> LastCompaction(BrokerId id) const {
    return all_.contains(id) ? all_.at(id).compaction : std::nullopt;
  }
  // It follows, is intact, and is less than a moment behind.
  bool IsLevel(BrokerId id, Span now) const;
  // The follower that is in sync and best suited to lead. Null: there is none.
  const Peer* Successor(Span now) const;
  // The log behind this sequence is to be kept.
  uint64_t NeededAfter(Span now) const;

 private:
  // Null: the report is refused.
  Peer* TakeReport(uint64_t stream, const wire::FromFollower::Report& report, Time wall, Span now);
  void TakeProgress(Peer& peer, const Progress& progress, uint64_t applied, Span now);
  Peer* OfStream(uint64_t stream);
  void Judge(uint64_t stream, wire::FromLeader::Verdict verdict);

  const BrokerCard self_;
  Replica& replica_;
  const Span silence_;
  const Send send_;
  std::map<BrokerId, Peer> all_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_PEERS_H_
