#include <map>
#include <string>

#include "tests/reliability/checker/filter.h"
#include "tests/reliability/checker/rules.h"

namespace penstock::histcheck {
namespace {

class Judge {
 public:
  Judge(Index* index, const Search& search) : in_(*index), search_(search) {}

  void Run() {
    std::map<uint64_t, int> times;
    for (const Event* found : search_.found) {
      ++times[found->task];
      CheckFound(*found);
    }
    if (!search_.ask->ok() || in_.Forgetful(in_.queues[asked().q])) return;
    for (const auto& [id, task] : in_.tasks) {
      if (!SurelyFits(asked(), task) || !Stayed(task)) continue;
      ++in_.verdict().judged_searches;
      if (times[id] == 1) continue;
      in_.Report("search", "a task that stayed as it was was found " + std::to_string(times[id]) + " times",
                 {task.enqueue->asked, &asked(), search_.ask->told});
    }
  }

 private:
  const Event& asked() const { return *search_.ask->asked; }

  void CheckFound(const Event& found) {
    if (!HasState(asked(), found.state)) {
      in_.Report("search", "a task was found in a state that nobody asked for", {&asked(), &found});
    }
    auto task = in_.tasks.find(found.task);
    // Of one whose enqueue nobody heard of, and that no worker had, nobody knows what it is.
    if (task == in_.tasks.end() || in_.MayHaveMatched(asked(), task->second, found.t)) return;
    in_.Report("search", "a task was found that does not fit", {task->second.contents.front().asked, &asked(), &found});
  }

  bool Stayed(const Task& task) const {
    if (SurelyWaited(in_, asked(), task, *search_.ask->told)) return true;
    for (const char* state : {"dead", "cancelled", "completed"}) {
      if (SurelyLeft(in_, asked(), task, state)) return true;
    }
    return false;
  }

  Index& in_;
  const Search& search_;
};

}  // namespace

void CheckSearches(Index* index) {
  for (const auto& [call, search] : index->searches) {
    if (search.ask != nullptr) Judge(index, search).Run();
  }
}

}  // namespace penstock::histcheck
