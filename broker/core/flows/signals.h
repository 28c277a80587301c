#ifndef PENSTOCK_BROKER_CORE_FLOWS_SIGNALS_H_
#define PENSTOCK_BROKER_CORE_FLOWS_SIGNALS_H_

// Steps that wait for a signal or a time.

#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// Adds an unread signal, whose data is given inline.
void AppendSignal(Env& env, Flow* flow, const records::JournalRecord::Signal& signal);
// Returns the signal with its data inline.
absl::StatusOr<records::JournalRecord::Signal> CopySignal(Env& env, const Flow& flow,
                                                          records::JournalRecord::Signal signal);
// Returns the journal of an unfinished task, after ending the waits that are due.
absl::StatusOr<Flow*> PrepareForSignal(Env& env, const StoredTask& task);
// Whether a step would take a new signal with this name.
bool AwaitsSignal(const Flow& flow, const std::string& name);
// ResourceExhausted unless a task with `count` unread signals can buffer another.
absl::Status CheckUnreadSignals(int count);
// Stores a signal that is sent now, and records it in `changes` unless that is null. In a graph, `step` goes first.
absl::Status ReceiveSignal(Env& env, const StoredTask& task, Flow* flow, records::JournalRecord::Signal signal,
                           tenancy::ProducerChanges* changes, std::string_view step = {});
// The position of the oldest unread signal that the step could take.
std::optional<int> FindSignal(const Flow& flow, const StepRecord& step);
void TakeSignal(Env& env, Flow* flow, StepRecord* step, int position);
// Ends a sleep that is due, or a wait whose signal did not arrive in time.
void ExpireWait(Env& env, Flow* flow, StepRecord* step);
// Ends the sleeps and waits that are due, and gives unread signals to the steps that wait for them.
// REQUIRES: the flow has its definition.
void ResolveWaits(Env& env, Flow* flow);
// Starts a sleep or a wait for a signal. `duration` is null for a wait without a timeout.
void StartWait(Env& env, Flow* flow, StepRecord* step, const google::protobuf::Duration* duration);
absl::StatusOr<WorkflowReply> SendSignal(Env& env, const SignalCommand& command);
// Calls `store` unless it has succeeded for this request id within CoreOptions::request_window.
absl::StatusOr<TaskId> StoreOnce(Env& env, const RequestId& request_id, uint64_t content_hash,
                                 absl::FunctionRef<absl::StatusOr<TaskId>()> store);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_SIGNALS_H_
