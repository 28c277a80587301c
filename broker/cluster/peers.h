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
    std::string compaction;  // as in its report
    bool short_of_space = false;
    bool recently_short = false;  // also while it is short
    bool outdated = false;        // its format is too old to lead after this broker
    bool stopping = false;
    Span clock_ahead = 0;
    // Its latest commit was the newest at `level_at`. That is only an estimate until it has `caught_up` on this stream.
    Span level_at = 0;
    bool caught_up = false;
    struct Mark {
      uint64_t sequence = 0;
      Span newest_at = 0;
    };
    std::optional<Mark> next_mark;  // the commit with which `level_at` advances
    // It has needed a copy of the store and is not level yet: the log behind this sequence is kept for it.
    std::optional<uint64_t> keeps;
    // It has closed its store because its disk is full.
    std::string why_stopped;
    Span stopped_at = 0;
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
  // The broker's disk is full, and it has no stream. It repeats this every few seconds.
  void OnStopped(BrokerId id, std::string why, Span now);
  // The broker may discard its store, and will then fetch a copy that has at least `sequence`.
  void OnDiscard(BrokerId id, uint64_t sequence) { all_[id].keeps = sequence; }

  // Null: it is away.
  const Peer* Find(BrokerId id, Span now) const;
  // Also if it is away by now.
  bool WasShortOfSpace(BrokerId id) const { return all_.contains(id) && all_.at(id).short_of_space; }
  bool WasStopping(BrokerId id) const { return all_.contains(id) && all_.at(id).stopping; }
  std::string LastCompaction(BrokerId id) const { return all_.contains(id) ? all_.at(id).compaction : ""; }
  // Empty unless it is running, but away because its disk is full.
  std::string WhyStopped(BrokerId id, Span now) const;
  // Unlike Find, this includes a stream that is silent.
  bool HasStream(BrokerId id) const { return all_.contains(id) && all_.at(id).stream != 0; }
  // In sync: it follows, is intact, and has a commit that was the newest less than `silence` ago.
  bool IsLevel(BrokerId id, Span now) const;
  // The follower that is in sync and best suited to lead. Null: there is none.
  const Peer* Successor(Span now) const;
  // The log behind this sequence is to be kept.
  uint64_t NeededAfter(Span now) const;
  // The same, but also for followers that lag or have just disconnected.
  uint64_t WantedAfter(Span now) const;

 private:
  // Null: the report is refused.
  Peer* TakeReport(uint64_t stream, const wire::FromFollower::Report& report, Time wall, Span now);
  void TakeProgress(Peer& peer, Progress progress, uint64_t applied, Span now);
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
