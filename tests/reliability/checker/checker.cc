#include "tests/reliability/checker/checker.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "tests/reliability/checker/index.h"
#include "tests/reliability/checker/rules.h"

namespace penstock::histcheck {
namespace {

// An operator pauses and resumes a queue, or what of it is of one type, group or FIFO key.
bool IsWhole(const Event& pause) { return pause.type.empty() && pause.group.empty() && pause.key.empty(); }
bool SamePart(const Event& a, const Event& b) { return a.type == b.type && a.group == b.group && a.key == b.key; }
bool InPart(const Event& pause, const Event& task) {
  if (!pause.key.empty()) return task.key == pause.key;
  // Tasks of a key have the group of its first.
  if (!pause.group.empty()) return task.key.empty() && task.group == pause.group;
  return pause.type.empty() || task.type == pause.type;
}

// Somebody may have resumed the part, or paused it anew for a time.
bool MayBeResumed(const Queue& queue, const Event& part, int64_t from, int64_t until) {
  return std::any_of(queue.asks.begin(), queue.asks.end(), [&](const Ask* ask) {
    const Event& asked = *ask->asked;
    const bool ends = asked.kind == "resume" || (asked.kind == "pause" && asked.delay > 0);
    return ends && SamePart(asked, part) && &asked != &part && !ask->refused() && ask->end() >= from &&
           asked.t <= until;
  });
}

// The rules of a task's life, one function each; rules.h has the others, and README.md says each in words.
class Rules {
 public:
  explicit Rules(Index& index) : in_(index), config_(index.config) {}

  void Run() {
    for (auto& [id, task] : in_.tasks) {
      if (task.shaky) continue;
      Completion(task);
      Attempts(task);
      Early(task);
      Life(task);
      Checkpoints(task);
      Final(task);
      if (in_.drained != nullptr) End(task);
    }
    for (const Enqueue& enqueue : in_.enqueues) {
      if (enqueue.answer != nullptr && enqueue.answer->phase == Phase::kFail && enqueue.seen) {
        in_.Report("nowhere", "a refused enqueue made a task", {enqueue.asked, enqueue.answer});
      }
    }
    for (auto& [name, queue] : in_.queues) {
      if (!in_.Forgetful(queue)) Draining(queue);
    }
    Cooled();
    CheckKeys(&in_);
    CheckReports(&in_);
    CheckPlaces(&in_);
    CheckShares(&in_);
    CheckSearches(&in_);
    CheckChanges(&in_);
    CheckUnique(&in_);
    CheckWaiting(&in_);
    CheckThrottles(&in_);
    CheckBrought(&in_);
    CheckHalves(&in_);
    CheckBulk(&in_);
    CheckTicks(&in_);
    CheckCounters(&in_);
    if (in_.quiet != nullptr && (in_.drained == nullptr || in_.drained->t - in_.quiet->t > config_.liveness)) {
      in_.Report("liveness", "not everything came to its end in time after the faults", {in_.quiet, in_.drained});
    }
  }

 private:
  void Completion(const Task& task) {
    const Lease* completed = nullptr;
    for (const Lease& lease : task.leases) {
      if (completed != nullptr) {
        in_.Report("completion", "a task was given out again after its completion was accepted",
                   {completed->answer, lease.deliver});
        break;
      }
      if (lease.accepted("completed")) completed = &lease;
    }
    // From the newest: when a later lease had been seen.
    const Event* newer = nullptr;
    for (auto lease = task.leases.rbegin(); lease != task.leases.rend(); ++lease) {
      if (newer != nullptr && lease->accepted() && newer->t < lease->outcome->t) {
        in_.Report("stale", "an outcome was accepted although a newer lease had been given",
                   {newer, lease->outcome, lease->answer});
      }
      if (newer == nullptr || lease->deliver->t < newer->t) newer = lease->deliver;
    }
  }

