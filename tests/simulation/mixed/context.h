#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_CONTEXT_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_CONTEXT_H_

#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/simulation/mixed/pins.h"
#include "tests/simulation/sim_world.h"

namespace penstock::broker::mixed {

using Counts = std::map<std::string, uint64_t>;

inline bool UsesReleases(uint64_t seed) { return seed % 3 != 0; }

// What a worker's handlers share, from its start to its exit.
struct WorkerProcess {
  std::string release;
  bool retiring = false;
  bool draining = false;
};

// What the broker has acknowledged, and the commands that may have undone it.
struct Ledger {
  std::set<TaskId> tasks;
  std::map<TaskId, std::string> results;           // of completions
  std::map<TaskId, std::string> callback_results;  // the task may still be cancelled or time out
  std::map<std::pair<TaskId, std::string>, std::string> step_results;
  std::map<std::pair<TaskId, std::string>, int> once_starts;  // of step bodies, except those that were taken back
  Pins pins;
  uint64_t source_position = 0;
  struct Output {
    std::string text;                          // of the items without a step
    std::map<std::string, std::string> steps;  // the only item that each step may have
  };
  std::map<TaskId, Output> outputs;  // as the completing run would have emitted it alone
  // Names of files, which are unique to a run.
  std::set<std::string> attached_files;
  std::set<std::string> checkpointed_files;              // a later checkpoint was sent
  std::map<TaskId, std::set<std::string>> output_files;  // that the completing run counts on

  std::set<TaskId> removed;     // a deletion or a move was sent
  std::set<TaskId> restarted;   // a retry from an earlier step was sent
  std::set<TaskId> superseded;  // dead, and a newer task has had its unique key
  bool purged = false;          // a command that removes unnamed tasks was sent
  bool dead_letter_queue_limited = false;

  struct Origin {
    TaskId owner;  // its parent, or the subject of an event
    std::string unique_key;
  };
  std::map<TaskId, Origin> origins;  // of the tasks of all censuses
  bool erasing = false;              // a command that also deletes related tasks was sent
  std::set<TaskId> erasures_sent;
  std::set<std::string> key_erasures_sent;
  std::set<TaskId> erased;
};

// What the actors of one run share.
class Context {
 public:
  explicit Context(SimWorld& simulated) : world(simulated), random(~simulated.config().seed * 13) {}

  // `done` also gets the errors of faults, as a reply without a value. It is not called once the world is drained.
  void Call(Command command, std::function<void(const Reply&)> done = nullptr);
  // Retries until the outcome is known.
  void CallUntilAnswered(const Command& command, const std::function<void(const Reply&)>& done);
  void After(Span delay, std::function<void()> action);
  // True once in `n` calls, until the faults end.
  bool Misbehaves(uint64_t n) { return !world.quiet() && random.OneIn(n); }
  void Count(const std::string& event) { ++counts[event]; }
  void Expect(bool holds, const char* rule, TaskId task, std::string_view problem);
  // Records a task that the broker has named in a response.
  void Saw(TaskId task);
  Time now() { return world.clock().truth(); }

  SimWorld& world;
  SimRandom random;
  Ledger ledger;
  Counts counts;
  std::vector<TaskId> recent_tasks;
  std::string failing_group;                                            // its downstream service has an outage
  std::string release = UsesReleases(world.config().seed) ? "v1" : "";  // the latest deploy
};

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_CONTEXT_H_
