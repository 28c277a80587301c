#ifndef PENSTOCK_BROKER_CORE_TASKS_LAST_ATTEMPT_H_
#define PENSTOCK_BROKER_CORE_TASKS_LAST_ATTEMPT_H_

#include "broker/core/state/core_context.h"

namespace penstock::broker {

// Returns an empty record if the task has no attempts, or after reporting that the last one is unreadable.
inline records::AttemptRecord ReadLastAttempt(CoreContext& context, TaskId task, const records::TaskRecord& record) {
  absl::StatusOr<records::AttemptRecord> last = records::AttemptRecord();
  if (!record.attempts().empty()) {
    if (absl::Status status = ParseRecord(*record.attempts().rbegin(), &*last); !status.ok()) last = status;
  } else if (record.attempt_records() > 0) {
    last = GetRecord<records::AttemptRecord>(context.commit, Family::kTasks,
                                             context.keys.Attempt(task, record.attempt_records() - 1));
  }
  if (last.ok()) return *last;
  context.Unreadable(last.status(), "the last attempt of task " + task.ToString());
  return {};
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_TASKS_LAST_ATTEMPT_H_
