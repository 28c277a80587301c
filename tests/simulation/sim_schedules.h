#ifndef PENSTOCK_TESTS_SIMULATION_SIM_SCHEDULES_H_
#define PENSTOCK_TESTS_SIMULATION_SIM_SCHEDULES_H_

#include <functional>
#include <map>
#include <string>

#include "broker/core/effects.h"
#include "broker/model/schedule.h"
#include "tests/reliability/checker/history.h"
#include "tests/simulation/sim_loop.h"
#include "tests/simulation/sim_tasks.h"

namespace penstock::broker {

class SimWorld;

// Who makes, looks at, changes, pauses, runs and deletes schedules; of each, one thing after the other.
class SimScheduler {
 public:
  explicit SimScheduler(SimWorld& world);

  void Start();
  // Each schedule has passed the ticks that have come, and is paused from then on.
  void PauseAll();
  bool idle() const { return open_ == 0; }

 private:
  struct Known {
    bool busy = false;    // a call about it is under way
    ScheduleTimes times;  // as asked for last
  };
  using Heard = std::function<void(const absl::Status&, const ScheduleView&)>;

  void Later();
  void Act();
  void Do(ScheduleVerb verb, const std::string& name, Heard heard);
  std::shared_ptr<const ScheduleChange> MakeChange(ScheduleVerb verb, Known* known, histcheck::Event* line);
  ScheduleTimes MakeTimes();
  void Cover(ScheduleVerb verb, const absl::Status& status, const ScheduleView& schedule);
  void Pause(const std::string& name);

  SimWorld& world_;
  SimLoop& loop_;
  SimRandom random_;
  SimTaskMaker maker_;
  std::map<std::string, Known> schedules_;  // by name
  int open_ = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_SIMULATION_SIM_SCHEDULES_H_
