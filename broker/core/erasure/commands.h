#ifndef PENSTOCK_BROKER_CORE_ERASURE_COMMANDS_H_
#define PENSTOCK_BROKER_CORE_ERASURE_COMMANDS_H_

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "broker/model/key_scope.h"
#include "broker/model/types.h"

namespace penstock::broker::erasure {

// Deletes a task in any state but running, or all tasks with a unique key, and their related tasks. The reply may come
// several steps later. A dry run with only a queue checks the permissions that deleting that queue needs.
struct EraseCommand {
  Ticket ticket;
  TaskId task = {};        // empty: by unique key
  std::string queue = {};  // for which the caller's permission was checked; empty: that of `task`
  std::string unique_key = {};
  std::vector<std::string> queue_patterns = {};  // the other queues in which the caller may delete tasks
  uint64_t request = 0;                          // a hash of the request ID and the target; 0: none
  bool dry_run = false;
  ScopeFilter scope = {};  // of the unique key
  bool read_only() const { return dry_run; }
};

// What the caller must be told.
enum class Notice : uint8_t {
  kPending,
  kRunning,
  kForbidden,
  kCleanup,
  kAwaitsCelery,
  kEventsDeleted,
  kEventsKept,
  kParentRetained,
  kUnknownChildren,
  kCacheInvalidated,
};

struct EraseReply {
  uint64_t deleted = 0;
  // As in penstock.v1.RelatedTasks.
  uint64_t related = 0;
  uint64_t pending = 0;
  uint64_t kept = 0;
  std::set<Notice> notices = {};
  bool refused = false;  // the reply also has an error

  static EraseReply Refusal(Notice reason) { return {.kept = 1, .notices = {reason}, .refused = true}; }
};

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_CORE_ERASURE_COMMANDS_H_
