// Random callers, workers, operators and faults. A model predicts every response of the cache.

#include <algorithm>
#include <iterator>
#include <map>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "broker/core/recovery/rebuild.h"
#include "tests/simulation/result_cache/cache_core.h"
#include "tests/support/seeds.h"

namespace penstock::broker::result_cache {
namespace {

class CacheWorld {
 public:
  CacheWorld(uint32_t seed, std::set<LookupStatus>* seen) : random_(seed), seen_(*seen) { core_.set_check_every(10); }

  void Act() {
    const size_t action = Below(100);
    if (action < 35) return Enqueue();
    if (action < 52) return Take();
    if (action < 70) return End();
    if (action < 84) return PassTime();
    if (action < 89) return Get();
    if (action < 93) return Invalidate();
    if (action < 95) return Cancel();
    if (action < 96) return Purge();
    if (action < 99) return Crash();
    Repair();
  }

  void CheckCleanup() {
    while (!running_.empty()) End();
    Purge();
    core_.Advance(kHour);
    EXPECT_EQ(core_.StoredEntries(), 0);
    EXPECT_EQ(core_.Recount(), "");
  }

 private:
  struct ModelKey {
    TaskId pending;
    Span pending_lifetime = 0;
    TaskId result;
    Time end_time = 0;
    Time expire_time = 0;
  };
  struct NoLosses : RebuildListener {
    void OnSaved(const SavedTask&) override {}
    void OnLost(const LostTask& task) override { ADD_FAILURE() << task.why; }
  };

  size_t Below(size_t bound) { return random_() % bound; }
  // Coarse, so that ages often equal a limit.
  Span RandomSpan() { return static_cast<Span>(Below(4)) * 20 * kSecond; }
  std::string RandomKey() { return std::to_string(Below(3)); }
  Span AgeOf(const ModelKey& key) const {
    return core_.now().wall < key.expire_time ? core_.now().wall - key.end_time : kNever;
  }
  void Release(TaskId task) {
    for (auto& [name, key] : model_) {
      if (key.pending == task) key.pending = TaskId();
    }
  }

  void Enqueue() {
    Lookup policy;
    policy.ttl = 20 * kSecond + RandomSpan();
    policy.stale_while_revalidate = RandomSpan();
    policy.stale_if_error = RandomSpan();
    std::vector<v1::TaskSpec> specs(1 + Below(3));
    for (v1::TaskSpec& spec : specs) {
      spec = CachedSpec(RandomKey(), policy.ttl, policy.stale_while_revalidate, policy.stale_if_error);
      spec.set_keep_input(Below(3) == 0);
      if (Below(4) == 0) spec.set_key("fifo");
    }
    const EnqueueReply reply = core_.Enqueue(specs);
    for (size_t i = 0; i < specs.size(); ++i) {
      Check(policy, reply.results.at(i).task, reply.cache_lookups.at(i), &model_[specs[i].cache().key()]);
    }
  }

  void Check(const Lookup& policy, TaskId task, const LookupReply& answer, ModelKey* key) {
    const Span age = AgeOf(*key);
    seen_.insert(answer.status);
    if (age < policy.ttl + policy.stale_while_revalidate) {
      ASSERT_EQ(answer.status, age < policy.ttl ? LookupStatus::kHit : LookupStatus::kStale);
      EXPECT_EQ(task, key->result);
      EXPECT_EQ(answer.cached.value().age, age);
      EXPECT_TRUE(core_.Retains(task));
      if (age < policy.ttl) return;
      task = answer.refresh;
    } else {
      ASSERT_EQ(answer.status, key->pending.empty() ? LookupStatus::kMiss : LookupStatus::kJoined);
      EXPECT_EQ(answer.fallback_max_age != 0, age < policy.ttl + policy.stale_if_error);
    }
    if (key->pending.empty()) {
      ASSERT_TRUE(!task.empty() && created_.insert(task).second);
      key->pending = task;
      key->pending_lifetime = policy.ttl + std::max(policy.stale_while_revalidate, policy.stale_if_error);
    }
    EXPECT_EQ(task, key->pending);
  }

