#include "broker/cluster/etcd/snapshot.h"

#include <algorithm>
#include <utility>

#include "broker/cluster/addresses.h"
#include "fmt/format.h"

namespace penstock::broker::etcd {
namespace {

using ListedMember = internal::etcd::MemberListResponse::Member;

std::string HostOfUrl(const std::string& url) {
  const absl::StatusOr<EtcdAddress> parsed = ParseEtcdAddress(url, false);
  return parsed.ok() ? parsed->at.host : url;
}

std::string AddressOfUrl(const std::string& url) {
  const absl::StatusOr<EtcdAddress> parsed = ParseEtcdAddress(url, false);
  return parsed.ok() ? JoinAddress(parsed->at.host, parsed->at.port) : url;
}

std::string PeerHost(const ListedMember& member) {
  return member.peer_urls().empty() ? "" : HostOfUrl(member.peer_urls(0));
}

bool IsForeign(const Probe& probe, const internal::etcd::MemberListResponse& list) {
  return list.has_header() && probe.read.ok() && probe.identity.cluster_id() != list.header().cluster_id();
}

// Null: none.
const ListedMember* MemberAt(const Probe& probe, const internal::etcd::MemberListResponse& list) {
  if (IsForeign(probe, list)) return nullptr;
  for (const ListedMember& member : list.members()) {
    if (member.id() == probe.identity.member_id()) return &member;
  }
  for (const ListedMember& member : list.members()) {
    for (const std::string& url : member.client_urls()) {
      if (AddressOfUrl(url) == probe.address) return &member;
    }
  }
  // etcd learns the client address of a member at its first start.
  for (const ListedMember& member : list.members()) {
    if (member.client_urls().empty() && PeerHost(member) == HostOfUrl(probe.address)) return &member;
  }
  return nullptr;
}

MemberState StateOf(const Probe& probe) {
  MemberState state;
  state.error = probe.read;
  state.host = HostOfUrl(probe.address);
  state.quota_bytes = probe.status.db_size_quota();
  state.info.set_address(probe.address);
  state.info.set_leader(probe.status.leader() != 0 && probe.status.leader() == probe.identity.member_id());
  state.info.set_version(probe.status.version());
  state.info.set_database_bytes(probe.status.db_size());
  return state;
}

MemberState StateOf(const ListedMember& member, const Probe* probe) {
  MemberState state = probe != nullptr ? StateOf(*probe) : MemberState();
  state.kind = MemberState::Kind::kConfigured;
  state.host = PeerHost(member);
  state.info.set_name(member.name());
  state.info.set_id(fmt::format("{:x}", member.id()));
  state.info.set_learner(member.is_learner());
  if (member.client_urls().empty()) {
    state.kind = MemberState::Kind::kUnstarted;
    state.error = absl::UnavailableError("never started");
  } else if (probe == nullptr) {
    state.kind = MemberState::Kind::kUnconfigured;
    state.error = absl::UnavailableError("not in cluster.etcd");
    state.info.set_address(AddressOfUrl(member.client_urls(0)));
  } else if (member.is_learner() && probe->status.leader() != 0) {
    state.error = absl::OkStatus();  // learners serve no linearizable reads
  }
  return state;
}

std::string AlarmName(const internal::etcd::AlarmResponse::Alarm& alarm) {
  const std::string& name = internal::etcd::AlarmResponse::Type_Name(alarm.type());
  return name.empty() ? std::to_string(alarm.type()) : name;
}

}  // namespace

Snapshot MakeSnapshot(const std::vector<Probe>& probes, const internal::etcd::MemberListResponse& list,
                      const internal::etcd::AlarmResponse& alarms) {
  Snapshot snapshot;
  for (const auto& alarm : alarms.alarms()) snapshot.alarms.insert(AlarmName(alarm));
  for (const ListedMember& member : list.members()) {
    const Probe* best = nullptr;
    for (const Probe& probe : probes) {
      if (MemberAt(probe, list) == &member && (best == nullptr || !best->read.ok())) best = &probe;
    }
    MemberState& state = snapshot.members.emplace_back(StateOf(member, best));
    for (const auto& alarm : alarms.alarms()) {
      // Id 0: etcd cannot tell which member is affected.
      if (alarm.member_id() == member.id() || alarm.member_id() == 0) state.info.add_alarms(AlarmName(alarm));
    }
  }
  std::set<std::string> unmatched;
  for (const Probe& probe : probes) {
    if (MemberAt(probe, list) != nullptr || !unmatched.insert(probe.address).second) continue;
    MemberState& state = snapshot.members.emplace_back(StateOf(probe));
    if (!IsForeign(probe, list)) continue;
    state.kind = MemberState::Kind::kForeign;
    state.error = absl::UnavailableError("in another etcd cluster");
  }
  for (MemberState& state : snapshot.members) {
    state.info.set_healthy(state.error.ok());
    state.info.set_error(std::string(state.error.message()));
  }
  std::stable_sort(snapshot.members.begin(), snapshot.members.end(),
                   [](const MemberState& a, const MemberState& b) { return a.info.address() < b.info.address(); });
  return snapshot;
}

}  // namespace penstock::broker::etcd
