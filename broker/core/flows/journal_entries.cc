#include "broker/core/flows/journal_entries.h"

#include <algorithm>
#include <utility>

#include "absl/hash/hash.h"
#include "broker/core/flows/map_progress.h"
#include "broker/core/flows/position.h"

namespace penstock::broker::flows {
namespace {

constexpr size_t kSingleRecordBytes = 2 << 10;

// Differs if the step has changed. Most steps are completed, and only these fields of them can change.
size_t StepDigest(const StepRecord& step) {
  if (step.state() == v1::STEP_STATE_COMPLETED)
    return absl::HashOf(step.id(), step.name(), step.sequence(), step.awaited(), step.unused());
  return absl::HashOf(step.SerializeAsString());
}

template <class Entry>
absl::Status ReadEntry(const CoreContext& context, const std::string& key, Entry* entry,
                       std::vector<std::string>* keys) {
  auto stored = GetRecord<Entry>(context.commit, Family::kTasks, key);
  if (absl::IsNotFound(stored.status())) return absl::DataLossError("a stored step or signal is missing");
  ASSIGN_OR_RETURN(*entry, std::move(stored));
  if (keys != nullptr) keys->push_back(key);
  return absl::OkStatus();
}

std::string EntryKey(const CoreContext& context, const Flow& flow, char kind, uint32_t number) {
  return context.keys.JournalPart(flow.id, flow.journal.entry_owner(), kind, number);
}

void WriteStepEntries(CoreContext& context, Flow* flow) {
  const uint32_t stored = flow->journal.step_count();
  flow->step_digests.resize(flow->journal.steps().size());
  uint32_t position = 0;
  for (const StepRecord& step : flow->journal.steps()) {
    const size_t digest = StepDigest(step);
    if (std::exchange(flow->step_digests[position], digest) != digest || position >= stored) {
      context.Put(Family::kTasks, EntryKey(context, *flow, kStepPart, position), step);
    }
    ++position;
  }
  flow->journal.set_step_count(position);
  for (; position < stored; ++position) {
    context.commit.Delete(Family::kTasks, EntryKey(context, *flow, kStepPart, position));
  }
}

void WriteSignalEntries(CoreContext& context, Flow* flow) {
  google::protobuf::RepeatedField<uint32_t> ids;
  for (records::JournalRecord::Signal& signal : *flow->journal.mutable_signals()) {
    if (signal.id() == 0) {
      signal.set_id(flow->NewId());
      context.Put(Family::kTasks, EntryKey(context, *flow, kSignalPart, signal.id()), signal);
    }
    ids.Add(signal.id());
  }
  for (const uint32_t id : flow->journal.signal_ids()) {
    if (std::find(ids.begin(), ids.end(), id) != ids.end()) continue;
    context.commit.Delete(Family::kTasks, EntryKey(context, *flow, kSignalPart, id));
  }
  flow->journal.mutable_signal_ids()->Swap(&ids);
}

}  // namespace

absl::Status ReadEntries(const CoreContext& context, TaskId task, records::JournalRecord* journal,
                         std::vector<std::string>* keys) {
  const auto key = [&](char kind, uint32_t number) {
    return context.keys.JournalPart(task, journal->entry_owner(), kind, number);
  };
  for (uint32_t position = 0; position < journal->step_count(); ++position) {
    RETURN_IF_ERROR(ReadEntry(context, key(kStepPart, position), journal->add_steps(), keys));
  }
  for (const uint32_t id : journal->signal_ids()) {
    RETURN_IF_ERROR(ReadEntry(context, key(kSignalPart, id), journal->add_signals(), keys));
  }
  return absl::OkStatus();
}

void RememberEntries(Flow* flow) {
  if (flow->journal.entry_owner() == 0) return;
  for (const StepRecord& step : flow->journal.steps()) flow->step_digests.push_back(StepDigest(step));
}

std::string WriteEntries(CoreContext& context, Flow* flow) {
  records::JournalRecord& journal = flow->journal;
  journal.clear_current_step();
  journal.clear_previous_step();
  journal.clear_failing_step();
  UpdateMapProgress(&journal, context.now.wall);
  if (journal.entry_owner() == 0) {
    std::string whole = journal.SerializeAsString();
    if (whole.size() <= kSingleRecordBytes || journal.discarded()) return whole;
    journal.set_entry_owner(flow->NewId());
  }
  WriteStepEntries(context, flow);
  WriteSignalEntries(context, flow);
  const StepPosition position = PositionOf(journal);
  journal.set_current_step(position.current);
  journal.set_previous_step(position.previous);
  // The task's record may not be final yet, so readers check why the workflow is dead.
  if (auto failing = FailingStepOf(journal, /*timed_out=*/flow->AllStepsEnded()))
    *journal.mutable_failing_step() = *std::move(failing);
  records::JournalRecord entries;
  const auto swap_entries = [&] {
    journal.mutable_steps()->Swap(entries.mutable_steps());
    journal.mutable_signals()->Swap(entries.mutable_signals());
  };
  swap_entries();
  std::string head = journal.SerializeAsString();
  swap_entries();
  return head;
}

void DetachEntries(records::JournalRecord* journal) {
  journal->clear_entry_owner();
  journal->clear_step_count();
  journal->clear_signal_ids();
  for (records::JournalRecord::Signal& signal : *journal->mutable_signals()) signal.clear_id();
}

}  // namespace penstock::broker::flows
