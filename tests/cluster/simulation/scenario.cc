#include "tests/cluster/simulation/scenario.h"

#include <initializer_list>
#include <stdexcept>

#include "broker/storage/records.h"
#include "fmt/format.h"
#include "tests/cluster/random_faults.h"
#include "tests/cluster/simulation/engine_host.h"
#include "tests/cluster/simulation/nemesis.h"
#include "tests/cluster/simulation/record_kinds.h"

namespace penstock::broker::cluster_sim {

namespace {

// Without faults. A replica's patience is at most 48 s.
constexpr Span kRecoveryLimit = 90 * kSecond;

// Two kinds of record need workloads of their own.
bool HasBacklog(uint64_t seed) { return seed % 16 == 2; }
bool HasStragglers(uint64_t seed) { return seed % 16 == 5; }

bool HasSmallDisks(uint64_t seed) { return seed % 4 == 0; }

SimConfig DrawWorkload(uint64_t seed) {
  SimConfig config = DrawConfig(seed);
  const auto use_only = [&](std::initializer_list<Feature> features) {
    config.features = 0;
    for (const Feature feature : features) config.features |= uint64_t{1} << static_cast<int>(feature);
    config.queues = config.types = 1;
  };
  config.producers = std::min(config.producers, 2);
  config.workers = std::min(config.workers, 3);
  if (HasBacklog(seed)) {
    use_only({Feature::kRequestIds});
    config.producers = 20;
    config.workers = 0;
  }
  if (HasStragglers(seed)) use_only({Feature::kBursts, Feature::kLargeTasks, Feature::kFailures});
  config.Drop(Feature::kShares);  // judged only without faults
  if (HasBacklog(seed)) config.batch_bytes = 1;
  if (HasStragglers(seed)) {
    auto& policy = config.core.queue_defaults.retry_policy;
    policy.max_attempts = 2;
    policy.initial_backoff = policy.max_backoff = 100 * kSecond;
    policy.jitter = 0;
    config.core.block_cache_bytes = 1'000;
  }
  // Attempts and results get records of their own only after a long error.
  if (seed % 4 == 3) config.error_detail.assign(1'100, 'e');
  config.events = UINT64_MAX;
  config.span = 45 * kSecond;
  config.max_commit = 8 * kSecond;                 // a pause, and the commit's timeout
  if (seed % 2 == 0) config.core.young_bytes = 0;  // index entries go to the store at once
  return config;
}

class Scenario {
 public:
  Scenario(SimWorld& world, uint64_t seed)
      : random_(~seed * 7),
        world_(world),
        cluster_(world_.loop(), seed, uint64_t{4} << (3 * random_.Below(4))),
        host_(world_, cluster_),
        nemesis_(cluster_, seed),
        has_small_disks_(HasSmallDisks(seed) && !world.has_workload()) {
    for (const RecordKind& kind : kRecordKinds) {
      if (Targets(kind)) nemesis_.Target(kind.name, random_.Between(0, world_.config().span));
    }
    for (const char* rare : {"segment", "compacted block", "attempt", "result"}) nemesis_.Target(rare, 0);
    for (int broker = 0; has_small_disks_ && broker < SimCluster::kBrokers; ++broker) {
      if (!random_.OneIn(3)) cluster_.SetDiskSize(broker, SimCluster::kWatermark + random_.Between(1, 5 * kSecond));
    }
  }

  SimCluster& cluster() { return cluster_; }

  ScenarioResult Run() {
    try {
      Mend(cluster_);
      Supervise();
      world_.RunOn(host_, [this] { Settle(); });
    } catch (const std::exception& error) {
      world_.OnProblem("exception", error.what());
    }
    if (host_.committed_after_failed_read()) world_.OnProblem("gate", "a batch was committed after a failed read");
    ScenarioResult result{"", cluster_.seen(), world_.trace_hash()};
    for (const SimProblem& problem : world_.problems())
      result.problems += fmt::format("{}: {}\n", problem.rule, problem.what);
    for (const histcheck::Event& event : world_.history()) {
      if (event.op == histcheck::Op::kTask) ++result.events["tasks checked"];
    }
    for (const Point point : {Point::kProbeAfterRestart, Point::kResultAfterRestart, Point::kLookupInvalidated}) {
      result.events[std::string(NameOf(point))] += world_.coverage()[static_cast<size_t>(point)];
    }
    return result;
  }

 private:
  bool Targets(const RecordKind& kind) {
    // Each corruption costs a failover, and the mixed workload needs the time in between.
    if (world_.has_workload()) return random_.OneIn(kind.writer == Writer::kAny ? 12 : 2);
    if (kind.writer == Writer::kAny) return random_.OneIn(kind.family == Family::kMeta ? 6 : 3);
    return kind.writer == Writer::kResilience && world_.has(Feature::kResilience);
  }

  void Supervise() {
    if (settled_) return;
    formed_ |= cluster_.record().copies == 2 && cluster_.record().brokers.size() == SimCluster::kBrokers;
    if (!formed_) {
      ClusterRecord origin;
      origin.cluster = 1;
      if (cluster_.record().epoch == 0) cluster_.replica(0)->BeginAnew(0, cluster_.now(), origin);
    } else {
      world_.quiet() ? nemesis_.Heal() : nemesis_.Inject();
      if (has_small_disks_) TendDisks();
    }
    if (!world_.quiet() || (host_.serves() && !cluster_.rolled_back())) served_at_ = cluster_.now();
    cluster_.Expect(cluster_.now() < served_at_ + kRecoveryLimit, "the cluster recovers when the faults have ended");
    if (host_.serves() && (!world_.quiet() || cluster_.rolled_back())) UseApiRecords();
    if (!ReportProblem())
      world_.loop().After(random_.Between(1, random_.OneIn(5) ? 20 * kMilli : 3 * kSecond), [this] { Supervise(); });
  }

  void TendDisks() {
    using Trend = SimCluster::Trend;
    const bool grows = cluster_.now() < world_.config().span * 3 / 4;
    cluster_.SetBacklogTrend(world_.quiet() ? Trend::kPurged : grows ? Trend::kGrows : Trend::kShrinks);
    if (!world_.quiet() || cluster_.CanFreeSpace()) could_free_space_at_ = cluster_.now();
    if (cluster_.now() - could_free_space_at_ < 10 * kSecond) return;
    // A full disk and another fault together need an operator.
    for (int broker = 0; broker < SimCluster::kBrokers; ++broker) cluster_.SetDiskSize(broker, SimCluster::kLargeDisk);
    cluster_.Count("enlarged disks");
    has_small_disks_ = false;
  }

  bool ReportProblem() {
    if (cluster_.problem().empty()) return false;
    world_.OnProblem("cluster", fmt::format("{}\n  {}\n  last rebuild: {}", cluster_.problem(), cluster_.Describe(),
                                            nemesis_.refusal().ToString()));
    return true;
  }

  // Stands in for the parts of the API that SimWorld lacks: it reads the kinds of record that the core does not.
  void UseApiRecords() {
    const ApiRecord written = random_.OneIn(2) ? ApiRecord::kAuditEntry : ApiRecord::kSigningKey;
    records::AuditRecord audit;
    audit.set_time(1);
    records::SigningKeyRecord signing;
    signing.set_key("key");
    const std::string body =
        written == ApiRecord::kAuditEntry ? audit.SerializeAsString() : signing.SerializeAsString();
    world_.Call(PutRecordsCommand{{}, written, {{"", body}}}, 100, kSecond, [](const absl::Status&, const Reply*) {});
    std::map<std::string_view, RecordKey> last;
    for (const auto& [key, value] : ContentsOf(host_.store())) last[KindOf(key.first, key.second)] = key;
    for (const char* kind : {"audit entry", "signing key", "attempt", "log", "result", "finishes", "history"}) {
      const auto found = last.find(kind);
      if (found == last.end()) continue;
      const absl::Status status = host_.reader().Get(found->second.first, found->second.second).status();
      if (!status.ok()) cluster_.Count("failed API reads");
    }
  }

  void Settle() {
    nemesis_.ClearTargets();
    const auto is_settled = [this] { return cluster_.Converged() && host_.serves() && world_.broker().at_rest(); };
    cluster_.Expect(cluster_.RunUntil(is_settled, kRecoveryLimit), "all brokers end up intact and caught up");
    settled_ = true;
    const auto expected = ContentsOf(host_.store());
    for (int broker = 0; broker < SimCluster::kBrokers; ++broker) {
      cluster_.Expect(ContentsOf(cluster_.node(broker).store->data()) == expected, "the stores end up equal");
    }
    ReportProblem();
  }

  SimRandom random_;
  SimWorld& world_;
  SimCluster cluster_;
  EngineHost host_;
  Nemesis nemesis_;
  bool has_small_disks_;
  Span could_free_space_at_ = 0;
  bool formed_ = false;
  bool settled_ = false;
  Span served_at_ = 0;
};

}  // namespace

ScenarioResult RunScenario(uint64_t seed) {
  SimWorld world(DrawWorkload(seed));
  return RunScenario(world);
}

ScenarioResult RunScenarioIgnoringFollowersDisks(uint64_t seed) {
  SimWorld world(DrawWorkload(seed));
  Scenario scenario(world, seed);
  scenario.cluster().IgnoreFollowersDisks();
  return scenario.Run();
}

ScenarioResult RunScenario(SimWorld& world) { return Scenario(world, world.config().seed).Run(); }

}  // namespace penstock::broker::cluster_sim