  void Attempts(const Task& task) {
    const Lease* previous = nullptr;
    int64_t losses = 0;  // each may have raised max_attempts by one
    for (const Lease& lease : task.leases) {
      const Event& now = *lease.deliver;
      if (previous != nullptr && !previous->accepted() && now.attempt > previous->deliver->attempt) ++losses;
      const int64_t before = previous == nullptr ? 0 : previous->deliver->attempt;
      // An attempt counts from its start; of one that ended without an accepted outcome, the broker may know or not.
      int64_t least = before == 0 ? 1 : before, most = before + 1;
      if (previous != nullptr && previous->accepted()) {
        const std::string& kind = previous->outcome->kind;
        if (kind == "failed" || kind == "rejected") least = most;
        if ((kind == "snoozed" || kind == "released" || kind == "cancelled") && !previous->may_be_interrupted())
          most = least;
      }
      const bool lost = previous != nullptr && previous->outcome == nullptr && !previous->given_back;
      if ((lost && previous->started) || (previous != nullptr && previous->refused())) least = most;
      const bool again = previous != nullptr && in_.Redriven(task, previous->deliver->t, now.t);
      if (now.attempt < least || now.attempt > most) {
        in_.Report("attempts",
                   "attempt " + std::to_string(now.attempt) + " should be " + std::to_string(least) +
                       (most > least ? " or one more" : ""),
                   {previous == nullptr ? nullptr : previous->deliver, &now});
      }
      // A change may lower what there may be under what there was.
      if (now.attempt > now.max_attempts && !task.changed())
        in_.Report("attempts", "more attempts than there may be", {&now});
      if (previous != nullptr && previous->accepted() && !again &&
          (previous->outcome->kind == "rejected" ||
           (previous->outcome->kind == "failed" && previous->deliver->attempt >= previous->deliver->max_attempts))) {
        in_.Report("attempts", "a dead task was given out", {previous->answer, &now});
      }
      if (lease.content != nullptr && lease.content->max_attempts > 0 && !in_.Redriven(task, 0, now.t) &&
          now.max_attempts != lease.content->max_attempts &&
          (now.max_attempts < lease.content->max_attempts || now.max_attempts > lease.content->max_attempts + losses ||
           (lease.content->max_attempts == 1 && !task.changed()))) {
        in_.Report("attempts", "not the number of attempts it was enqueued with", {lease.content, &now});
      }
      previous = &lease;
    }
  }

  // The least wait before another attempt of a task that was never redriven, counted from when the worker reported.
  int64_t LeastWait(const Lease& lease) {
    if (lease.outcome->delay >= 0) return lease.outcome->delay;
    if (lease.outcome->kind != "failed" || lease.content == nullptr || lease.content->backoff <= 0) return 0;
    const Event& asked = *lease.content;
    int64_t wait = asked.backoff;
    // A lost attempt that is not charged raises max_attempts, and does not lengthen the backoff.
    const int64_t uncharged = asked.max_attempts > 0 ? lease.deliver->max_attempts - asked.max_attempts : 0;
    for (int64_t attempt = 2; attempt <= lease.deliver->attempt - uncharged && wait < asked.max_backoff; ++attempt) {
      if (asked.growth == "linear") wait += asked.backoff;
      if (asked.growth == "exponential") wait *= 2;
    }
    return asked.max_backoff > 0 ? std::min(wait, asked.max_backoff) : wait;
  }

  // Whose start holds for what was given out; null: nobody knows. An update may keep the start, one that replaces does.
  const Event* StartOf(const Task& task, const Lease& lease) {
    const auto starts_anew = [](const Event& asked) {
      return (asked.op == Op::kAsk && !asked.keep_start) || asked.conflict == "debounce";
    };
    // A replacement that would expire first takes its own start.
    const auto may_start_anew = [&](const Event& asked) {
      return starts_anew(asked) || (asked.conflict == "replace" && asked.expire_time != kNever);
    };
    const Event* own = task.enqueue == nullptr ? nullptr : task.enqueue->asked;
    if (lease.content == nullptr || starts_anew(*lease.content)) return lease.content;
    if (lease.content == own) {
      // Without an answer, it may have replaced another that had none.
      return task.enqueue->ok() || !task.enqueue->may_replace() ? own : nullptr;
    }
    const bool anew = std::any_of(task.contents.begin(), task.contents.end(), [&](const Content& content) {
      return content.asked != own && may_start_anew(*content.asked);
    });
    return anew ? nullptr : own;
  }

