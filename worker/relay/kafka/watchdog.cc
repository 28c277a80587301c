#include "worker/relay/kafka/watchdog.h"

#include <algorithm>

#include "common/clock.h"
#include "fmt/format.h"
#include "worker/relay/source.h"

namespace penstock::relay::kafka {
namespace {

// By default, Kafka aborts a transaction after at most 15 minutes.
constexpr absl::Duration kHangingTransaction = absl::Minutes(16);

}  // namespace

Diagnosis Watchdog::Examine(const std::string& group, const std::map<int32_t, PartitionState>& partitions, bool busy) {
  Diagnosis diagnosis;
  for (const auto& [partition, state] : partitions) {
    const absl::Duration stalled = TimeStalled(partition, state, busy);
    if (stalled < patience_ || !diagnosis.problem.ok()) continue;
    if (state.end <= state.next) {
      diagnosis.warning =
          fmt::format("an open transaction holds back the records of partition {} from offset {}; check its producer",
                      partition, state.end);
      if (stalled > kHangingTransaction) diagnosis.problem = BlindError(diagnosis.warning);
    } else if (state.owned) {
      diagnosis.problem = BlindError(
          fmt::format("partition {} has records from offset {}, but Kafka does not deliver them; check its leader",
                      partition, state.next));
      diagnosis.needs_reconnect = true;
    } else {
      diagnosis.problem = ContestedError(
          fmt::format("no relay of this installation reads partition {}, because another member of consumer group {} "
                      "holds it or delays a rebalance; stop that member, or set kafka.consumer_group to an unused name",
                      partition, group));
    }
  }
  return diagnosis;
}

absl::Duration Watchdog::TimeStalled(int32_t partition, const PartitionState& state, bool busy) {
  if (std::max(state.end, state.high_watermark) <= state.next) {
    stalls_.erase(partition);
    return absl::ZeroDuration();
  }
  const absl::Duration now = ElapsedNow();
  Stall& stall = stalls_.try_emplace(partition, Stall{state, now}).first->second;
  const bool readable = state.end > state.next;
  const bool changed = state.next != stall.state.next || readable != (stall.state.end > stall.state.next);
  // Under back pressure a partition can wait indefinitely. Its relay then keeps committing the cursor's offset.
  const bool has_relay = state.owned
                             ? busy && readable
                             : state.commit.offset == state.next && state.commit.claim != stall.state.commit.claim;
  if (changed || has_relay) stall = {state, now};
  return now - stall.since;
}

}  // namespace penstock::relay::kafka
