#ifndef PENSTOCK_BROKER_MODEL_GROUP_BACKLOG_H_
#define PENSTOCK_BROKER_MODEL_GROUP_BACKLOG_H_

#include <cstdint>
#include <map>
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
    uint64_t available = 0;
    Time oldest = kNever;
    LaneId sample;  // a lane whose first task has the group's name
  };
  LaneId next_lane;
  std::map<uint64_t, Tally> tallies;  // by Lane::group
  bool complete = false;
  std::vector<Backlog> top;  // once it is complete
};

}  // namespace penstock::broker::groups

#endif  // PENSTOCK_BROKER_MODEL_GROUP_BACKLOG_H_
