#include "broker/cluster/health/etcd_checks.h"

#include <algorithm>
#include <map>
#include <utility>

#include "broker/cluster/etcd/errors.h"
#include "broker/cluster/health/redundancy.h"
#include "common/text.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker::health {
namespace {

using Kind = etcd::MemberState::Kind;

constexpr uint64_t kQuotaWarningPercent = 80;

// Empty: none.
std::string ProblemOf(const etcd::MemberState& member, const ClusterOptions& options) {
  const v1::EtcdMember& info = member.info;
  const std::string& name = info.name().empty() ? info.id() : info.name();
  const std::string subject = fmt::format("etcd member {}{}at {}", name, name.empty() ? "" : " ",
                                          info.address().empty() ? member.host : info.address());
  if (member.kind == Kind::kForeign) {
    return subject + " belongs to a different etcd cluster than the other addresses. Stop it, or correct cluster.etcd";
  }
  if (member.kind == Kind::kUnstarted) {
    return fmt::format(
        "{} was added but has never started. Start it with --initial-cluster-state existing, or run: etcdctl member "
        "remove {}",
        subject, info.id());
  }
  if (info.learner()) {
    return fmt::format("{} is a learner and does not vote. Once it has caught up, run: etcdctl member promote {}",
                       subject, info.id());
  }
  if (member.kind == Kind::kUnconfigured) {
    return subject + " is not in cluster.etcd. Add its address and restart the broker";
  }
  if (std::string rejection = etcd::ExplainRejection(member.error, options); !rejection.empty()) return rejection;
  if (!info.healthy()) {
    return fmt::format(
        "{} is unavailable ({}). Start it, or check the network; if it has lost its data, replace it with etcdctl "
        "member remove and etcdctl member add",
        subject, info.error());
  }
  if (member.quota_bytes > 0 && info.database_bytes() >= member.quota_bytes / 100 * kQuotaWarningPercent) {
    return fmt::format("{} uses over {}% of its space quota. Run etcdctl compact REVISION and etcdctl defrag --cluster",
                       subject, kQuotaWarningPercent);
  }
  return "";
}

void CheckQuorum(const etcd::Snapshot& snapshot, bool on_loopback, Findings* out) {
  std::map<std::string, size_t> voters_by_host;
  size_t voters = 0;
  for (const etcd::MemberState& member : snapshot.members) {
    if (!member.is_member() || member.info.learner()) continue;
    ++voters;
    ++voters_by_host[FailureDomain(member.host)];
  }
  if (voters == 1) {
    (on_loopback ? out->notices : out->problems)
        .emplace_back(
            "etcd has a single voting member, and the cluster stops if it fails. Run three, on separate machines");
  } else if (voters == 2) {
    out->problems.emplace_back(
        "etcd has two voting members, and loses its quorum if either fails. Add a third: etcdctl member add");
  } else if (!on_loopback) {
    for (const auto& [host, count] : voters_by_host) {
      if (voters - count > voters / 2) continue;
      out->problems.push_back(
          fmt::format("host {} runs {} of etcd's {} voting members, and etcd loses its quorum if it fails. Move them "
                      "to separate machines",
                      host, count, voters));
    }
  }
}

}  // namespace

Findings CheckEtcd(const etcd::Snapshot& snapshot, const EtcdFigures& requests, const ClusterOptions& options,
                   bool on_loopback) {
  Findings out;
  const auto add = [&out](std::string problem) {
    if (!problem.empty() && std::count(out.problems.begin(), out.problems.end(), problem) == 0)
      out.problems.push_back(std::move(problem));
  };
  add(requests.rejection);
  for (const std::string& alarm : snapshot.alarms) add(etcd::ExplainAlarm(alarm));
  const auto& members = snapshot.members;
  if (members.empty()) add("etcd's members have not been checked yet");
  const bool all_members_found =
      std::any_of(members.begin(), members.end(), [](const auto& one) { return one.is_member(); }) &&
      std::none_of(members.begin(), members.end(), [](const auto& one) { return one.kind == Kind::kUnconfigured; });
  for (const etcd::MemberState& member : members) {
    if (member.kind == Kind::kUnidentified && all_members_found) {
      out.notices.push_back(fmt::format("{} is in cluster.etcd, but is not a member of etcd", member.info.address()));
    } else {
      add(ProblemOf(member, options));
    }
  }
  if (!snapshot.list_error.ok()) {
    add(fmt::format("etcd does not list its members and alarms ({}). {}", ToStd(snapshot.list_error.message()),
                    absl::IsPermissionDenied(snapshot.list_error)
                        ? "Upgrade etcd, or give the broker's user the root role"
                        : "See etcd's log"));
  }
  CheckQuorum(snapshot, on_loopback, &out);
  if (requests.compaction_denied) {
    out.notices.emplace_back(
        "etcd is not being compacted, so its history grows until the quota is full. Start it with "
        "--auto-compaction-retention 5m");
  }
  return out;
}

std::string ExplainEtcdOutage(const EtcdFigures& requests, const ClusterOptions& options) {
  if (!requests.rejection.empty()) return requests.rejection;
  const std::string ignored =
      requests.ignored_address.empty()
          ? ""
          : fmt::format(
                ". The member at {} is ignored, because its etcd cluster does not respond at most of these addresses. "
                "If it replaces a lost etcd, add its other members, or list only it in cluster.etcd",
                requests.ignored_address);
  return fmt::format(
      "etcd is not responding ({}), so writes and failovers are blocked. Restore a majority of its members: {}. If "
      "they are running, check the network and cluster.tls{}",
      requests.error.empty() ? "it is slow" : requests.error, fmt::join(options.etcd, ", "), ignored);
}

}  // namespace penstock::broker::health
