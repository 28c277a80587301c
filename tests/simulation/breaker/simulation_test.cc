// Random outages, outcomes, resets and crashes on the real core. A model predicts each circuit's state, which tasks
// may and must run, and how many attempts each has left.

#include <algorithm>
#include <deque>
#include <map>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "gtest/gtest.h"
#include "tests/simulation/breaker/breaker_core.h"
#include "tests/support/seeds.h"

namespace penstock::broker::breaker {
namespace {

class OutageWorld {
 public:
  OutageWorld(uint32_t seed, std::set<std::string>& covered)
      : random_(seed),
        settings_{1 + Draw(100), 1 + Draw(6), kSecond, 3 * kSecond},
        core_(settings_, 1'000, kAttempts),
        covered_(covered) {
    core_.set_check_every(7);
  }

  void Run() {
    for (int step = 0; step < 400 && !testing::Test::HasFailure(); ++step) {
      Act();
      Compare();
    }
    for (int step = 0; step < 1'000 && !jobs_.empty() && !testing::Test::HasFailure(); ++step) {
      core_.running.empty() ? core_.Wait(kSecond) : End(PickRunning(), OutcomeKind::kCompleted);
      Compare();
    }
    EXPECT_TRUE(jobs_.empty()) << "work must resume without help";
    EXPECT_EQ(core_.Counters().dead_total, dead_);
  }

 private:
  static constexpr uint32_t kAttempts = 2;
  struct Job {
    uint32_t attempts_left = kAttempts;
    Time due = 0;
    bool running = false;
  };
  struct Tenant {
    bool down = false;
    bool has_failed = false;
    std::deque<bool> recent;
    Time open_until = 0;
    Span open_for = 0;
    uint32_t successes = 0;
    std::set<TaskId> current;  // running, and started since the circuit last opened or closed
  };

  uint32_t Draw(size_t count) { return static_cast<uint32_t>(random_() % count); }
  TaskId PickRunning() { return core_.RunningTasks().at(Draw(core_.running.size())); }
  Tenant& TenantOf(TaskId task) { return tenants_[core_.groups.at(task)]; }
  Time Now() const { return core_.now().wall; }

  void Act() {
    const std::string group = Draw(2) == 0 ? "a" : "b";
    Tenant& tenant = tenants_[group];
    const uint32_t action = Draw(100);
    if (action < 30) {
      NewTask task;
      task.priority = static_cast<uint8_t>(4 + Draw(2));
      task.cost = static_cast<uint16_t>(1 + Draw(3));
      jobs_[core_.Enqueue(group, 1, task)] = Job();
    } else if (action < 34) {
      tenant.down = !tenant.down;
    } else if (action < 35) {
      EXPECT_EQ(core_.Manage(ThrottleVerb::kReset, {}, group).closed_circuits, tenant.open_until != 0 ? 1u : 0u);
      if (tenant.has_failed) Switch(tenant, 0);
    } else if (action < 37) {
      core_.Manage(ThrottleVerb::kUpdate);
    } else if (action < 39) {
      Crash();
    } else if (action < 52 || core_.running.empty()) {
      core_.Wait(Draw(4) * 500 * kMilli);
    } else if (action < 57) {
      End(PickRunning(), Draw(2) == 0 ? OutcomeKind::kSnoozed : OutcomeKind::kReleased);
    } else {
      const TaskId task = PickRunning();
      End(task, TenantOf(task).down || Draw(8) == 0 ? OutcomeKind::kFailed : OutcomeKind::kCompleted);
    }
  }

  // Loses a commit with a failure, and the history of the closed circuits.
  void Crash() {
    std::vector<Command> lost;
    if (!core_.running.empty()) lost.emplace_back(core_.Report(PickRunning(), OutcomeKind::kFailed));
    core_.Step(lost, /*keep_in_flight=*/true);
    for (auto& [group, tenant] : tenants_) {
      tenant.has_failed = tenant.open_until != 0;
      tenant.recent.clear();
      if (tenant.has_failed && !tenant.current.empty()) covered_.insert("crash during a probe");
    }
    for (const TaskId task : core_.RunningTasks()) {
      if (TenantOf(task).open_until == 0) TenantOf(task).current.insert(task);
    }
    core_.Restart();
  }

  // Opens the circuit, or closes it if `open_for` is 0.
  void Switch(Tenant& tenant, Span open_for) const {
    tenant.open_for = open_for;
    tenant.open_until = open_for == 0 ? 0 : Now() + open_for;
    tenant.successes = 0;
    tenant.recent.clear();
    tenant.current.clear();
  }

  void Predict(Tenant& tenant, Job& job, bool failed) {
    if (failed) tenant.has_failed = true;
    if (tenant.open_until == 0) {
      tenant.recent.push_back(failed);
      if (tenant.recent.size() > settings_.window) tenant.recent.pop_front();
      const auto failures = static_cast<uint32_t>(std::count(tenant.recent.begin(), tenant.recent.end(), true));
      if (100 * failures / settings_.window >= settings_.failure_percent) return Switch(tenant, kSecond);
      if (failed) --job.attempts_left;
    } else if (failed) {
      covered_.insert(tenant.successes > 0 ? "relapse" : "failed probe");
      if (tenant.successes > 0) --job.attempts_left;
      Switch(tenant, tenant.successes > 0 ? kSecond : std::min(2 * tenant.open_for, settings_.max_open_for));
      job.due = tenant.open_until + kSecond;
    } else if (++tenant.successes == 4) {
      covered_.insert("recovery");
      Switch(tenant, 0);
    }
  }

  void End(TaskId task, OutcomeKind kind) {
    Job& job = jobs_.at(task);
    job.running = false;
    job.due = Now();
    if (TenantOf(task).current.erase(task) == 0) {
      covered_.insert("late outcome");
    } else if (kind == OutcomeKind::kFailed || kind == OutcomeKind::kCompleted) {
      Predict(TenantOf(task), job, kind == OutcomeKind::kFailed);
    }
    if (job.attempts_left == 0) ++dead_;
    if (job.attempts_left == 0 || kind == OutcomeKind::kCompleted) jobs_.erase(task);
    core_.End(task, kind);
  }

  bool Admits(const Tenant& tenant) const {
    return tenant.open_until == 0 || (tenant.open_until <= Now() && tenant.current.size() < (1u << tenant.successes));
  }

  void Compare() {
    for (const auto& [task, delivery] : core_.running) {
      Job& job = jobs_.at(task);
      if (job.running) continue;
      job.running = true;
      EXPECT_TRUE(Admits(TenantOf(task))) << task.ToString() << " passed its circuit";
      EXPECT_LE(job.due, Now());
      EXPECT_EQ(delivery.max_attempts + 1 - delivery.attempt, job.attempts_left);
      TenantOf(task).current.insert(task);
    }
    for (const auto& [task, job] : jobs_) {
      EXPECT_TRUE(job.running || job.due > Now() || !Admits(TenantOf(task))) << task.ToString() << " could run";
    }
    for (const auto& [group, tenant] : tenants_) {
      const MeterView meter = core_.MeterOf(group);
      EXPECT_EQ(meter.circuit == CircuitState::kClosed, tenant.open_until == 0);
      EXPECT_EQ(meter.opens, tenant.open_until > Now() ? tenant.open_until : 0);
    }
  }

  std::mt19937 random_;
  const Settings settings_;
  BreakerCore core_;
  std::set<std::string>& covered_;
  std::map<TaskId, Job> jobs_;
  std::map<std::string, Tenant> tenants_;
  uint64_t dead_ = 0;
};

TEST(BreakerSimulationTest, CircuitsFollowTheModel) {
  constexpr uint32_t kUsualSeeds = 8;
  const uint32_t seeds = Seeds(kUsualSeeds);
  std::set<std::string> covered;
  for (uint32_t seed = 1; seed <= seeds && !HasFailure(); ++seed) {
    SCOPED_TRACE(testing::Message() << "seed " << seed);
    OutageWorld(seed, covered).Run();
  }
  if (seeds < kUsualSeeds) return;
  for (const char* point : {"failed probe", "relapse", "recovery", "late outcome", "crash during a probe"}) {
    EXPECT_TRUE(covered.contains(point)) << point;
  }
}

}  // namespace
}  // namespace penstock::broker::breaker
