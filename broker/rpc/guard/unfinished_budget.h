#ifndef PENSTOCK_BROKER_RPC_GUARD_UNFINISHED_BUDGET_H_
#define PENSTOCK_BROKER_RPC_GUARD_UNFINISHED_BUDGET_H_

#include <sys/types.h>

#include <cstdint>
#include <map>
#include <vector>

#include "absl/time/time.h"
#include "broker/rpc/guard/call_counts.h"

namespace penstock::broker {

// Which connections take memory and get nothing done with it, by the figures alone.
//
// gRPC keeps what it has read of a request until that is whole. A message has a limit, but the headers before it have
// none: gRPC 1.51 counts those of each frame apart, and they may go on in frame after frame (CVE-2023-33953). They take
// fifteen times their size. So while the process grows, no connection may send much beyond its last whole request.
class UnfinishedBudget {
 public:
  // `memory_max`: of the process; 0: it may grow. `message_max`: bytes of a request.
  UnfinishedBudget(uint64_t memory_max, uint64_t message_max) : memory_max_(memory_max), message_max_(message_max) {}

  // Whether the process has grown so much since the last time it said yes that connections may be the reason.
  bool Due(uint64_t resident);
  // Those of the open connections that may have sent too much, by the bytes that were read of each.
  std::vector<ino_t> Doubtful(const std::map<ino_t, uint64_t>& read, absl::Duration now);
  // Takes note of a doubtful connection. True: it has sent too much.
  bool Exceeded(ino_t connection, uint64_t read, const CallsOfConnection& calls, absl::Duration now);

 private:
  // When a connection was last seen to have sent a whole request.
  struct Seen {
    uint64_t read = 0;
    uint64_t requests = 0;
    absl::Duration at = absl::InfiniteDuration();
  };
  // Up to which byte it may have sent since.
  uint64_t Allowed(const Seen& seen, uint64_t open_calls, absl::Duration now) const;

  const uint64_t memory_max_;
  const uint64_t message_max_;
  uint64_t lowest_ = UINT64_MAX;  // that the process had since the last look
  bool short_ = false;            // it has little left
  std::map<ino_t, Seen> seen_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_GUARD_UNFINISHED_BUDGET_H_
