#ifndef PENSTOCK_CLIENT_DELETION_H_
#define PENSTOCK_CLIENT_DELETION_H_

// Options and results of deletions; see docs/operations/erasure.md.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace penstock {

struct DeleteTaskOptions {
  bool dry_run = false;  // only count what would be deleted
  // With a unique key: only tasks of this type and group.
  std::string type = {};                  // empty: any
  std::optional<std::string> group = {};  // absent: any; empty: none
};

// The children, at any depth, and the events of deleted tasks.
struct RelatedTaskCounts {
  uint64_t deleted = 0;
  uint64_t pending = 0;  // running or cleaning up; the broker deletes them when they end
  uint64_t kept = 0;     // a warning gives the reason, such as a missing permission
};

// If the client had to retry the call, the counts omit what the first attempt deleted.
struct DeleteTaskResult {
  uint64_t deleted = 0;  // tasks with the id or key
  RelatedTaskCounts related = {};
  std::vector<std::string> warnings = {};  // what was not deleted, and side effects
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_DELETION_H_