  void Early(const Task& task) {
    const Lease* previous = nullptr;
    for (const Lease& lease : task.leases) {
      const int64_t t = lease.deliver->t;
      if (in_.Redriven(task, 0, t)) return;
      const Event* start = StartOf(task, lease);
      if (start != nullptr && ((t < start->run_time && !in_.clock_was_wrong) || t < start->t + start->delay)) {
        in_.Report("early", "a task was given out before its time", {start, lease.deliver});
      }
      if (previous != nullptr && previous->accepted() && previous->content == lease.content &&
          LeastWait(*previous) > 0 && t < previous->outcome->t + LeastWait(*previous)) {
        in_.Report("early", "a task was given out before its wait was over", {previous->outcome, lease.deliver});
      }
      const int64_t given = lease.deliver->since > 0 ? lease.deliver->since : t - config_.max_delay;  // or later
      const Event* asked = lease.content;
      if (previous == nullptr && asked != nullptr && asked->expire_time != kNever && !in_.clock_was_wrong &&
          given > asked->expire_time + config_.max_commit) {
        in_.Report("expired", "a task was given out after it had expired", {asked, lease.deliver});
      }
      previous = &lease;
    }
  }

  // A life counts from when its task is first due, at the latest from when its enqueue was answered.
  void Life(const Task& task) {
    if (task.enqueue == nullptr || !task.enqueue->fresh() || task.enqueue->asked->life <= 0 ||
        (in_.clock_was_wrong && task.enqueue->asked->run_time > 0) || task.changed()) {
      return;
    }
    const Event& asked = *task.enqueue->asked;
    const int64_t due = std::max(asked.run_time, task.enqueue->answer->t + std::max<int64_t>(asked.delay, 0));
    for (const Lease& lease : task.leases) {
      if (in_.Redriven(task, 0, lease.deliver->t)) return;
      if (lease.deliver->t > due + asked.life + config_.max_delay + config_.max_commit) {
        in_.Report("life", "a task was given out after its life", {&asked, lease.deliver});
      }
    }
  }

  // What was saved in the frame of an outcome that counted comes with the next attempt; of others nobody knows.
  void Checkpoints(const Task& task) {
    std::set<std::string> possible = {""};
    const Event* saved = nullptr;
    for (const Lease& lease : task.leases) {
      if (!possible.contains(lease.deliver->saved)) {
        in_.Report("checkpoint", "not the checkpoint that was saved last", {saved, lease.deliver});
      }
      if (lease.outcome == nullptr || lease.outcome->saved.empty()) continue;
      if (lease.accepted()) possible.clear();
      possible.insert(lease.outcome->saved);
      saved = lease.outcome;
    }
  }

  // What a handler asked to leave alone.
  void Cooled() {
    struct Cooling {
      const Lease* lease;
      int64_t until;
      // The cooldown of a missing group or key applies to the type.
      std::string Scope() const {
        const std::string& asked = lease->outcome->cool;
        const bool is_missing =
            lease->content->key.empty() && (asked == "key" || (asked == "group" && lease->content->group.empty()));
        return is_missing ? "type" : asked;
      }
      bool Covers(const Event& task) const {
        const Event& cooled = *lease->content;
        const std::string scope = Scope();
        if (scope == "queue") return task.q == cooled.q;
        if (scope == "type") return task.type == cooled.type;
        if (scope == "key") return task.key == cooled.key;
        return task.key.empty() && task.group == cooled.group;  // tasks of a key have the group of its first
      }
      // What an operator resumes is not cooled any more, a type in any queue.
      bool EndedBefore(const Index& in, const Event& deliver) const {
        Event part;
        const std::string scope = Scope();
        if (scope == "type") part.type = lease->content->type;
        if (scope == "key") part.key = lease->content->key;
        if (scope == "group") part.group = lease->content->group;
        return std::any_of(in.queues.begin(), in.queues.end(), [&](const auto& queue) {
          return (!IsWhole(part) || queue.first == lease->content->q) &&
                 MayBeResumed(queue.second, part, lease->outcome->t, deliver.t);
        });
      }
    };
    std::vector<Cooling> coolings;
    for (const auto& [id, task] : in_.tasks) {
      for (const Lease& lease : task.leases) {
        if (!lease.accepted() || lease.outcome->cool.empty() || lease.content == nullptr) continue;
        const Queue& queue = in_.queues[lease.deliver->q];
        if (in_.Forgetful(queue)) continue;
        if (lease.outcome->cool == "queue" && in_.Asked(queue.asks, {"delete"}, 0)) continue;
        coolings.push_back({&lease, lease.outcome->t + lease.outcome->delay});
      }
    }
    for (const auto& [id, task] : in_.tasks) {
      for (const Lease& lease : task.leases) {
        for (const Cooling& cooling : coolings) {
          if (lease.content == nullptr || lease.deliver->t >= cooling.until || !cooling.Covers(*lease.content) ||
              !in_.SurelyAfter(lease.deliver, cooling.lease->answer) || cooling.EndedBefore(in_, *lease.deliver)) {
            continue;
          }
          in_.Report("cooled", "a task was given out of what was to be left alone",
                     {cooling.lease->outcome, lease.deliver});
          break;
        }
      }
    }
  }

