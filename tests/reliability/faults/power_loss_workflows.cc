// Runs workflows across power cuts. Each one fans out, sleeps, waits for a signal, and passes all results to a last
// child. Half are graphs; the others are durable handlers, which first store a random value in a step.
//
// Only one command is in flight, so no concurrent command's sync can hide a missing one. A lost response is an
// Unavailable error. Any other error is a violation.

#include <optional>

#include "broker/api/tasks/task_reader.h"
#include "broker/storage/applied.h"
#include "common/status.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "penstock/v1/workflow_service.pb.h"
#include "tests/reliability/faults/power_loss_workload.h"
#include "tests/support/recount.h"

namespace penstock::broker {
namespace {

constexpr char kWorkflowQueue[] = "workflows";
constexpr char kJson[] = "application/json";

using StepResults = std::map<std::string, std::string>;  // JSON, by step name

struct KnownWorkflow {
  bool is_graph = false;
  std::vector<std::string> items;
  StepResults results;                    // expected
  std::map<std::string, v1::Step> steps;  // as last acknowledged to the handler
  bool signalled = false;                 // acknowledged
};

absl::Status Violation(TaskId task, std::string_view text) {
  return absl::InternalError(fmt::format("task {}: {}", task.ToString(), text));
}

template <class Response>
absl::StatusOr<Response> ParseWorkflowReply(const absl::StatusOr<Reply>& reply) {
  RETURN_IF_ERROR(reply.status());
  Response response;
  RETURN_IF_ERROR(ParseRecord(std::get<WorkflowReply>(reply->value).response, &response));
  return response;
}

// --- definitions ---

std::string ChildResult(const std::string& payload) { return "[" + payload + "]"; }

std::string JoinPayload(const StepResults& results) {
  std::vector<std::string> fields;
  for (const auto& [step, result] : results) fields.push_back(fmt::format(R"("{}":{})", step, result));
  return fmt::format("{{{}}}", fmt::join(fields, ","));
}

v1::TaskSpec ChildSpec(const std::string& payload) {
  v1::TaskSpec spec;
  spec.set_queue(kWorkflowQueue);
  spec.set_type("child");
  spec.set_payload(payload);
  return spec;
}

v1::Workflow GraphDefinition() {
  v1::Workflow graph;
  graph.set_name("graph");
  for (const char* name : {"map", "sleep", "signal", "join"}) graph.add_steps()->set_name(name);
  *graph.mutable_steps(0)->mutable_task() = ChildSpec("");
  graph.mutable_steps(0)->set_for_each("$input");
  graph.mutable_steps(1)->mutable_sleep()->set_seconds(5);
  graph.mutable_steps(2)->set_signal("signal");
  v1::WorkflowStep* join = graph.mutable_steps(3);
  *join->mutable_task() = ChildSpec("");
  join->add_depends_on("sleep");
  join->mutable_inputs()->insert({{"map", "map"}, {"signal", "signal"}});
  return graph;
}

EnqueueCommand StartCommand(const KnownWorkflow& workflow) {
  v1::TaskSpec spec;
  spec.set_queue(kWorkflowQueue);
  spec.set_content_type(kJson);
  spec.set_payload(fmt::format("[{}]", fmt::join(workflow.items, ",")));
  EnqueueCommand command;
  NewTask& task = command.tasks.emplace_back();
  task.queue = kWorkflowQueue;
  if (workflow.is_graph) {
    *spec.mutable_workflow() = GraphDefinition();
    task.type = "graph";
    task.labels = flows::kGraphLabel;
  } else {
    spec.set_type("handler");
    task.type = "handler";
  }
  const auto bytes = std::make_shared<const std::string>(spec.SerializeAsString());
  task.spec = *bytes;
  command.keepalive = bytes;
  return command;
}

// Compares a stored step with an earlier response.
absl::Status CheckStep(TaskId task, const v1::Step& acknowledged, const v1::Step& stored) {
  if (stored.state() < acknowledged.state() || stored.children() < acknowledged.children() ||
      stored.completed() < acknowledged.completed()) {
    return Violation(task, "lost the acknowledged step " + acknowledged.name());
  }
  if (stored.task_id() != acknowledged.task_id()) return Violation(task, "enqueued a child twice");
  return absl::OkStatus();
}

class WorkflowWorkload final : public PowerLossWorkload {
 public:
  WorkflowWorkload(uint64_t seed, ShiftedClock* clock, CoreOptions* options) : random_(seed), clock_(*clock) {
    options->workflow_budget = 1 << Below(4);  // a fan-out spans commits
    if (Below(3) == 0) options->young_bytes = 0;
    if (Below(3) == 0) options->journal_cache_bytes = 0;
    options->queue_defaults.retry_policy = {.max_attempts = 1'000, .max_backoff = kSecond};
    options->queue_defaults.result_retention = 365 * 24 * kHour;
  }

  std::string Run(Engine& engine, Inbox& inbox, bool drain) override {
    engine_ = &engine;
    inbox_ = &inbox;
    const absl::Status status = drain ? Drain() : RunUntilError();
    engine.Stop();
    return status.ok() || (!drain && absl::IsUnavailable(status)) ? "" : status.ToString();
  }

  std::string Check(const CoreOptions& options, const Store& store) override {
    if (absl::IsNotFound(store.Get(Family::kMeta, AppliedKey(options.partition)).status())) {
      return workflows_.empty() ? "" : "the store is empty";
    }
    const absl::Status status = CheckWorkflows(options, store);
    return Recount(options, store) + (status.ok() ? "" : status.ToString());
  }

  std::string Finish(PowerLossCounts* counts) override {
    counts->tasks += workflows_.size();
    counts->outcomes += counts_.outcomes;
    counts->deliveries += counts_.deliveries;
    counts->recovered_graphs += counts_.recovered_graphs;
    counts->recovered_steps += counts_.recovered_steps;
    counts->recovered_signals += counts_.recovered_signals;
    return "";
  }

 private:
  uint64_t Below(uint64_t limit) { return std::uniform_int_distribution<uint64_t>(0, limit - 1)(random_); }

  // A JSON string. Some are too large to be stored inside a journal.
  std::string UniqueValue() {
    return fmt::format(R"("{}{}")", ++values_, std::string(Below(4) == 0 ? Below(8'000) : 0, 'x'));
  }

  template <class Request>
  absl::StatusOr<Reply> Send(Request request) {
    const Ticket ticket = request.ticket = Ticket(++tickets_);
    RETURN_IF_ERROR(engine_->Post(Command(std::move(request)), /*bytes=*/1'000));
    for (std::deque<Inbox::Item> items; inbox_->Take(&items);) {
      for (Inbox::Item& item : items) {
        for (Reply& reply : item.effects.replies) {
          if (reply.ticket != ticket) continue;
          RETURN_IF_ERROR(reply.status);
          return std::move(reply);
        }
      }
    }
    return absl::UnavailableError("the engine has failed");
  }

  void AdvanceClock() {
    clock_.Skip(absl::Seconds(Below(10)));
    engine_->LookAtClock();
  }

  absl::Status RunUntilError() {
    RETURN_IF_ERROR(RetryRequest());
    while (true) {
      if (Below(10) == 0) RETURN_IF_ERROR(StartWorkflow());
      if (Below(20) < unsignalled_.size()) RETURN_IF_ERROR(SendSignal());
      if (Below(10) == 0) AdvanceClock();
      RETURN_IF_ERROR(RunTask().status());
    }
  }

  absl::Status Drain() {
    RETURN_IF_ERROR(RetryRequest());
    RETURN_IF_ERROR(StartWorkflow());  // creates the queue, if no earlier request did
    while (!unsignalled_.empty()) RETURN_IF_ERROR(SendSignal());
    QueueCounters counters;
    // Every command lets the core advance a workflow, so this bound does not depend on the machine's speed.
    for (size_t round = 0; round < 1'000 + 20 * workflows_.size(); ++round) {
      ASSIGN_OR_RETURN(const bool ran, RunTask());
      if (!ran) AdvanceClock();
      ASSIGN_OR_RETURN(const Reply reply, Send(StatusCommand{}));
      counters = std::get<StatusReply>(reply.value).queues.at(0).counters;
      if (counters.completed_total == counters.enqueued_total) break;
    }
    return CheckResults(counters.enqueued_total);
  }

  absl::Status CheckResults(uint64_t enqueued) {
    uint64_t expected = 0;
    for (const auto& [id, workflow] : workflows_) {
      ASSIGN_OR_RETURN(const Reply reply, Send(GetTaskCommand{Ticket(), id}));
      TaskReader reader(engine_->Snapshot(), id.partition(), ToMicros(clock_.Read().wall));
      v1::Task task;
      RETURN_IF_ERROR(reader.Read(std::get<TaskReply>(reply.value).snapshot, {.result = true}, &task));
      if (task.state() != v1::TASK_STATE_COMPLETED) return Violation(id, "never completed");
      if (task.result() != ChildResult(JoinPayload(workflow.results))) {
        return Violation(id, "has the wrong result " + task.result().substr(0, 200));
      }
      expected += workflow.items.size() + 2;  // with the workflow itself and its last child
    }
    if (enqueued == expected) return absl::OkStatus();
    return absl::InternalError(fmt::format("{} tasks were enqueued instead of {}", enqueued, expected));
  }

  // --- the producer ---

  // Repeats the request whose response was lost, with the same request ID.
  absl::Status RetryRequest() {
    if (starting_) return StartWorkflow();
    return signalling_ ? SendSignal() : absl::OkStatus();
  }

  KnownWorkflow DrawWorkflow() {
    KnownWorkflow workflow;
    workflow.is_graph = Below(2) == 0;
    std::vector<std::string> results(1 + Below(6));
    for (std::string& result : results) result = ChildResult(workflow.items.emplace_back(UniqueValue()));
    workflow.results = {{"map", fmt::format("[{}]", fmt::join(results, ","))}, {"signal", UniqueValue()}};
    return workflow;
  }

  absl::Status StartWorkflow() {
    if (!starting_) starting_ = DrawWorkflow();
    EnqueueCommand command = StartCommand(*starting_);
    command.request_id = {1, workflows_.size()};
    ASSIGN_OR_RETURN(const Reply reply, Send(std::move(command)));
    const TaskId id = std::get<EnqueueReply>(reply.value).results.at(0).task;
    if (!workflows_.emplace(id, *starting_).second) return Violation(id, "has the ID of an earlier workflow");
    starting_.reset();
    unsignalled_.push_back(id);
    return absl::OkStatus();
  }

  absl::Status SendSignal() {
    SignalCommand command;
    command.task = unsignalled_.front();
    KnownWorkflow& workflow = workflows_.at(command.task);
    command.name = "signal";
    command.data = workflow.results.at("signal");
    command.content_type = kJson;
    command.request_id = {2, command.task.value()};
    signalling_ = true;
    RETURN_IF_ERROR(Send(std::move(command)).status());
    signalling_ = false;
    workflow.signalled = true;
    unsignalled_.pop_front();
    return absl::OkStatus();
  }

  // --- the worker, which abandons its lease when the power fails ---

  // Returns whether a task was available.
  absl::StatusOr<bool> RunTask() {
    pull::PollCommand poll;
    poll.poller.worker_name = "worker";
    poll.poller.queues = {kWorkflowQueue};
    poll.poller.durable_steps = true;
    ASSIGN_OR_RETURN(const Reply reply, Send(std::move(poll)));
    const auto& leased = std::get<pull::PollReply>(reply.value).tasks;
    if (leased.empty()) return false;
    const Delivery& run = leased.front().delivery;
    ++counts_.deliveries;
    if (completed_.contains(run.task)) return Violation(run.task, "was delivered after its completion");
    v1::TaskSpec spec;
    RETURN_IF_ERROR(ParseRecord(run.spec, &spec));
    if (task_of_payload_.emplace(spec.payload(), run.task).first->second != run.task) {
      return Violation(run.task, "duplicates another task");
    }
    const absl::Status status =
        spec.type() == "handler" ? RunHandler(run) : Report(run, OutcomeKind::kCompleted, ChildResult(spec.payload()));
    if (!absl::IsAborted(status)) RETURN_IF_ERROR(status);  // a stalled machine may lose the lease
    return true;
  }

  std::shared_ptr<v1::ApplyStepRequest> StepRequest(const std::string& name, const KnownWorkflow& workflow,
                                                    const StepResults& results) {
    auto request = std::make_shared<v1::ApplyStepRequest>();
    request->set_name(name);
    if (name == "run") {
      request->mutable_run()->mutable_result()->set_data(UniqueValue());
    } else if (name == "map") {
      for (const std::string& item : workflow.items) {
        *request->mutable_map()->add_tasks() = ChildSpec(item);
        request->mutable_map()->add_fingerprints(1);
      }
      request->mutable_map()->set_last(true);
    } else if (name == "sleep") {
      request->mutable_sleep()->set_seconds(5);
    } else if (name == "signal") {
      request->mutable_signal()->set_name(name);
    } else {
      *request->mutable_call() = ChildSpec(JoinPayload(results));
    }
    return request;
  }

  // Applies every step in every run, which must have no effect on a step that exists.
  absl::Status RunHandler(const Delivery& run) {
    if (!workflows_.contains(run.task)) return Violation(run.task, "was never acknowledged");
    KnownWorkflow& workflow = workflows_.at(run.task);
    StepResults results;
    for (const std::string name : {"run", "map", "sleep", "signal", "join"}) {
      const ApplyStepCommand apply{Ticket(), run.task, run.token, StepRequest(name, workflow, results)};
      ASSIGN_OR_RETURN(const auto response, ParseWorkflowReply<v1::ApplyStepResponse>(Send(apply)));
      const v1::Step& step = response.step();
      if (workflow.steps.contains(name)) RETURN_IF_ERROR(CheckStep(run.task, workflow.steps.at(name), step));
      workflow.steps[name] = step;
      if (step.state() == v1::STEP_STATE_RUNNING) {
        return Report(run, Below(8) == 0 ? OutcomeKind::kReleased : OutcomeKind::kSnoozed, name);
      }
      if (name == "sleep") continue;
      ASSIGN_OR_RETURN(results[name], ReadResult(run, step));
      if (name == "run") workflow.results.emplace(name, results[name]);  // the first value must stay
    }
    return Report(run, OutcomeKind::kCompleted, results.at("join"));
  }

  absl::StatusOr<std::string> ReadResult(const Delivery& run, const v1::Step& step) {
    if (step.has_result()) return step.result().data();
    const ListChildrenCommand list{Ticket(), run.task, run.token, step.name()};
    ASSIGN_OR_RETURN(const auto response, ParseWorkflowReply<v1::ReadStepResultsResponse>(Send(list)));
    std::vector<std::string> results;
    for (const v1::StepChild& child : response.children()) results.push_back(child.result().data());
    const std::string joined = fmt::format("{}", fmt::join(results, ","));
    return step.kind() == v1::STEP_KIND_MAP ? "[" + joined + "]" : joined;
  }

  // `text` is the result, or the step to suspend on.
  absl::Status Report(const Delivery& run, OutcomeKind kind, const std::string& text) {
    const auto texts = std::make_shared<std::vector<std::string>>(1, text);
    const auto input = std::make_shared<SessionInput>();
    input->keepalive = texts;
    TaskOutcome& outcome = input->outcomes.emplace_back();
    outcome.task = run.task;
    outcome.token = run.token;
    outcome.kind = kind;
    outcome.result = texts->front();
    outcome.content_type = kJson;
    if (kind == OutcomeKind::kSnoozed) outcome.steps = texts;
    ASSIGN_OR_RETURN(const Reply reply, Send(pull::ReportCommand{Ticket(), kWorkflowQueue, {}, input}));
    if (const auto& refusals = std::get<pull::ReportReply>(reply.value).refusals; !refusals.empty()) {
      if (refusals.front().reason == RefusalReason::kStaleLease) return absl::AbortedError("the lease has expired");
      return Violation(run.task, "its outcome was rejected: " + refusals.front().message);
    }
    ++counts_.outcomes;
    if (kind == OutcomeKind::kCompleted) completed_.insert(run.task);
    return absl::OkStatus();
  }

  // --- checks after a cut ---

  absl::Status CheckWorkflows(CoreOptions options, const Store& store) {
    options.paused = true;  // shows what is stored, without advancing any workflow
    const Time now = ToMicros(clock_.Read().wall);
    ASSIGN_OR_RETURN(const auto core, BrokerCore::Recover(options, store, {now, 0}));
    for (const auto& [id, workflow] : workflows_) {
      Command get = GetStepsCommand{Ticket(1), id, std::nullopt};
      const Reply reply = core->Step(absl::MakeSpan(&get, 1), {now, 0}).effects.replies.at(0);
      if (!reply.status.ok()) return Violation(id, "is lost: " + reply.status.ToString());
      ASSIGN_OR_RETURN(const auto journal, ParseWorkflowReply<v1::GetWorkflowResponse>(reply));
      RETURN_IF_ERROR(CheckJournal(id, workflow, journal));
    }
    return absl::OkStatus();
  }

  absl::Status CheckJournal(TaskId id, const KnownWorkflow& workflow, const v1::GetWorkflowResponse& journal) {
    std::map<std::string, v1::Step> stored;
    for (const v1::Step& step : journal.steps()) stored[step.name()] = step;
    for (const auto& [name, step] : workflow.steps) RETURN_IF_ERROR(CheckStep(id, step, stored[name]));
    const int signals = journal.unread_signals_size() + (stored["signal"].state() == v1::STEP_STATE_COMPLETED);
    if (workflow.signalled && signals != 1) {
      return Violation(id, fmt::format("has {} copies of its acknowledged signal", signals));
    }
    if (stored["join"].state() != v1::STEP_STATE_COMPLETED) {
      counts_.recovered_graphs += workflow.is_graph;
      counts_.recovered_steps += workflow.steps.size();
      counts_.recovered_signals += workflow.signalled;
    }
    return absl::OkStatus();
  }

  std::mt19937_64 random_;
  ShiftedClock& clock_;
  Engine* engine_ = nullptr;
  Inbox* inbox_ = nullptr;
  uint64_t tickets_ = 0;
  uint64_t values_ = 0;

  std::optional<KnownWorkflow> starting_;  // sent, but not acknowledged
  bool signalling_ = false;                // likewise, for the first of unsignalled_
  std::deque<TaskId> unsignalled_;
  std::map<TaskId, KnownWorkflow> workflows_;
  std::map<std::string, TaskId> task_of_payload_;
  std::set<TaskId> completed_;  // acknowledged to the worker
  PowerLossCounts counts_;
};

}  // namespace

std::unique_ptr<PowerLossWorkload> NewWorkflowWorkload(uint64_t seed, ShiftedClock* clock, CoreOptions* options) {
  return std::make_unique<WorkflowWorkload>(seed, clock, options);
}

}  // namespace penstock::broker
