#include "broker/cluster/health/fault_tolerance.h"

#include <algorithm>
#include <map>
#include <set>
#include <string_view>

#include "absl/strings/match.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker::health {
namespace {

using Tolerance = v1::FaultTolerance;

struct Zone {
  std::vector<std::string> brokers;
  uint32_t in_sync = 0;
  uint32_t voters = 0;
  uint32_t healthy_voters = 0;
};

uint32_t Surplus(uint32_t available, uint32_t needed) { return available - std::min(available, needed); }

// Empty: unknown.
std::string ZoneOf(const EtcdVoter& voter, const std::vector<BrokerPlacement>& brokers) {
  std::set<std::string> zones;
  for (const BrokerPlacement& broker : brokers) {
    for (const std::string& host : voter.hosts) {
      if (absl::EqualsIgnoreCase(host, broker.host)) zones.insert(broker.zone);
    }
  }
  return zones.size() == 1 ? *zones.begin() : "";
}

std::string Summarize(const Tolerance& tolerance) {
  const auto any = [](uint32_t count, std::string_view noun) {
    return count == 0 ? fmt::format("no {}", noun) : fmt::format("any {} {}{}", count, noun, count == 1 ? "" : "s");
  };
  std::string text = fmt::format("survives the loss of {} and {}", any(tolerance.brokers(), "broker"),
                                 any(tolerance.etcd_members(), "etcd member"));
  switch (tolerance.zone_loss()) {
    case Tolerance::ZONE_LOSS_NOT_SURVIVED:
      return text + ", but not of every zone";
    case Tolerance::ZONE_LOSS_DEPENDS_ON_ETCD:
      return text + ", or of any one zone if etcd keeps its quorum (the zones of its members are unknown)";
    case Tolerance::ZONE_LOSS_SURVIVED:
      return text + ", or of any one zone";
    default:
      return text;
  }
}

class ToleranceCheck {
 public:
  explicit ToleranceCheck(const Topology& topology)
      : copies_(topology.copies), wanted_copies_(std::max(topology.copies, topology.wanted_copies)) {
    const auto zone_named = [this](const std::string& name) { return name.empty() ? &unknown_ : &zones_[name]; };
    for (const BrokerPlacement& broker : topology.brokers) {
      for (Zone* const zone : {&all_, zone_named(broker.zone)}) {
        zone->brokers.push_back(broker.name);
        if (broker.in_sync) ++zone->in_sync;
      }
    }
    for (const EtcdVoter& voter : topology.etcd) {
      for (Zone* const zone : {&all_, zone_named(ZoneOf(voter, topology.brokers))}) {
        ++zone->voters;
        if (voter.healthy) ++zone->healthy_voters;
      }
    }
  }

  Tolerance Run(Findings* findings) const {
    Tolerance tolerance;
    tolerance.set_brokers(std::min(copies_ - 1, Surplus(all_.in_sync, copies_)));
    tolerance.set_etcd_members(Surplus(all_.healthy_voters, quorum()));
    if (wanted_copies_ > 1 && wanted_copies_ < best_copies()) {
      findings->notices.push_back(fmt::format(
          "with cluster.copies {0}, the loss of {0} of the {1} brokers can lose acknowledged tasks. Set it to {2}",
          wanted_copies_, all_.brokers.size(), best_copies()));
    }
    if (unknown_.brokers.empty()) {
      tolerance.set_zone_loss(CheckZones(&findings->problems));
    } else if (!zones_.empty()) {
      // A problem would stall the rolling restart that introduces the option.
      findings->notices.push_back(fmt::format("zones are not checked, because cluster.zone is not set on {}",
                                              fmt::join(unknown_.brokers, ", ")));
    }
    tolerance.set_summary(Summarize(tolerance));
    return tolerance;
  }

 private:
  uint32_t quorum() const { return all_.voters / 2 + 1; }
  size_t best_copies() const { return (all_.brokers.size() + 1) / 2; }

  Tolerance::ZoneLoss CheckZones(std::vector<std::string>* problems) const {
    const size_t known_problems = problems->size();
    // Other checks report missing replicas and etcd members.
    bool survives = all_.in_sync > copies_ && all_.healthy_voters > quorum();
    for (const auto& [name, zone] : zones_) {
      survives &= zone.brokers.size() < copies_ && all_.healthy_voters - zone.healthy_voters >= quorum();
      CheckZone(name, zone, problems);
    }
    if (!survives || problems->size() > known_problems) return Tolerance::ZONE_LOSS_NOT_SURVIVED;
    return unknown_.voters == 0 ? Tolerance::ZONE_LOSS_SURVIVED : Tolerance::ZONE_LOSS_DEPENDS_ON_ETCD;
  }

  void CheckZone(const std::string& name, const Zone& zone, std::vector<std::string>* problems) const {
    if (zone.brokers.size() >= std::max(wanted_copies_, 2U)) {
      problems->push_back(fmt::format("zone {} has the brokers {}, so it may hold all replicas of a commit. {}", name,
                                      fmt::join(zone.brokers, ", "), Remedy()));
    } else if (all_.in_sync > copies_ && all_.in_sync - zone.in_sync < copies_) {
      problems->push_back(
          fmt::format("zone {} has the brokers {}, so too few remain in sync for {} replicas if it fails. {}", name,
                      fmt::join(zone.brokers, ", "), copies_, Remedy()));
    }
    if (zone.voters > 1 && all_.voters - zone.voters < quorum()) {
      problems->push_back(
          fmt::format("zone {} has {} of etcd's {} voting members, and etcd loses its quorum if it fails. Spread them "
                      "over three zones",
                      name, zone.voters, all_.voters));
    }
  }

  std::string Remedy() const {
    size_t largest = 0;
    for (const auto& [name, zone] : zones_) largest = std::max(largest, zone.brokers.size());
    if (largest >= best_copies()) return "Spread the brokers over three zones, as 1+1+1 or 2+2+1";
    if (wanted_copies_ > largest && wanted_copies_ + largest <= all_.brokers.size())
      return "Start all brokers, and let them catch up";
    return fmt::format("Set cluster.copies to {}", best_copies());
  }

  const uint32_t copies_;
  const uint32_t wanted_copies_;
  std::map<std::string, Zone> zones_;
  Zone unknown_;
  Zone all_;
};

}  // namespace

v1::FaultTolerance AssessFaultTolerance(const Topology& topology, Findings* findings) {
  return ToleranceCheck(topology).Run(findings);
}

}  // namespace penstock::broker::health