  // It paused its part until the moment, unless the queue was deleted in between.
  bool SurelyPauses(const Queue& queue, const Event& pause, int64_t moment) const {
    if (pause.delay > 0 && moment >= pause.t + pause.delay) return false;
    return !MayBeResumed(queue, pause, pause.t, moment) && !in_.Asked(queue.asks, {"delete"}, pause.t, moment);
  }

  void Paused(const Lease& lease) {
    const Queue& queue = in_.queues[lease.deliver->q];
    for (const Ask* ask : queue.asks) {
      const Event& pause = *ask->asked;
      if (!ask->ok() || pause.kind != "pause" || !in_.SurelyAfter(lease.deliver, ask->told)) continue;
      if (!IsWhole(pause) && (lease.content == nullptr || !InPart(pause, *lease.content))) continue;
      if (!SurelyPauses(queue, pause, lease.deliver->t)) continue;
      in_.Report("paused", "a task was given out of what was paused", {ask->told, lease.deliver});
    }
  }

  void Final(const Task& task) {
    auto none_after = [&](const char* what, const Event* why) {
      for (const Lease& lease : task.leases) {
        if (in_.SurelyAfter(lease.deliver, why)) in_.Report("final", what, {why, lease.deliver});
      }
    };
    for (const Ask* ask : task.asks) {
      if (!ask->ok() || ask->asked->kind != "cancel") continue;
      none_after("a cancelled task was given out", ask->told);
      if (ask->told->state != "cancelled") continue;
      for (const Lease& lease : task.leases) {
        if (lease.accepted("completed"))
          in_.Report("final", "a cancelled task was completed", {ask->told, lease.answer});
      }
    }
    for (const Lease& lease : task.leases) Paused(lease);
    const Enqueue* enqueue = task.enqueue;
    for (const Event* seen : task.seen) {
      if (seen->state == "dead" && in_.Redriven(task, 0)) continue;
      none_after("a task that had ended was given out", seen);
      if (task.end != nullptr && task.end->state != seen->state && task.end->state != "gone") {
        in_.Report("final", "an end was told that is not its end", {seen, task.end});
      }
    }
    if (enqueue == nullptr || !enqueue->fresh() || task.moved()) return;
    const Queue& queue = in_.queues[enqueue->asked->q];
    for (const Ask* ask : queue.asks) {
      if (!ask->ok() || ask->asked->t <= enqueue->answer->t) continue;
      if (ask->asked->kind == "delete") none_after("a deleted task was given out", ask->told);
      if (ask->asked->kind != "purge" || task.leases.empty()) continue;
      // What surely waited: it was not due, or its queue was paused from before its enqueue on.
      if (in_.Redriven(task, 0)) continue;  // it may have been dead
      const bool scheduled = enqueue->asked->run_time > ask->told->t && !in_.clock_was_wrong && !task.changed();
      const bool paused = std::any_of(queue.asks.begin(), queue.asks.end(), [&](const Ask* pause) {
        return pause->ok() && pause->asked->kind == "pause" && IsWhole(*pause->asked) &&
               pause->told->t < enqueue->asked->t && SurelyPauses(queue, *pause->asked, ask->told->t);
      });
      if (scheduled || paused) {
        in_.Report("final", "a purged task was given out", {enqueue->asked, ask->told, task.leases.front().deliver});
      }
    }
  }

