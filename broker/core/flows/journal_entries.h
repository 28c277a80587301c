#ifndef PENSTOCK_BROKER_CORE_FLOWS_JOURNAL_ENTRIES_H_
#define PENSTOCK_BROKER_CORE_FLOWS_JOURNAL_ENTRIES_H_

// A small journal is one record. A large one keeps each step and signal under its own key, so that a change writes only
// what it has changed.

#include <string>
#include <vector>

#include "broker/core/flows/journals.h"

namespace penstock::broker::flows {

// Adds the steps and signals that have their own keys to a stored record, and those keys to `keys`.
absl::Status ReadEntries(const CoreContext& context, TaskId task, records::JournalRecord* journal,
                         std::vector<std::string>* keys = nullptr);
// Call this after loading a flow, so that WriteEntries finds what has changed.
void RememberEntries(Flow* flow);
// Writes the changed entries of a large journal, and returns the serialized record for Keys::Journal.
std::string WriteEntries(CoreContext& context, Flow* flow);
// Makes the journal one record again. The caller deletes the keys.
void DetachEntries(records::JournalRecord* journal);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_JOURNAL_ENTRIES_H_
