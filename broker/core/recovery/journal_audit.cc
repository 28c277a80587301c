#include "broker/core/recovery/journal_audit.h"

#include <algorithm>
#include <utility>

#include "broker/core/flows/journal_entries.h"
#include "broker/core/recovery/journal_parts.h"
#include "broker/core/state/checkpoint.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

class JournalAudit {
 public:
  JournalAudit(const CoreContext& context, WorkflowCensus census, AuditReport* report)
      : context_(context), census_(std::move(census)), report_(*report) {}

  void Run() {
    for (const TaskId id : census_.journals) {
      id_ = id;
      if (const absl::Status status = CheckJournal(); !status.ok()) {
        Problem(fmt::format("its journal cannot be read: {}", ToStd(status.message())));
        incomplete_.insert(id);
      }
    }
    for (const auto& [id, task] : census_.tasks) {
      id_ = id;
      if (task.purged) continue;
      if ((task.record->has_journal() || IsBlocked(task)) && !census_.journals.contains(id)) {
        Problem("its journal is missing");
        incomplete_.insert(id);
      }
      if (task.parent.index == kDeferredIndex) continue;
      const TaskId parent(task.parent.task);
      if (parent.empty() || task.dead || counted_.contains(id) || IsStopping(id, task) || incomplete_.contains(parent))
        continue;
      Problem(fmt::format("its parent {} does not count it, so it was enqueued twice or abandoned", parent.ToString()));
    }
    for (const std::string& key : census_.parts) {
      id_ = TaskId(Decoder(std::string_view(key).substr(1)).Big64());
      if (incomplete_.insert(id_).second) Problem("it has orphaned workflow data");
    }
  }

 private:
  using Task = WorkflowCensus::Task;

  void Problem(std::string_view what) {
    report_.findings.push_back({fmt::format("task {}: {}", id_.ToString(), what), id_});
  }
  void Problem(const StepRecord& step, std::string_view what) { Problem(fmt::format("step {} {}", step.name(), what)); }

  const Task* Find(TaskId id) const {
    const auto found = census_.tasks.find(id);
    return found == census_.tasks.end() ? nullptr : &found->second;
  }
  static bool IsBlocked(const Task& task) {
    return task.lease == nullptr && static_cast<State>(task.record->state()) == State::kBlocked;
  }
  bool IsStopping(TaskId id, const Task& task) const {
    return task.purged || task.record->ending() || (task.lease != nullptr && task.lease->cancel_requested) ||
           abandoned_.contains(id);
  }

  absl::Status CheckJournal() {
    ASSIGN_OR_RETURN(journal_,
                     GetRecord<records::JournalRecord>(context_.commit, Family::kTasks, context_.keys.Journal(id_)));
    std::vector<std::string> entry_keys;
    RETURN_IF_ERROR(ReadEntries(context_, id_, &journal_, &entry_keys));
    for (const std::string& key : entry_keys) census_.parts.erase(key);
    const auto work = context_.commit.Get(Family::kIndex, context_.keys.JournalWork(id_));
    if (!absl::IsNotFound(work.status())) RETURN_IF_ERROR(work.status());
    for (const auto& garbage : journal_.garbage()) RETURN_IF_ERROR(ClaimGarbage(garbage));
    if (!work.ok() && (journal_.discarded() || !journal_.garbage().empty())) Problem("its cleanup is not scheduled");
    for (const auto* signals : {&journal_.signals(), &journal_.forwarded()}) {
      for (const auto& signal : *signals) {
        Claim(signal.value(), "signal " + signal.name());
        Claim(signal.task(), "the task of signal " + signal.name());
      }
    }
    Claim(journal_.ending().result(), "its result");
    const bool recheck = work.ok() && *work != SealValue(context_.keys.JournalWork(id_), "");
    for (const StepRecord& step : journal_.steps()) CheckChildren(step, recheck);

    const Task* task = Find(id_);
    if (task == nullptr || !task->record->has_journal()) {
      if (!journal_.discarded()) Problem("its journal is orphaned");
      return absl::OkStatus();
    }
    if (task->purged) return absl::OkStatus();
    if (journal_.discarded() || journal_.has_ending() != task->record->ending() ||
        (journal_.has_ending() && !IsBlocked(*task))) {
      Problem("its journal and its record disagree on whether it is ending");
    }
    const auto& steps = journal_.steps();
    if (task->dead && std::any_of(steps.begin(), steps.end(), IsRunning)) Problem("it ended before its steps");
    // Only a child, a signal or its timer can advance an idle workflow.
    const bool idle = IsBlocked(*task) && !work.ok() && task->record->run_time() > report_.applied.time_micros;
    v1::TaskSpec spec;
    RETURN_IF_ERROR(ParseRecord(task->spec, &spec));
    if (idle && !task->record->has_stop()) CheckWaits(*task->record, spec.has_workflow());
    return spec.has_workflow() && !steps.empty() ? CheckOrder(spec.workflow(), idle) : absl::OkStatus();
  }

  template <class Owner>
  JournalParts Claim(const Owner& owner, std::string_view name) {
    JournalParts parts;
    if (const absl::Status status = FindParts(context_, id_, owner, &parts); !status.ok()) {
      Problem(fmt::format("{}: {}", name, ToStd(status.message())));
      incomplete_.insert(id_);
    }
    for (const std::string& key : parts.keys) census_.parts.erase(key);
    return parts;
  }

