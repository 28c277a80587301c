#ifndef PENSTOCK_BROKER_CORE_RECOVERY_JOURNAL_AUDIT_H_
#define PENSTOCK_BROKER_CORE_RECOVERY_JOURNAL_AUDIT_H_

#include <map>
#include <set>
#include <string>
#include <string_view>

#include "broker/core/recovery/audit.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::flows {

// What AuditStore has found of workflows.
struct WorkflowCensus {
  // An unfinished or dead task with a parent or a journal.
  struct Task {
    const records::TaskRecord* record = nullptr;  // never null
    const Lease* lease = nullptr;
    std::string_view spec;
    ParentLink parent;
    bool dead = false;
    bool purged = false;  // the janitor has yet to delete it
  };
  std::map<TaskId, Task> tasks;
  std::set<TaskId> journals;
  std::set<std::string> parts;  // keys
};

// Checks that no step started early or has two children in one position, that counters equal children, that every
// blocked task waits for something that can still happen, and that every key belongs to a journal.
void AuditJournals(const CoreContext& context, WorkflowCensus census, AuditReport* report);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_RECOVERY_JOURNAL_AUDIT_H_
