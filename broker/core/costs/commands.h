#ifndef PENSTOCK_BROKER_CORE_COSTS_COMMANDS_H_
#define PENSTOCK_BROKER_CORE_COSTS_COMMANDS_H_

#include <cstdint>
#include <map>
#include <string>

#include "broker/model/types.h"

namespace penstock::broker::costs {

struct ReportCommand {
  Ticket ticket;
  TaskId task;
  FencingToken token;
  std::map<std::string, uint64_t> totals;  // by unit
  static bool read_only() { return false; }
};

}  // namespace penstock::broker::costs

#endif  // PENSTOCK_BROKER_CORE_COSTS_COMMANDS_H_