  absl::Status ClaimGarbage(const records::JournalRecord::Garbage& garbage) {
    if (garbage.task_id() != 0) abandoned_.emplace(garbage.task_id());
    const Keys& keys = context_.keys;
    const std::string pages_end = keys.JournalPart(id_, garbage.owner(), kPagePart + 1, 0);
    const auto claim = [&](std::string_view key, std::string_view value) -> absl::Status {
      census_.parts.erase(std::string(key));
      if (key >= pages_end) return absl::OkStatus();
      ASSIGN_OR_RETURN(const ChildPage page, ChildPage::Decode(key, value));
      for (size_t slot = 0; slot < page.ids.size(); ++slot) {
        if (page.states[slot] == v1::STEP_STATE_RUNNING) abandoned_.insert(page.ids[slot]);
      }
      return absl::OkStatus();
    };
    const std::string begin = std::max(garbage.next_key(), keys.JournalPart(id_, garbage.owner(), 0, 0));
    return ScanEach(context_.commit, Family::kTasks, begin, keys.JournalPart(id_, garbage.owner() + 1, 0, 0), claim);
  }

  // `recheck`: the core will look for lost children itself, as after a repair.
  void CheckChildren(const StepRecord& step, bool recheck) {
    const JournalParts parts = Claim(step, "step " + step.name());
    if (!IsRunning(step) && !parts.unfinished.empty()) Problem(step, "ended before its children");
    for (const auto& [id, index] : parts.unfinished) {
      counted_.insert(id);
      const Task* child = Find(id);
      if (child == nullptr || child->dead) {
        if (!recheck) Problem(step, fmt::format("waits for task {}, which is finished or lost", id.ToString()));
      } else if (child->parent != ParentLink{id_.value(), step.id(), index}) {
        Problem(step, fmt::format("waits for task {}, which reports to another step", id.ToString()));
      } else if (step.cancelling() && index < step.cancel_offset() && !IsStopping(id, *child)) {
        Problem(step, fmt::format("was cancelled, but its child {} was not", id.ToString()));
      }
    }
  }

  absl::Status CheckOrder(const v1::Workflow& workflow, bool idle) {
    ASSIGN_OR_RETURN(const Graph graph, Graph::Compile(workflow, "workflow"));
    if (journal_.steps_size() != workflow.steps_size())
      return absl::DataLossError("its steps are not those of its graph");
    for (int number = 0; number < workflow.steps_size(); ++number) {
      const StepRecord& step = journal_.steps(number);
      bool ready = true;
      for (const int i : graph.dependencies[number]) {
        // Protobuf's own check is not [[noreturn]], so GCC 14 would warn about a negative index.
        if (i < 0) return absl::InternalError("its graph has an invalid dependency");
        const StepRecord& before = journal_.steps(i);
        ready = ready && HasEnded(before);
        // A repair fails a completed step whose result is lost.
        const bool excused = workflow.steps(i).allow_failure() || before.error_type() == kDataLossError;
        const bool succeeded =
            before.state() == v1::STEP_STATE_COMPLETED || (before.state() == v1::STEP_STATE_FAILED && excused);
        const bool allowed = RunsOnSuccess(workflow.steps(number)) ? succeeded : HasEnded(before);
        if (step.start_time() != 0 && !allowed) Problem(step, "started without its dependency " + before.name());
      }
      if (idle && ready && IsPending(step)) Problem(step, "is ready, but would never start");
    }
    return absl::OkStatus();
  }

  void CheckWaits(const records::TaskRecord& record, bool is_graph) {
    const bool suspended = !is_graph && !record.ending();
    bool waits = false;
    for (const StepRecord& step : journal_.steps()) {
      if (suspended ? !step.awaited() : !IsRunning(step)) continue;
      waits = true;
      const auto is_its_signal = [&](const auto& signal) { return signal.name() == step.type(); };
      if (!IsRunning(step)) {
        Problem(step, "has ended, but the task was not woken");
      } else if (step.cancelling() ? step.cancel_offset() < std::max(step.children(), 1u)
                                   : !is_graph && !suspended && !IsDeferred(step)) {
        Problem(step, "would never be cancelled");
      } else if (step.wake_time() != 0 && step.wake_time() < record.run_time()) {
        Problem(step, "is due before the task's timer");
      } else if (IsMap(step) &&
                 (UnfinishedChildren(step) == 0 || !(step.sealed() || step.broken() || step.cancelling()))) {
        Problem(step, "is a fan-out that would never continue");
      } else if (step.kind() == v1::STEP_KIND_SIGNAL &&
                 std::any_of(journal_.signals().begin(), journal_.signals().end(), is_its_signal)) {
        Problem(step, "waits for a signal that has arrived");
      }
    }
    if (!waits) Problem("it is blocked, but waits for nothing");
  }

  const CoreContext& context_;
  WorkflowCensus census_;  // parts are removed as their owners claim them
  AuditReport& report_;
  std::set<TaskId> counted_;     // children that a step waits for
  std::set<TaskId> abandoned_;   // children that a cleanup will cancel
  std::set<TaskId> incomplete_;  // reported once, instead of once per child or key
  TaskId id_;                    // being checked
  records::JournalRecord journal_;
};

}  // namespace

void AuditJournals(const CoreContext& context, WorkflowCensus census, AuditReport* report) {
  JournalAudit(context, std::move(census), report).Run();
}

}  // namespace penstock::broker::flows
