#include "broker/cluster/format_upgrade.h"

#include <algorithm>
#include <utility>

#include "common/logging.h"

namespace penstock::broker {
namespace {

// The partition serves nobody while it waits for the followers.
constexpr Span kLongestWait = 3 * kSecond;

// Any other older broker would hand the term back, or could not use it.
bool IsSuitedOlderBroker(const Peers::Peer& peer, const ClusterRecord& record) {
  return peer.outdated && !peer.stopping && !peer.short_of_space && !record.drained.contains(peer.card.name);
}

}  // namespace

void FormatUpgrade::Tend(Replica& replica, const Peers& peers, uint8_t partition, Span now) {
  if (std::exchange(epoch_, replica.led_epoch()) != replica.led_epoch()) {
    deadline_ = now + std::min(replica.options().failover_after, kLongestWait);
    raised_ = false;
  }
  if (raised_) return;
  // Without a commit since the last handover, the older brokers are unable to lead.
  if (now < deadline_ && handed_over_at_ != replica.record().last) {
    bool waits = false;
    for (const BrokerCard& card : replica.brokers()) {
      if (card.id == replica.options().self) continue;
      const Peers::Peer* const peer = peers.Find(card.id, now);
      if (peer == nullptr) {
        waits |= !peers.WasStopping(card.id);
      } else if (IsSuitedOlderBroker(*peer, replica.record())) {
        waits = true;
        // A successful handover ends the term, and with it `card`.
        if (!peer->problem.empty() || !replica.HandOver(peer->card.id, now)) continue;
        handed_over_at_ = replica.record().last;
        LogFor("cluster").info("handing over to a broker that is not upgraded yet to={} partition={}", peer->card.name,
                               partition);
        return;
      }
    }
    if (waits) return;
  }
  LogFor("cluster").info("raising the format; older brokers cannot lead from now on format={} partition={}",
                         replica.options().format, partition);
  replica.RaiseFormat(now);
  raised_ = true;
}

}  // namespace penstock::broker
