#ifndef PENSTOCK_BROKER_CORE_CONDITIONS_FAILURES_H_
#define PENSTOCK_BROKER_CORE_CONDITIONS_FAILURES_H_

#include "broker/core/state/core_context.h"

namespace penstock::broker::conditions {

// The queue's window, and those of 32 types.
inline constexpr size_t kWindowsMax = 33;

void NoteFailure(CoreContext& context, QueueState* queue, TypeId type, TaskId task);
// Needed only while the queue has failure windows.
void NoteSuccess(CoreContext& context, QueueState* queue, TypeId type);

// Returns the attempts that show that the window's type keeps failing, or no attempts if it does not.
FailureWindow::Counts Evaluate(const FailureWindow& window, Time now);

void WriteFailures(const QueueState& queue, records::QueueRecord* record);
void ReadFailures(const records::QueueRecord& record, QueueState* queue);

}  // namespace penstock::broker::conditions

#endif  // PENSTOCK_BROKER_CORE_CONDITIONS_FAILURES_H_
