#ifndef PENSTOCK_BROKER_CORE_FLOWS_SUCCESSOR_H_
#define PENSTOCK_BROKER_CORE_FLOWS_SUCCESSOR_H_

// Continue-as-new: a follow-up task with the queue and unique key of its predecessor inherits the unread signals.

#include <string_view>
#include <vector>

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

using UnreadSignals = std::vector<records::JournalRecord::Signal>;  // with their data inline
absl::StatusOr<UnreadSignals> CopySignals(Env& env, TaskId id);
// Puts the signals ahead of the task's own.
absl::Status PassSignals(Env& env, TaskId id, const UnreadSignals& signals);

// Completes the task and enqueues its follow-up tasks. REQUIRES: Enqueuer::Admit has accepted them.
tenancy::ProducerChanges CompleteWithFollowUps(Env& env, Lease* lease, std::string_view worker,
                                               const TaskOutcome& outcome);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_SUCCESSOR_H_
