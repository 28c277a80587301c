#ifndef PENSTOCK_BROKER_CORE_COMPACTION_COMMANDS_H_
#define PENSTOCK_BROKER_CORE_COMPACTION_COMMANDS_H_

#include <cstdint>

#include "broker/model/types.h"

namespace penstock::broker::compaction {

// Stores a request for a compaction. The reply has only a status.
struct StartCommand {
  Ticket ticket;
  bool delete_archived_logs = false;
  static bool read_only() { return false; }
};

// Sets how many more bytes of blocks the sweep may write. The core cannot see the free disk space itself.
struct BudgetCommand {
  Ticket ticket;
  uint64_t bytes = 0;
  static bool read_only() { return false; }
};

}  // namespace penstock::broker::compaction

#endif  // PENSTOCK_BROKER_CORE_COMPACTION_COMMANDS_H_
