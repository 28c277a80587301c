#include "broker/core/flows/cleanup.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "broker/core/flows/children.h"
#include "broker/core/flows/journal_entries.h"

namespace penstock::broker::flows {
namespace {

constexpr std::string_view kAbandoned = "was deleted or no longer needs this task";

// Returns whether all parts of the owner are gone.
absl::StatusOr<bool> DeleteParts(Env& env, const Flow& flow, records::JournalRecord::Garbage* garbage) {
  const Keys& keys = env.context.keys;
  const std::string pages_end = keys.JournalPart(flow.id, garbage->owner(), kPagePart + 1, 0);
  const std::string begin = std::max(garbage->next_key(), keys.JournalPart(flow.id, garbage->owner(), 0, 0));
  std::vector<std::string> found;
  std::vector<TaskId> children;
  bool all = true;
  RETURN_IF_ERROR(env.context.commit.Scan(Family::kTasks, begin, keys.JournalPart(flow.id, garbage->owner() + 1, 0, 0),
                                          [&](std::string_view key, std::string_view value) {
                                            all = found.empty() || (children.empty() && !env.exhausted());
                                            if (!all) return false;
                                            found.emplace_back(key);
                                            env.Spend(1, value.size());
                                            if (key >= pages_end) return true;
                                            const auto page = ChildPage::Decode(key, value);
                                            if (!page.ok())
                                              env.context.Unreadable(page.status(),
                                                                     "the children of task " + flow.id.ToString());
                                            for (size_t slot = 0; page.ok() && slot < page->ids.size(); ++slot) {
                                              if (page->states[slot] == v1::STEP_STATE_RUNNING)
                                                children.push_back(page->ids[slot]);
                                            }
                                            return true;
                                          }));
  for (const TaskId child : children) CancelChild(env, flow, child, kAbandoned);
  for (const std::string& key : found) env.context.commit.Delete(Family::kTasks, key);
  if (!all) garbage->set_next_key(found.back());
  return all;
}

void DiscardStep(Flow* flow, const StepRecord& step) {
  DiscardValue(flow, step.value());
  DiscardValue(flow, step.tasks());
  if (step.children() > 0) flow->journal.add_garbage()->set_owner(step.id());
  if (step.kind() == v1::STEP_KIND_CALL && IsRunning(step)) flow->journal.add_garbage()->set_task_id(step.task_id());
}

// Appends the children that the fan-out waits for in vain, with their indexes.
absl::Status RecountMap(Env& env, const Flow& flow, StepRecord* map, std::vector<std::pair<TaskId, uint32_t>>* lost) {
  uint32_t completed = 0;
  uint32_t failed = 0;
  for (uint32_t first = 0; first < map->children(); first += kPageChildren) {
    ASSIGN_OR_RETURN(const ChildPage page, env.journals.ReadPage(flow, *map, first));
    for (uint32_t slot = 0; slot < page.ids.size(); ++slot) {
      if (page.states[slot] == v1::STEP_STATE_COMPLETED) {
        ++completed;
      } else if (page.states[slot] == v1::STEP_STATE_FAILED) {
        ++failed;
      } else if (!env.lifecycle.Unfinished(page.ids[slot])) {
        lost->emplace_back(page.ids[slot], first + slot);
      }
    }
  }
  map->set_completed(completed);
  map->set_failed(failed);
  return absl::OkStatus();
}

}  // namespace

void DiscardValue(Flow* flow, const records::ValueRecord& value) {
  if (value.owner() != 0) flow->journal.add_garbage()->set_owner(value.owner());
}

void DiscardSignal(Flow* flow, const records::JournalRecord::Signal& signal) {
  DiscardValue(flow, signal.value());
  DiscardValue(flow, signal.task());
}

void ResetStep(Flow* flow, StepRecord* step) {
  DiscardStep(flow, *step);
  StepRecord fresh;
  fresh.set_id(flow->NewId());
  fresh.set_name(step->name());
  fresh.set_kind(step->kind());
  fresh.set_type(step->type());
  fresh.set_always(step->always());
  fresh.set_allow_failure(step->allow_failure());
  fresh.set_select_id(step->select_id());
  if (step->has_after_sequence()) fresh.set_after_sequence(step->after_sequence());
  fresh.set_origin_delay(step->origin_delay());
  fresh.set_state(v1::STEP_STATE_PENDING);
  *step = std::move(fresh);
}

void DiscardJournal(Env& env, Flow* flow) {
  records::JournalRecord& journal = flow->journal;
  for (const StepRecord& step : journal.steps()) DiscardStep(flow, step);
  for (const auto& signal : journal.signals()) DiscardSignal(flow, signal);
  DiscardValue(flow, journal.ending().result());
  if (journal.entry_owner() != 0) journal.add_garbage()->set_owner(journal.entry_owner());
  DetachEntries(&journal);
  journal.clear_steps();
  journal.clear_signals();
  journal.clear_ending();
  journal.clear_progress();
  journal.clear_patches();
  journal.set_discarded(true);
  env.journals.Changed(flow);
  if (!journal.garbage().empty()) env.work.Add(flow->id);
}

void DropAllSteps(Env& env, Flow* flow, records::TaskRecord* record) {
  record->clear_has_steps();
  record->set_type_id(WithStepCosts(TypeId(record->type_id()), false).value());
  if (const TypeId type(record->type_id()); PrecedenceBits(type) == kStartedPrecedence) {
    record->set_type_id(WithPrecedence(type, 0).value());
  }
  flow->journal.clear_ordered();
  flow->journal.clear_last_sequence();
  if (flow->journal.signals().empty()) {
    record->clear_has_journal();
    return DiscardJournal(env, flow);
  }
  for (const StepRecord& step : flow->journal.steps()) DiscardStep(flow, step);
  flow->journal.clear_steps();
  env.journals.Changed(flow);
  env.work.Add(flow->id);
}

absl::Status CollectGarbage(Env& env, Flow* flow) {
  auto& list = *flow->journal.mutable_garbage();
  if (list.empty()) return absl::OkStatus();
  env.journals.Changed(flow);
  env.journals.WritePages(flow);  // so that the scans find them
  do {
    records::JournalRecord::Garbage& garbage = *list.rbegin();
    bool done = true;
    if (garbage.task_id() != 0) {
      CancelChild(env, *flow, TaskId(garbage.task_id()), kAbandoned);
    } else {
      ASSIGN_OR_RETURN(done, DeleteParts(env, *flow, &garbage));
    }
    if (done) list.RemoveLast();
  } while (!list.empty() && !env.exhausted());
  if (!list.empty()) env.work.Add(flow->id);
  return absl::OkStatus();
}

absl::Status Reconcile(Env& env, Flow* flow) {
  env.enqueuer.CloseBlock();
  env.journals.Changed(flow);
  for (StepRecord& step : *flow->journal.mutable_steps()) {
    if (!IsRunning(step)) continue;
    std::vector<std::pair<TaskId, uint32_t>> lost;
    if (HasOneChild(step) && !env.lifecycle.Unfinished(TaskId(step.task_id())))
      lost.emplace_back(TaskId(step.task_id()), 0);
    const absl::Status status = IsMap(step) ? RecountMap(env, *flow, &step, &lost) : absl::OkStatus();
    if (absl::IsDataLoss(status)) {
      ResetStep(flow, &step);
      env.StartStep(flow, &step);
      env.FailStep(flow, &step, kDataLossError, ToStd(status.message()));
      continue;
    }
    RETURN_IF_ERROR(status);
    for (const auto& [child, index] : lost) {
      RETURN_IF_ERROR(CountChild(env, flow, child, {flow->id.value(), step.id(), index},
                                 {false, "the task or its result was lost to corruption", kDataLossError}));
    }
    if (IsMap(step)) env.SettleMap(flow, &step);
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker::flows
