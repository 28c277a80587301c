// TaskContext::Patched.

#include "common/status.h"
#include "worker/steps/step_call.h"
#include "worker/task_context.h"

namespace penstock {

absl::StatusOr<bool> TaskContext::Patched(const std::string& name) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  const steps::ThreadScope scope(*journal);
  RETURN_IF_ERROR(journal->connection.StopIf(steps::Stop::kInvalidStep, name, steps::CheckStepName(name)));
  RETURN_IF_ERROR(journal->Load(name));
  MutexLock lock(journal->mu);
  // A body in flight is stored even if the run has been halted.
  if (scope.thread() != nullptr) RETURN_IF_ERROR(journal->Interruption());
  return journal->Patched(name);
}

}  // namespace penstock
