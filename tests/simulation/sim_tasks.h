#ifndef PENSTOCK_TESTS_SIMULATION_SIM_TASKS_H_
#define PENSTOCK_TESTS_SIMULATION_SIM_TASKS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "broker/core/command.h"
#include "broker/model/schedule.h"
#include "tests/reliability/checker/history.h"
#include "tests/simulation/sim_loop.h"

namespace penstock::broker {

class SimWorld;

// A state as histories say it.
const char* WordOf(State state);

// Tasks with the bytes behind their views.
struct SimTasks {
  std::vector<NewTask> tasks;
  std::deque<std::string> texts;
};

// Draws what tasks are: of producers' enqueues and updates, and of completions that bring some. Views of a task are of
// the world's names, of constants, and of the texts.
class SimTaskMaker {
 public:
  // `name` begins its payloads, no two of which are alike; those of updates end with "u".
  SimTaskMaker(SimWorld& world, SimRandom& random, std::string name)
      : world_(world), random_(random), name_(std::move(name)) {}

  // What an update leaves as it is.
  struct Fixed {
    std::string_view type;
    std::string_view key;
  };
  // A task for `queue`, one of the world's, mostly; `line` says what it is. `fixed`: what a waiting task with these
  // becomes; null: a new one.
  NewTask Make(const std::string& queue, const Fixed* fixed, histcheck::Event* line, std::deque<std::string>* texts);

  // What a schedule enqueues at each tick: no other task has its unique key.
  ScheduledTask MakeScheduled(const std::string& queue, histcheck::Event* line);

 private:
  void DrawUniqueKey(NewTask* task, histcheck::Event* line);

  SimWorld& world_;
  SimRandom& random_;
  const std::string name_;
  uint64_t made_ = 0;
};

// A task's bytes say all that a worker is told of it. Of a schedule's, and where there are bulk jobs, they are a
// TaskSpec with a JSON payload, which the broker's edge reads as it does its own; elsewhere plain text.
struct SpecFields {
  std::string payload, queue, type, priority, group, key, labels;
  std::string schedule;  // that made it; empty: none
  Time tick = 0;         // of that
  bool encoded = false;  // as a TaskSpec, so that follow-up tasks inherit its group
};
SpecFields ReadSpec(std::string_view spec);

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_SIMULATION_SIM_TASKS_H_