  void Take() {
    const std::optional<Delivery> run = core_.Take();
    if (!run) return;
    EXPECT_TRUE(created_.contains(run->task)) << "a task runs that no miss or refresh announced";
    running_[run->task] = *run;
  }

  void End() {
    if (running_.empty()) return;
    const Delivery run = std::next(running_.begin(), static_cast<int>(Below(running_.size())))->second;
    running_.erase(run.task);
    const size_t outcome = Below(6);
    if (outcome == 0) return core_.End(run, OutcomeKind::kFailed);
    core_.End(run, outcome == 1 ? OutcomeKind::kRejected : OutcomeKind::kCompleted);
    for (auto& [name, key] : model_) {
      if (outcome == 1 || key.pending != run.task) continue;
      key.result = run.task;
      key.end_time = core_.now().wall;
      key.expire_time = key.end_time + key.pending_lifetime;
    }
    Release(run.task);
  }

  void PassTime() {
    if (Below(10) == 0) core_.MoveWallClock(Below(2) == 0 ? kHour : -kHour);
    core_.Advance(Below(15) == 0 ? 11 * kMinute : RandomSpan());
  }

  void Get() {
    const GetCommand command{Ticket(), "q", RandomKey(), 2 * RandomSpan()};
    const Reply reply = core_.Ask(command);
    ASSERT_EQ(reply.status.ok(), AgeOf(model_[command.key]) < command.max_age);
    if (!reply.status.ok()) return;
    EXPECT_EQ(std::get<CachedResult>(reply.value).result, model_[command.key].result.ToString());
  }

  void Invalidate() {
    if (Below(4) == 0) {
      EXPECT_TRUE(core_.Invalidate(std::nullopt));
      return model_.clear();
    }
    const std::string name = RandomKey();
    EXPECT_EQ(core_.Invalidate(name), !model_[name].pending.empty() || AgeOf(model_[name]) != kNever);
    model_.erase(name);
  }

  void Cancel() {
    const TaskId task = model_[RandomKey()].pending;
    if (task.empty() || running_.contains(task)) return;
    const Reply reply = Below(2) == 0 ? core_.Ask(CancelTaskCommand{Ticket(), task, "", 0, /*force=*/true})
                                      : core_.Ask(DeleteTaskCommand{Ticket(), task});
    EXPECT_EQ(reply.status, absl::OkStatus());
    Release(task);
  }

  void Purge() {
    core_.Manage(QueueVerb::kPurge);
    for (auto& [name, key] : model_) {
      if (!running_.contains(key.pending)) key.pending = TaskId();
    }
  }

  // The last batch is lost.
  void Crash() {
    std::vector<Command> commands;
    commands.emplace_back(InvalidateCommand{core_.NewTicket(), "q", RandomKey()});
    commands.emplace_back(core_.EnqueueOf({CachedSpec(RandomKey())}));
    core_.Step(std::move(commands), /*keep_in_flight=*/true);
    core_.Crash();
  }

  void Repair() {
    MemoryStore repaired;
    NoLosses listener;
    ASSERT_TRUE(RebuildStore(core_.options(), core_.store(), core_.now().wall, &repaired, &listener).ok());
    core_.RestartFrom(repaired);
    model_.clear();
    running_.clear();
  }

  CacheCore core_;
  std::mt19937 random_;
  std::set<LookupStatus>& seen_;
  std::map<std::string, ModelKey> model_;
  std::map<TaskId, Delivery> running_;
  std::set<TaskId> created_;
};

TEST(ResultCacheSimulationTest, EveryResponseMatchesTheModel) {
  std::set<LookupStatus> seen;
  for (uint32_t seed = 1; seed <= Seeds(5); ++seed) {
    CacheWorld world(seed, &seen);
    for (int step = 0; step < 400 && !HasFailure(); ++step) world.Act();
    world.CheckCleanup();
    ASSERT_FALSE(HasFailure()) << "seed " << seed;
  }
  EXPECT_EQ(seen.size(), 4u);
}

}  // namespace
}  // namespace penstock::broker::result_cache