  void End(const Task& task) {
    const Enqueue* enqueue = task.enqueue;
    const Event* asked = enqueue == nullptr ? nullptr : enqueue->asked;
    const Event* known = enqueue != nullptr && enqueue->fresh() ? enqueue->answer
                         : task.leases.empty()                  ? nullptr
                                                                : task.leases.front().deliver;
    if (known == nullptr) return;
    if (task.end == nullptr) return in_.Report("loss", "nobody looked what became of this task", {known});
    const std::string& state = task.end->state;
    bool completed = false, accepted = false, died = false;
    for (const Lease& lease : task.leases) {
      accepted = accepted || lease.accepted("completed");
      // Without an outcome its worker may have been lost, which is an attempt, too.
      died = died || lease.outcome == nullptr || !lease.accepted() || lease.outcome->kind == "rejected" ||
             lease.outcome->kind == "failed" || lease.may_be_interrupted();
      completed = completed || (lease.outcome != nullptr && lease.outcome->kind == "completed" && !lease.refused());
    }
    for (const Content& content : task.contents) {
      died = died || content.asked->expire_time <= task.end->t || content.asked->life > 0 ||
             (in_.clock_was_wrong && content.asked->expire_time != kNever);
    }
    died = died || std::any_of(task.queues.begin(), task.queues.end(), [](const Queue* queue) { return queue->drops; });
    const int64_t since = asked == nullptr ? 0 : asked->t;
    const bool cancelled = in_.Cancelled(task, since);
    if (state == "completed") {
      if (!completed) in_.Report("nowhere", "nobody completed it, and it is completed", {known, task.end});
    } else if (state == "cancelled") {
      if (!cancelled) in_.Report("nowhere", "nobody cancelled it, and it is cancelled", {known, task.end});
    } else if (state == "dead") {
      if (!died) in_.Report("nowhere", "nothing killed it, and it is dead", {known, task.end});
    } else if (state == "gone") {
      const bool ended = completed || cancelled || died;
      if (!in_.AskedOfQueues(task, {"delete"}, since) && !(config_.forgets && ended) &&
          !(in_.AskedOfQueues(task, {"purge"}, since) && !accepted) &&
          !(in_.AskedOfQueues(task, {"purge_dead"}, since) && died && !accepted) &&
          !(in_.Asked(task.asks, {"delete_task", "bulk_delete"}, since) && !accepted)) {
        in_.Report("loss", "an acknowledged task is gone", {known, task.end});
      }
    } else {
      in_.Report("drained", "a task is " + state + " at the end", {known, task.end});
    }
    if (accepted && state != "completed" && state != "gone") {
      in_.Report("loss", "an accepted completion was forgotten", {known, task.end});
    }
  }

  void Draining(const Queue& queue) {
    for (const Enqueue* enqueue : queue.enqueues) {
      for (const Ask* ask : queue.asks) {
        if (enqueue->fresh() && ask->ok() && ask->asked->kind == "drain" && ask->told->t < enqueue->asked->t &&
            !in_.Asked(queue.asks, {"resume", "delete"}, ask->asked->t, enqueue->answer->t)) {
          in_.Report("draining", "a draining queue took a task", {ask->told, enqueue->asked, enqueue->answer});
        }
      }
    }
  }

  Index& in_;
  const Event& config_;
};

}  // namespace

Verdict Check(const History& history) {
  Verdict verdict;
  Index index(history, &verdict);
  Rules(index).Run();
  for (const auto& [id, task] : index.tasks) {
    verdict.tasks += task.enqueue != nullptr;
    verdict.redeliveries += task.leases.empty() ? 0 : task.leases.size() - 1;
    verdict.completions += std::any_of(task.leases.begin(), task.leases.end(),
                                       [](const Lease& lease) { return lease.accepted("completed"); });
  }
  return verdict;
}

}  // namespace penstock::histcheck
