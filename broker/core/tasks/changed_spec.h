#ifndef PENSTOCK_BROKER_CORE_TASKS_CHANGED_SPEC_H_
#define PENSTOCK_BROKER_CORE_TASKS_CHANGED_SPEC_H_

// Writes the SpecRecord of an updated or dead-lettered task. A large payload is stored apart from the task's other
// records, which lists scan. ReadSpecRecord joins the two.

#include "broker/core/state/core_context.h"

namespace penstock::broker {

// `replaces`: the task may have a SpecRecord already.
void PutChangedSpec(CoreContext& context, TaskId task, records::SpecRecord record, bool replaces);
void DeleteChangedSpec(CoreContext& context, TaskId task);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_TASKS_CHANGED_SPEC_H_
