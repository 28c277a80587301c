#ifndef PENSTOCK_BROKER_CLUSTER_RECORD_WATCH_H_
#define PENSTOCK_BROKER_CLUSTER_RECORD_WATCH_H_

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "broker/cluster/lineage.h"
#include "broker/cluster/messages.h"
#include "broker/model/types.h"

namespace penstock::broker {

// A broker's talk with etcd: it repeats requests until they are answered, and knows the newest record. At most one poll
// and one change are under way, and neither waits for the other.
class RecordWatch {
 public:
  // What a record has reached if it is the one that this broker's data come from.
  struct Floor {
    uint64_t epoch = 0;
    LogPosition position;
  };
  enum class State : uint8_t {
    kUnknown,  // etcd has not answered yet
    kKnown,
    kAbsent,
    kBehind,  // it is halted or lacks what this broker has seen: etcd was restored, or the data is another cluster's
  };
  struct News {
    bool answered = false;   // false: the answer is too old to say anything
    bool moved = false;      // record() is another one
    bool succeeded = false;  // record() is the change that was under way
  };

  explicit RecordWatch(Span repeat_after) : repeat_after_(repeat_after) {}

  // Does nothing while a poll is under way.
  void Poll(const Floor& floor, Span now);
  // Replaces record(), if nobody else has. REQUIRES: !changing().
  void Change(ClusterRecord change, const Floor& floor, Span now);
  // The change may still arrive, but nobody waits for it.
  void GiveUpChange() { change_.reset(); }
  // A read that is not retried. OnAnswer ignores its response, because a stale record would look like a rollback.
  RecordRequest NewRead() { return {next_number_++, 0, std::nullopt, /*read_only=*/true}; }
  News OnAnswer(const RecordAnswer& answer);
  // Adds the requests that are new, or due again.
  void Send(Span now, std::vector<RecordRequest>* out);

  State state() const { return state_; }
  const ClusterRecord& record() const { return record_; }
  // What etcd has: record(), unless that is absent or behind.
  const ClusterRecord& found() const { return state_ == State::kKnown ? record_ : found_; }
  bool changing() const { return change_.has_value(); }

 private:
  struct Asked {
    RecordRequest request;
    // What was known before the request: its answer cannot be older.
    Floor floor;
    std::pair<uint64_t, uint64_t> version;
    Span send_at = 0;
  };

  const Span repeat_after_;
  State state_ = State::kUnknown;
  ClusterRecord record_;
  ClusterRecord found_;
  int64_t revision_ = 0;
  uint64_t next_number_ = 1;
  std::optional<Asked> poll_;
  std::optional<Asked> change_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_RECORD_WATCH_H_
