#include "broker/core/recovery/journal_repair.h"

#include <algorithm>
#include <utility>

#include "broker/core/flows/journal_entries.h"
#include "broker/core/flows/work_list.h"

namespace penstock::broker::flows {
namespace {

// In a graph the step fails, because its dependents may have run. A handler runs it again, unless it has `stopped`.
StepRecord LostStep(const StepRecord& step, bool is_graph, bool stopped) {
  StepRecord lost;
  lost.set_id(step.id());
  lost.set_name(step.name());
  lost.set_kind(step.kind());
  lost.set_type(step.type());
  lost.set_awaited(step.awaited());
  lost.set_select_id(step.select_id());
  lost.set_unused(step.unused());
  lost.set_state(is_graph || IsCase(step) ? v1::STEP_STATE_FAILED
                 : stopped                ? v1::STEP_STATE_CANCELLED
                                          : v1::STEP_STATE_PENDING);
  if (IsPending(lost)) return lost;
  lost.set_start_time(step.start_time());
  lost.set_end_time(std::max(step.start_time(), step.end_time()));
  lost.set_error_type(std::string(kDataLossError));
  lost.set_error_message("the step's data was lost to corruption");
  return lost;
}

}  // namespace

void JournalRepair::NoteParents(const TaskBlock& block) {
  for (uint32_t slot = 0; slot < block.slot_count(); ++slot) {
    if (const uint64_t parent = block.extras(slot).parent.task;
        parent != 0 && block.extras(slot).parent.index != kDeferredIndex)
      parents_.emplace(parent);
  }
}

void JournalRepair::Keep(const Lifecycle::StoredTask& task, Journal journal, std::string_view* note) {
  if (NeedsRecord(task.id, journal) || (task.record && task.record->has_journal())) {
    const bool lost = !journal || journal->discarded() || !ReadEntries(from_, task.id, &*journal).ok();
    if (lost) journal.emplace();
    DetachEntries(&*journal);
    if (!KeepJournal(task, &*journal)) *note = "some of its steps, signals or results were lost";
    if (lost) *note = "its steps and signals were lost; it restarts from the first step";
    Write(task.id, *journal);
  }
  const TaskId parent(task.extras().parent.task);
  if (parent.empty() || wanted_.erase(task.id) > 0 || task.extras().parent.index == kDeferredIndex) return;
  if (task.record && (task.record->ending() || static_cast<State>(task.record->state()) == State::kDead)) return;
  abandoned_[parent].push_back(task.id);
  *note = "its workflow is lost or no longer needs it; it will be cancelled";
}

bool JournalRepair::KeepJournal(const Lifecycle::StoredTask& task, records::JournalRecord* journal) {
  records::TaskRecord& record = *task.record;
  const bool dead = static_cast<State>(record.state()) == State::kDead;
  const bool is_graph = to_.state.IsGraph(task.type);
  journal->clear_garbage();  // its parts are not copied, and Keep finds its children
  journal->set_queue_id(task.lane.queue.value());
  if (dead) journal->clear_ending();
  const bool outcome_lost =
      (record.ending() && !journal->has_ending()) || !KeepValue(task.id, journal->ending().result());
  if (outcome_lost) {
    journal->clear_ending();
    journal->mutable_ending()->set_state(static_cast<uint32_t>(State::kDead));
    journal->mutable_ending()->set_dead_reason(static_cast<uint32_t>(DeadReason::kChildFailed));
  }
  bool intact = !outcome_lost;
  const bool stopped = dead || journal->has_ending();
  for (StepRecord& step : *journal->mutable_steps()) {
    const bool unexpected = stopped ? !HasEnded(step) && !step.cancelling() && !IsDeferred(step)
                                    : step.state() == v1::STEP_STATE_CANCELLED && !IsCase(step);
    const bool outdated = dead ? IsRunning(step) : !is_graph && unexpected;
    if (!outdated && KeepStep(task.id, step)) continue;
    step = LostStep(step, is_graph, stopped);
    intact = false;
  }
  for (auto* signals : {journal->mutable_signals(), journal->mutable_forwarded()}) {
    for (int i = signals->size() - 1; i >= 0; --i) {
      const size_t kept = parts_.size();
      if (KeepValue(task.id, signals->Get(i).value()) && KeepValue(task.id, signals->Get(i).task())) continue;
      parts_.resize(kept);
      signals->DeleteSubrange(i, 1);
      intact = false;
    }
  }
  record.set_has_journal(true);
  if (!journal->steps().empty()) {
    record.set_has_steps(true);
    record.set_handed_out(true);
  }
  if (journal->has_ending() && !(record.ending() && task.blocked())) {
    record.set_ending(true);
    record.set_state(static_cast<uint32_t>(State::kBlocked));
    record.set_run_time(kIndefinite);
  }
  return intact;
}

bool JournalRepair::KeepValue(TaskId task, const records::ValueRecord& value) {
  JournalParts parts;
  if (!FindParts(from_, task, value, &parts).ok()) return false;
  parts_.insert(parts_.end(), parts.keys.begin(), parts.keys.end());
  return true;
}

bool JournalRepair::KeepStep(TaskId task, const StepRecord& step) {
  JournalParts parts;
  if (!FindParts(from_, task, step, &parts).ok()) return false;
  parts_.insert(parts_.end(), parts.keys.begin(), parts.keys.end());
  for (const auto& [child, index] : parts.unfinished) {
    // A running child loses its cancellation with its lease, so it is cancelled again.
    if (!step.cancelling() || index >= step.cancel_offset()) wanted_.insert(child);
  }
  return true;
}

void JournalRepair::Write(TaskId task, const records::JournalRecord& journal) {
  to_.Put(Family::kTasks, to_.keys.Journal(task), journal);
  to_.PutBody(Family::kIndex, to_.keys.JournalWork(task), kRecheck);
}

absl::Status JournalRepair::Finish(absl::FunctionRef<absl::Status()> flush) {
  for (const std::string& key : parts_) {
    ASSIGN_OR_RETURN(const std::string value, from_.commit.Get(Family::kTasks, key));
    to_.commit.Put(Family::kTasks, key, value);
    RETURN_IF_ERROR(flush());
  }
  for (const auto& [parent, children] : abandoned_) {
    auto journal = GetRecord<records::JournalRecord>(to_.commit, Family::kTasks, to_.keys.Journal(parent));
    if (absl::IsNotFound(journal.status())) journal.emplace().set_discarded(true);
    RETURN_IF_ERROR(journal.status());
    // The children become the pages of a discarded fan-out.
    const uint32_t owner = journal->last_id() + 1;
    journal->set_last_id(owner);
    journal->add_garbage()->set_owner(owner);
    for (uint32_t first = 0; first < children.size(); first += kPageChildren) {
      ChildPage page;
      page.states.assign(std::min<size_t>(kPageChildren, children.size() - first), v1::STEP_STATE_RUNNING);
      page.ids.assign(children.data() + first, children.data() + first + page.states.size());
      to_.Put(Family::kTasks, to_.keys.JournalPart(parent, owner, kPagePart, first / kPageChildren), page.Encode());
    }
    Write(parent, *journal);
    RETURN_IF_ERROR(flush());
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker::flows
