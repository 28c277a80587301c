#ifndef PENSTOCK_BROKER_MODEL_GROUP_BACKLOG_H_
#define PENSTOCK_BROKER_MODEL_GROUP_BACKLOG_H_

#include <cstdint>
#include <string>
#include <vector>

#include "broker/model/types.h"

namespace penstock::broker::groups {

// As in penstock.v1.GroupStats.
struct Backlog {
  std::string group;
  uint64_t available = 0;
  Span oldest_age = 0;
};

// A count of a queue's available tasks by group, which passes between the API and the core until it is complete.
struct Scan {
  struct Tally {
    uint64_t group = 0;  // as in Lane::group
    uint64_t available = 0;
    Time oldest = kNever;
    // The group's largest lane, whose first task has its name.
    LaneId sample;
    uint64_t sample_tasks = 0;
  };
  enum class Stage {
    kExact,
    kPruned,   // there were too many groups, so a tally may lack earlier lanes
    kRecount,  // a second pass, which counts only the leaders
  };
  LaneId next_lane;
  std::vector<Tally> tallies;
  Stage stage = Stage::kExact;
  bool complete = false;
  std::vector<Backlog> top;  // once it is complete
};

}  // namespace penstock::broker::groups

#endif  // PENSTOCK_BROKER_MODEL_GROUP_BACKLOG_H_
