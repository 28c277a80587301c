#ifndef PENSTOCK_BROKER_CORE_FLOWS_MAP_PROGRESS_H_
#define PENSTOCK_BROKER_CORE_FLOWS_MAP_PROGRESS_H_

// The progress that a workflow shows while its fan-outs run.

#include "broker/core/flows/journals.h"

namespace penstock::broker::flows {

// Sets JournalRecord.map_progress from the steps.
void UpdateMapProgress(records::JournalRecord* journal, Time now);

// Whether the last end of a child is worth an event for watchers, of which a fan-out sends about 200.
bool PassedProgressMark(const StepRecord& step);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_MAP_PROGRESS_H_
