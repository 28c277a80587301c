#include <algorithm>
#include <string>
#include <vector>

#include "tests/reliability/checker/rules.h"

namespace penstock::histcheck {
namespace {

class Judge {
 public:
  explicit Judge(Index* index) : in_(*index) {}

  void Run() {
    for (const auto& [name, queue] : in_.queues) {
      if (in_.Forgetful(queue)) continue;
      for (const auto& [key, enqueues] : queue.unique) {
        for (const Enqueue* enqueue : enqueues) {
          if (!enqueue->ok()) continue;
          if (enqueue->answer->dup) {
            CheckDuplicate(*enqueue);
          } else {
            CheckFresh(*enqueue, enqueues, queue);
          }
        }
      }
    }
  }

 private:
  void CheckDuplicate(const Enqueue& enqueue) {
    const Task& task = in_.tasks[enqueue.task];
    const Enqueue* first = task.enqueue;
    if (first == nullptr) return;  // its answer was lost
    const auto has_scope = [&](const Content& content) {
      const bool updated = content.asked->kind == "update_task";
      return (updated || content.asked == first->asked) && content.asked->group == enqueue.asked->group;
    };
    if (first->asked->unique != enqueue.asked->unique || first->asked->type != enqueue.asked->type ||
        std::none_of(task.contents.begin(), task.contents.end(), has_scope) ||
        (first->asked->q != enqueue.asked->q && !task.moved())) {
      return in_.Report("unique", "answered to be a task with another key", {enqueue.asked, enqueue.answer});
    }
    if (!first->fresh()) return;
    if (SurelyFree(*first, task, enqueue.asked->t)) {
      return in_.Report("unique", "answered to be a task that had given up its key", {enqueue.asked, enqueue.answer});
    }
    const int64_t expiry = enqueue.asked->expire_time;
    const bool expired =
        expiry <= std::max(enqueue.answer->t, enqueue.asked->run_time) || (in_.clock_was_wrong && expiry != kNever);
    if (enqueue.may_replace() && !expired && !enqueue.answer->replaced) {
      in_.Report("unique", "a replacement was dropped", {first->asked, enqueue.asked, enqueue.answer});
    }
  }

  void CheckFresh(const Enqueue& enqueue, const std::vector<const Enqueue*>& enqueues, const Queue& queue) {
    for (const Enqueue* other : enqueues) {
      if (other == &enqueue || !other->fresh() || other->answer->t > enqueue.asked->t) continue;
      if (other->asked->call != enqueue.asked->call && SurelyHeld(*other, queue, enqueue)) {
        in_.Report("unique", "two tasks have one unique key", {other->asked, enqueue.asked, enqueue.answer});
      }
    }
  }

  // Whether the task surely had its unique key all the while that another was enqueued.
  bool SurelyHeld(const Enqueue& enqueue, const Queue& queue, const Enqueue& another) {
    const Task& task = in_.tasks[enqueue.task];
    const int64_t t = another.answer->t;
    if (in_.Asked(queue.asks, {"purge", "delete", "purge_dead"}, enqueue.asked->t, t) ||
        in_.Asked(task.asks, {"delete_task", "bulk_delete"}, 0, t) || task.rekeyed()) {
      return false;
    }
    // Only a task that still waits is replaced. A successor ends the holder's retries, and has no key if it ends first.
    const bool waits = in_.SurelyUntouched(task, another.answer) && !in_.Redriven(task, 0);
    if (!waits && (another.may_replace() || MayHaveSuccessors(enqueue))) return false;
    if (enqueue.asked->window > 0) return t < enqueue.asked->t + enqueue.asked->window;
    if (queue.drops || in_.Asked(task.asks, {"cancel", "bulk_cancel"}, 0, t)) return false;
    const bool may_die = std::any_of(task.contents.begin(), task.contents.end(), [&](const Content& content) {
      return content.asked->expire_time <= t || content.asked->life > 0 ||
             (in_.clock_was_wrong && content.asked->expire_time != kNever);
    });
    if (may_die) return false;
    if (enqueue.asked->scope == "waiting") {
      const bool scheduled =
          enqueue.asked->run_time > t && !in_.clock_was_wrong && !task.changed() && !in_.Redriven(task, 0, t);
      return scheduled || in_.SurelyUntouched(task, another.answer);
    }
    return std::all_of(task.leases.begin(), task.leases.end(), [&](const Lease& lease) {
      if (lease.deliver->attempt >= lease.deliver->max_attempts) return false;
      return lease.outcome == nullptr || lease.outcome->t > t || lease.outcome->kind == "snoozed" ||
             lease.outcome->kind == "released" || lease.outcome->kind == "failed";
    });
  }

  // A successor extends or ends the holder's window, and starts its own when it takes the key.
  bool MayHaveSuccessors(const Enqueue& enqueue) {
    const auto& same_key = in_.queues[enqueue.asked->q].unique[ScopedKey(*enqueue.asked)];
    return std::any_of(same_key.begin(), same_key.end(), [](const Enqueue* other) { return other->may_replace(); });
  }

  // Whether it surely had given up its key by `t`.
  bool SurelyFree(const Enqueue& enqueue, const Task& task, int64_t t) {
    if (enqueue.asked->window > 0) return t > enqueue.answer->t + enqueue.asked->window && !MayHaveSuccessors(enqueue);
    const bool deleted = std::any_of(task.asks.begin(), task.asks.end(), [&](const Ask* ask) {
      return ask->ok() && ask->asked->kind == "delete_task" && ask->told->t < t;
    });
    return deleted || std::any_of(task.leases.begin(), task.leases.end(), [&](const Lease& lease) {
             if (enqueue.asked->scope == "waiting") return lease.deliver->t < t;
             return lease.accepted("completed") && lease.answer->t < t;
           });
  }

  Index& in_;
};

}  // namespace

void CheckUnique(Index* index) { Judge(index).Run(); }

}  // namespace penstock::histcheck
