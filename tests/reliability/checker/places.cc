#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "tests/reliability/checker/rules.h"

namespace penstock::histcheck {
namespace {

// Whether tasks that were asked for so wait in one line: the first of them goes first.
bool InOneLine(const Event& a, const Event& b) {
  if (a.q != b.q || a.key != b.key) return false;
  return !a.key.empty() || (a.type == b.type && a.priority == b.priority && a.group == b.group && a.labels == b.labels);
}

// A successor waits for the holder of its unique key.
bool Delayed(const Event& asked) { return asked.run_time > 0 || asked.delay > 0 || !asked.conflict.empty(); }

// One answer to the question how many tasks are before one that is available.
class Judge {
 public:
  Judge(Index* index, const Task& task, const Ask& ask)
      : in_(*index), task_(task), asked_(*task.enqueue->asked), told_(*ask.told), ask_(*ask.asked) {}

  void Run() {
    const Queue& queue = in_.queues[asked_.q];
    const int64_t sure = std::count_if(in_.tasks.begin(), in_.tasks.end(), [this](const auto& entry) {
      return entry.first != task_.id && SurelyBefore(entry.second);
    });
    in_.verdict().judged_places += static_cast<uint64_t>(sure);
    if (told_.high < sure) {
      Report("at most " + std::to_string(told_.high) + " tasks were to be before one that had " + std::to_string(sure));
    }
    // One that came from another queue was enqueued there, and nobody was told of those of schedules.
    if (queue.moves || in_.HasUnseen(queue)) return;
    const int64_t possible = std::count_if(queue.enqueues.begin(), queue.enqueues.end(),
                                           [this](const Enqueue* enqueue) { return MayBeBefore(*enqueue); });
    if (told_.low > possible) {
      Report("at least " + std::to_string(told_.low) + " tasks were to be before one that had " +
             std::to_string(possible) + " at most");
    }
  }

 private:
  bool SurelyBefore(const Task& other) const {
    return other.enqueue != nullptr && other.enqueue->fresh() && other.enqueue->answer->t < asked_.t &&
           !other.changed() && !other.shaky && !Delayed(*other.enqueue->asked) &&
           InOneLine(*other.enqueue->asked, asked_) && in_.SurelyUntouched(other, &told_) && !in_.Redriven(other, 0);
  }

  bool MayBeBefore(const Enqueue& other) const {
    if (other.asked == &asked_ || other.asked->t > told_.t) return false;
    if (other.answer != nullptr && other.answer->phase == Phase::kFail) return false;
    auto task = in_.tasks.find(other.task);
    if (task == in_.tasks.end() || (other.ok() && other.answer->dup)) return InOneLine(*other.asked, asked_);
    const std::vector<Content>& contents = task->second.contents;
    const bool in_line = std::any_of(contents.begin(), contents.end(),
                                     [this](const Content& content) { return InOneLine(*content.asked, asked_); });
    return in_line && std::none_of(task->second.leases.begin(), task->second.leases.end(), [this](const Lease& lease) {
             return lease.accepted("completed") && lease.answer->t < ask_.t;
           });
  }

  void Report(std::string what) { in_.Report("place", std::move(what), {&asked_, &ask_, &told_}); }

  Index& in_;
  const Task& task_;
  const Event& asked_;
  const Event& told_;
  const Event& ask_;
};

}  // namespace

void CheckPlaces(Index* index) {
  for (const auto& [id, task] : index->tasks) {
    if (task.enqueue == nullptr || !task.enqueue->fresh() || task.changed() || task.shaky) continue;
    if (Delayed(*task.enqueue->asked) || index->Redriven(task, 0)) continue;
    for (const Ask* ask : task.explains) {
      if (ask->ok() && ask->told->state == "available" && index->SurelyUntouched(task, ask->told)) {
        Judge(index, task, *ask).Run();
      }
    }
  }
}

}  // namespace penstock::histcheck
