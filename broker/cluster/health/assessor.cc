#include "broker/cluster/health/assessor.h"

#include <algorithm>

#include "broker/cluster/health/etcd_checks.h"
#include "broker/cluster/health/fault_tolerance.h"
#include "broker/cluster/health/redundancy.h"
#include "broker/cluster/placement/misplaced.h"
#include "broker/engine/partition_clock.h"
#include "common/http/listen_address.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker::health {
namespace {

// Views and assessments are renewed several times per second.
constexpr Span kStaleAfter = 3 * kSecond;

bool HasProblem(const v1::Cluster& cluster, const std::string& problem) {
  return std::count(cluster.problems().begin(), cluster.problems().end(), problem) > 0;
}

void AddProblem(const std::string& problem, v1::Cluster* cluster) {
  if (!HasProblem(*cluster, problem)) cluster->add_problems(problem);
}

ListenAddress AddressOf(const std::string& text) { return ParseListenAddress(text).value_or(ListenAddress{text}); }

bool IsOnLoopback(const MemberParts& parts, const etcd::Snapshot& snapshot) {
  const auto local_broker = [](const BrokerCard& card) { return AddressOf(card.address).IsLoopback(); };
  const auto local_member = [](const etcd::MemberState& member) {
    return AddressOf(member.info.address().empty() ? member.host : member.info.address()).IsLoopback();
  };
  const std::vector<BrokerCard>& brokers = parts.replica.watch().found().brokers;
  return local_broker(parts.card) && std::all_of(brokers.begin(), brokers.end(), local_broker) &&
         std::all_of(snapshot.members.begin(), snapshot.members.end(), local_member);
}

std::vector<EtcdVoter> VotersOf(const etcd::Snapshot& snapshot) {
  std::vector<EtcdVoter> voters;
  for (const etcd::MemberState& member : snapshot.members) {
    if (!member.is_member() || member.info.learner()) continue;
    voters.push_back({{member.host, AddressOf(member.info.address()).host}, member.info.healthy()});
  }
  return voters;
}

// Containers share the boot id of their machine.
uint64_t OwnBootId() {
  static const uint64_t kBootId = ReadBoot();
  return kBootId;
}

}  // namespace

ClusterView Assessor::Assess(ClusterView view, Span now) {
  view.assessed_at = now;
  v1::Cluster& cluster = view.cluster;
  const LocalState local = local_();
  const bool on_loopback = IsOnLoopback(parts_, *local.etcd);
  if (on_loopback) {
    cluster.add_notices("the whole cluster is on loopback addresses, and does not survive the failure of this machine");
  }
  for (const etcd::MemberState& member : local.etcd->members) *cluster.add_etcd_members() = member.info;
  Findings findings = CheckEtcd(*local.etcd, view.etcd, parts_.options, on_loopback);
  for (const std::string& notice : findings.notices) cluster.add_notices(notice);
  etcd_problems_ = std::move(findings.problems);

  if (view.problem.empty() && view.role != v1::ClusterBroker::ROLE_LEADS && !AnotherLeads(parts_, now)) {
    cluster.add_problems(
        "there is no leader at the moment. If no failover happens within cluster.failover_after, check each broker "
        "with penstock cluster status --own-view");
  }
  if (parts_.replica.led_epoch() != 0) {
    AddRedundancy(*local.etcd, on_loopback, now, &cluster);
    AddMisplacedQueues(now, &cluster);
    AddReports(*local.settings, now, &cluster);
    assessment_.set_epoch(parts_.replica.led_epoch());
    *assessment_.mutable_problems() = cluster.problems();
    return view;
  }
  for (const std::string& problem : etcd_problems_) AddProblem(problem, &cluster);
  if (view.problem.empty()) AddLeadersAssessment(now, &cluster);
  return view;
}

void Assessor::AddRedundancy(const etcd::Snapshot& etcd, bool on_loopback, Span now, v1::Cluster* cluster) const {
  const ClusterRecord& record = parts_.replica.watch().found();
  std::vector<BrokerPlacement> brokers;
  for (const BrokerCard& card : record.brokers) {
    const auto is_usable = [&](const v1::ClusterBroker& shown) {
      return shown.name() == card.name && !shown.corrupt() && shown.role() != v1::ClusterBroker::ROLE_WAITS;
    };
    const bool in_sync = (card.id == parts_.card.id || parts_.peers.IsLevel(card.id, now)) &&
                         std::any_of(cluster->brokers().begin(), cluster->brokers().end(), is_usable);
    const auto report = reports_.find(card.id);
    const uint64_t reported_boot = report == reports_.end() ? 0 : report->second.boot();
    brokers.push_back({card.name, AddressOf(card.address).host, in_sync,
                       card.id == parts_.card.id ? OwnBootId() : reported_boot, card.zone});
  }
  for (const std::string& notice : FindSharedMachines(brokers)) cluster->add_notices(notice);
  // Two brokers and one etcd member on one machine are a development setup, which claims no redundancy.
  const bool is_minimal = on_loopback && cluster->etcd_members_size() == 1 && brokers.size() == 2 &&
                          record.copies == 2 && brokers[0].in_sync && brokers[1].in_sync;
  for (const std::string& problem :
       CheckRedundancy(brokers, std::max(record.copies, parts_.options.copies), on_loopback)) {
    is_minimal ? cluster->add_notices(problem) : cluster->add_problems(problem);
  }
  // Enqueues stop when commits depend on a follower that is short of space.
  for (size_t i = 0; i < brokers.size(); ++i) {
    const Peers::Peer* const peer = parts_.peers.Find(record.brokers[i].id, now);
    if (peer != nullptr && peer->short_of_space) brokers[i].in_sync = false;
  }
  Findings findings;
  *cluster->mutable_fault_tolerance() =
      AssessFaultTolerance({brokers, VotersOf(etcd), record.copies, parts_.options.copies}, &findings);
  for (const std::string& problem : findings.problems) cluster->add_problems(problem);
  for (const std::string& notice : findings.notices) cluster->add_notices(notice);
}

