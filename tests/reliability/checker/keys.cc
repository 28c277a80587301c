#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "tests/reliability/checker/periods.h"
#include "tests/reliability/checker/rules.h"

namespace penstock::histcheck {
namespace {

// A delivery of a task with a FIFO key.
struct Turn {
  const Task* task = nullptr;
  const Lease* lease = nullptr;
  uint64_t token() const { return lease->deliver->token; }
};

// The FIFO keys of one queue.
class Judge {
 public:
  Judge(Index* index, const Queue& queue) : in_(*index), queue_(queue) {
    std::vector<const Ask*> asks;
    for (const Ask* ask : queue.asks) {
      if (!ask->asked->dead_key.empty() || ask->asked->kind == "delete") asks.push_back(ask);
    }
    for (const Period& period : SurePeriods(asks)) {
      if (period.asked->dead_key == "block") blocked_.push_back(period);
    }
  }

  // Tasks of a key start in the order of their acknowledged enqueues.
  void CheckOrder() {
    std::map<std::string, std::vector<const Enqueue*>> keys;
    for (const Enqueue* enqueue : queue_.enqueues) {
      const Event& asked = *enqueue->asked;
      const bool delayed = asked.delay > 0 || asked.run_time > 0;  // its place is that of its due time
      if (!asked.key.empty() && !delayed && enqueue->fresh() && !in_.tasks[enqueue->task].leases.empty()) {
        keys[asked.key].push_back(enqueue);
      }
    }
    auto first = [&](const Enqueue* enqueue) { return in_.tasks[enqueue->task].leases.front().deliver; };
    // Expired, it was dead before it first ran: redriven, it takes its turn anew.
    auto came_back = [&](const Enqueue* enqueue) {
      const Task& task = in_.tasks[enqueue->task];
      return !task.asks.empty() || task.changed() || enqueue->may_be_successor() || in_.Redriven(task, 0);
    };
    for (auto& [key, enqueues] : keys) {
      // In the order of their starts: none was acknowledged before one that started earlier was asked for.
      std::sort(enqueues.begin(), enqueues.end(),
                [&](const Enqueue* a, const Enqueue* b) { return first(a)->token < first(b)->token; });
      const Enqueue* latest = nullptr;
      for (const Enqueue* enqueue : enqueues) {
        // What was given out and never came may have lost its key, and with it its turn.
        if (latest != nullptr && enqueue->answer->t < latest->asked->t && !came_back(latest) && !came_back(enqueue) &&
            !Released(key, enqueue->answer->t, first(latest)->t)) {
          in_.Report("fifo", "started before one that was enqueued earlier",
                     {latest->asked, first(latest), enqueue->asked, first(enqueue)});
        }
        if (latest == nullptr || enqueue->asked->t > latest->asked->t) latest = enqueue;
      }
    }
  }

  // Between a task's first delivery and its end no other of its key is given out. `turns`: all of the key, by token.
  void CheckHeld(const std::string& key, const std::vector<Turn>& turns) {
    for (size_t i = 0; i + 1 < turns.size(); ++i) {
      const Turn &turn = turns[i], &other = turns[i + 1];
      if (other.task == turn.task || turn.task->shaky || other.task->shaky || turn.task->changed()) continue;
      if (Released(key, turn.lease->deliver->t, other.lease->deliver->t)) continue;
      const auto again = std::find_if(turns.begin() + static_cast<std::ptrdiff_t>(i) + 2, turns.end(),
                                      [&](const Turn& later) { return later.task == turn.task; });
      const bool blocked = Blocked(turn.lease->deliver, other.lease->deliver);
      if (again != turns.end()) {
        const bool redriven = in_.Redriven(*turn.task, 0, again->lease->deliver->t);
        if (redriven && !(blocked && SurelyDied(turn))) continue;
        in_.Report("fifo", "another of its key was given out before a task was done",
                   {turn.lease->deliver, other.lease->deliver, again->lease->deliver});
      } else if (blocked && SurelyDied(turn) && !in_.Redriven(*turn.task, 0, other.lease->deliver->t)) {
        in_.Report("fifo", "a task was given out although a dead one blocked its key",
                   {turn.lease->answer, other.lease->deliver});
      }
    }
  }

 private:
  // Somebody may have taken the key from whoever had it.
  bool Released(const std::string& key, int64_t from, int64_t until) const {
    return std::any_of(queue_.asks.begin(), queue_.asks.end(), [&](const Ask* ask) {
      return ask->asked->kind == "release_key" && ask->asked->key == key && !ask->refused() && ask->end() >= from &&
             ask->asked->t <= until;
    });
  }

  // All the while dead tasks surely kept their keys, and none was forgotten.
  bool Blocked(const Event* from, const Event* until) const {
    if (in_.config.forgets || in_.Asked(queue_.asks, {"purge", "purge_dead", "delete"}, 0, until->t)) return false;
    return std::any_of(blocked_.begin(), blocked_.end(), [&](const Period& period) {
      return in_.SurelyAfter(from, period.told) && until->t < period.until;
    });
  }

  // It ended as dead, by what its worker reported.
  bool SurelyDied(const Turn& turn) const {
    const Lease& lease = *turn.lease;
    const bool last = lease.deliver->attempt >= lease.deliver->max_attempts;
    return (lease.accepted("rejected") || (lease.accepted("failed") && last)) && !in_.Cancelled(*turn.task, 0) &&
           !in_.Asked(turn.task->asks, {"delete_task", "bulk_delete"}, 0);
  }

  Index& in_;
  const Queue& queue_;
  std::vector<Period> blocked_;  // dead tasks surely keep their keys
};

}  // namespace

void CheckKeys(Index* index) {
  std::map<std::string, std::map<std::string, std::vector<Turn>>> turns;  // by queue and key
  for (const auto& [id, task] : index->tasks) {
    for (const Lease& lease : task.leases) {
      if (lease.content != nullptr && !lease.content->key.empty()) {
        turns[lease.content->q][lease.content->key].push_back({&task, &lease});
      }
    }
  }
  for (const auto& [name, queue] : index->queues) {
    if (index->Forgetful(queue)) continue;
    Judge judge(index, queue);
    judge.CheckOrder();
    for (auto& [key, all] : turns[name]) {
      std::sort(all.begin(), all.end(), [](const Turn& a, const Turn& b) { return a.token() < b.token(); });
      judge.CheckHeld(key, all);
    }
  }
}

}  // namespace penstock::histcheck