void Assessor::AddMisplacedQueues(Span now, v1::Cluster* cluster) {
  // The core misplaces nothing, so a store without findings is read once per term, after it has caught up.
  const uint64_t epoch = parts_.replica.led_epoch();
  const bool is_due = epoch != misplaced_epoch_ || (!misplaced_.empty() && now - misplaced_at_ >= kSecond / 2);
  if (is_due && parts_.applier.applied() >= parts_.replica.record().last.sequence &&
      parts_.integrity.health() == StoreHealth::kIntact) {
    misplaced_ = FindMisplacedQueues(parts_.applier.store(), parts_.options.placement(), parts_.partition);
    misplaced_epoch_ = epoch;
    misplaced_at_ = now;
  }
  for (const std::string& problem : misplaced_) cluster->add_problems(problem);
}

void Assessor::AddReports(const std::string& own_settings, Span now, v1::Cluster* cluster) {
  std::erase_if(reports_, [&](const auto& entry) { return parts_.peers.Find(entry.first, now) == nullptr; });
  SettingsByBroker settings = {{parts_.card.name, own_settings}};
  std::map<std::string, std::vector<std::string>> reporters;
  for (const std::string& problem : etcd_problems_) reporters[problem].push_back(parts_.card.name);
  for (const auto& [id, report] : reports_) {
    const std::string& name = report.card().name();
    settings[name] = report.settings();
    for (const std::string& problem : report.etcd_problems()) reporters[problem].push_back(name);
  }
  for (auto& [problem, names] : reporters) {
    if (HasProblem(*cluster, problem)) continue;
    std::sort(names.begin(), names.end());
    AddProblem(names.size() == settings.size()
                   ? problem
                   : fmt::format("broker{} {}: {}", names.size() == 1 ? "" : "s", fmt::join(names, ", "), problem),
               cluster);
  }
  if (settings != compared_) {
    differences_ = CompareSettings(settings);
    compared_ = std::move(settings);
  }
  for (const v1::SettingDifference& difference : differences_.settings) *cluster->add_differences() = difference;
  for (const std::string& problem : differences_.problems) cluster->add_problems(problem);
}

void Assessor::AddLeadersAssessment(Span now, v1::Cluster* cluster) {
  const ClusterRecord& record = parts_.replica.watch().found();
  if (assessment_.epoch() == record.epoch && now - received_at_ < kStaleAfter) {
    const std::string own = fmt::format("broker {}: ", parts_.card.name);
    for (const std::string& problem : assessment_.problems()) {
      if (!problem.starts_with(own) || !HasProblem(*cluster, problem.substr(own.size()))) AddProblem(problem, cluster);
    }
  } else if (cluster->problems().empty()) {
    cluster->add_problems(
        fmt::format("the leader {} has not reported its status to this broker. If this persists, check the network",
                    cluster->leader()));
  }
}

void Assessor::FillReport(wire::FromFollower::Report* report) const {
  const LocalState local = local_();
  report->set_settings(*local.settings);
  report->set_boot(OwnBootId());
  for (const std::string& notice : local.notices) report->add_notices(notice);
  for (const std::string& problem : etcd_problems_) report->add_etcd_problems(problem);
}

void Assessor::OnAssessment(const wire::FromLeader::Assessment& assessment, Span now) {
  assessment_ = assessment;
  received_at_ = now;
}

std::optional<wire::FromLeader> Assessor::OnReport(const wire::FromFollower::Report& report) {
  reports_[BrokerId(report.card().id())] = report;
  if (parts_.replica.led_epoch() == 0) return std::nullopt;
  wire::FromLeader reply;
  *reply.mutable_assessment() = assessment_;
  return reply;
}

std::shared_ptr<const ClusterView> FlagIfStale(std::shared_ptr<const ClusterView> view, Span now) {
  if (view == nullptr || now - view->assessed_at < kStaleAfter) return view;
  auto flagged = std::make_shared<ClusterView>(*view);
  flagged->problem =
      fmt::format("replication is stalled on broker {}, so this status is out of date. Check its disk and its log",
                  view->cluster.seen_by());
  flagged->cluster.add_problems(flagged->problem);
  flagged->leader.lives = false;
  return flagged;
}

}  // namespace penstock::broker::health
