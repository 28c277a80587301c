#include "tests/simulation/mixed/handler.h"

#include <utility>

#include "broker/api/tasks/convert.h"
#include "fmt/format.h"

namespace penstock::broker::mixed {

Handler::Handler(Context& context, const Delivery& delivery, std::shared_ptr<const WorkerProcess> process)
    : context_(context),
      process_(std::move(process)),
      output_(context, delivery),
      files_(context, delivery),
      result_(fmt::format("\"run {}\"", delivery.token.value())) {
  context.Expect(spec_.ParseFromString(std::string(delivery.spec)), "delivery", delivery.task, "its spec is corrupt");
  if (spec_.queue() != kEvents) context.Saw(delivery.task);
  outcome_.task = delivery.task;
  outcome_.token = delivery.token;
}

void Handler::Start(Report report) {
  report_ = std::move(report);
  if (spec_.queue() == kEvents) return End(OutcomeKind::kCompleted);
  if (spec_.named_costs().contains("tokens") && context_.random.OneIn(2)) ReportCost(spec_.named_costs().at("tokens"));
  context_.After(context_.random.About(100 * kMilli), [this, self = shared_from_this()] {
    if (spec_.type() == "callback") return OpenCallback();
    if (spec_.type() == "durable") program_ = ProgramOf(spec_.payload());
    RunStep(0);
  });
}

void Handler::RunPlain() {
  output_.Finish(result_, /*use_checkpoint=*/program_.empty());
  const bool outage = !spec_.group().empty() && spec_.group() == context_.failing_group;
  if (context_.Misbehaves(outage ? 1 : 4)) return End(OutcomeKind::kFailed);
  if (context_.Misbehaves(4)) {
    static constexpr OutcomeKind kOthers[] = {OutcomeKind::kRejected, OutcomeKind::kSnoozed, OutcomeKind::kReleased,
                                              OutcomeKind::kCancelled};
    outcome_.delay = context_.random.About(kSecond / 2);
    return End(context_.random.Pick(kOthers));
  }
  if (context_.Misbehaves(8)) {
    v1::TaskSpec next = DrawTask(context_.random);
    next.clear_cache();
    *next.mutable_files() = spec_.files();
    if (spec_.has_unique_key()) {  // continue-as-new
      next.set_queue(spec_.queue());
      next.mutable_unique_key()->set_key(spec_.unique_key().key());
      next.clear_key();
    }
    follow_up_ = ToTasks(FieldPath("enqueue"), next, ApiLimits(), context_.world.clock().truth()).value().command;
    outcome_.enqueue = std::make_shared<std::vector<NewTask>>(follow_up_.tasks);
  }
  End(OutcomeKind::kCompleted);
}

void Handler::RunStep(size_t index) {
  if (index == program_.size()) return RunPlain();
  if (context_.Misbehaves(15)) return End(OutcomeKind::kFailed);
  if (index > 0 && context_.Misbehaves(30)) {
    context_.Count("workflow stopped");
    outcome_.stop = context_.random.OneIn(3) ? flows::StopReason::kInvalidStep : flows::StopReason::kMismatch;
    return End(OutcomeKind::kRejected);
  }
  if (process_->draining && program_[index].request.has_run()) {
    context_.Count("task released between steps");
    outcome_.interrupted = false;
    return End(OutcomeKind::kReleased);
  }
  const auto request = std::make_shared<v1::ApplyStepRequest>(program_[index].request);
  if (index == 1) request->add_patches("patch");
  if (request->has_run()) request->mutable_run()->mutable_result()->set_data(result_);
  if (request->has_run() && request->has_origin() && context_.Misbehaves(3)) {
    request->mutable_run()->mutable_error()->set_type("handler");
    request->mutable_run()->set_attempt(static_cast<uint32_t>(context_.random.Between(1, 2)));
  }
  request->mutable_handled()->Assign(caught_.begin(), caught_.end());
  output_.BeforeStep(index);
  output_.Flush(spec_.queue(), [this, self = shared_from_this(), request, index] {
    const bool starts = request->has_run() && request->has_origin() && outcome_.task.value() % 2 == 0;
    // Unlike a library, a replay applies stored calls again. Over a quota, each renews the cooldown of a step's retry.
    const bool may_starve = context_.world.quiet() && context_.world.config().core.quota_inputs != nullptr &&
                            request->run().has_retry_policy();
    starts && !may_starve ? StartBody(index, request) : Apply(index, request);
  });
}

void Handler::StartBody(size_t index, const std::shared_ptr<v1::ApplyStepRequest>& run) {
  const auto request = std::make_shared<v1::ApplyStepRequest>(*run);
  request->mutable_start()->set_once(!run->run().has_retry_policy());
  (*request->mutable_start()->mutable_named_costs())["tokens"] = kTokensPerSecond / 2;
  const auto on_start = [this, self = shared_from_this(), index, run](const Reply& reply) {
    v1::ApplyStepResponse response;
    if (!reply.status.ok() || !response.ParseFromString(std::get<WorkflowReply>(reply.value).response)) {
      return OnStep(index, reply);
    }
    const v1::Step& step = response.step();
    if (step.error().type() == "interrupted") context_.Count("step interrupted");
    if (step.has_retry_delay() && step.attempts() == 0) context_.Count("step waits for its cost");
    if (step.state() != v1::STEP_STATE_PENDING || step.has_retry_delay()) return OnStep(index, reply);
    context_.Expect(response.has_run_timeout(), "step", outcome_.task, "a start did not restart the run timeout");
    if (step.required()) context_.ledger.pins.StepRequired(outcome_.task, spec_.queue(), context_.now());
    RunBody(index, run);
  };
  Send(request, on_start);
}

void Handler::RunBody(size_t index, const std::shared_ptr<v1::ApplyStepRequest>& run) {
  const bool once = !run->run().has_retry_policy();
  if (once) {
    context_.Count("step started once");
    ++context_.ledger.once_starts[{outcome_.task, run->name()}];
  }
  // A slow body may outlast its run timeout, its lease, its worker or the broker.
  const Span duration = context_.Misbehaves(4) ? context_.random.Between(1, 6) * kSecond : 10 * kMilli;
  context_.After(duration, [this, self = shared_from_this(), index, run, once] {
    if (once && context_.Misbehaves(8)) return TakeStartBack(*run);
    if (context_.Misbehaves(4)) {
      outcome_.interrupted = true;
      return End(context_.random.OneIn(2) ? OutcomeKind::kFailed : OutcomeKind::kReleased);
    }
    if (context_.random.OneIn(2)) ReportCost(kTokensPerSecond / 2);
    Apply(index, run);
  });
}

void Handler::TakeStartBack(const v1::ApplyStepRequest& run) {
  const auto request = std::make_shared<v1::ApplyStepRequest>(run);
  request->mutable_start();
  --context_.ledger.once_starts[{outcome_.task, run.name()}];
  Send(request, [this, self = shared_from_this()](const Reply& reply) {
    if (reply.status.ok()) context_.Count("start taken back");
    outcome_.delay = context_.random.About(kSecond / 2);
    End(OutcomeKind::kSnoozed);
  });
}

void Handler::Send(const std::shared_ptr<v1::ApplyStepRequest>& request,
                   const std::function<void(const Reply&)>& done) {
  context_.ledger.pins.StepSent(outcome_.task, process_->release, context_.now());
  context_.CallUntilAnswered(ApplyStepCommand{Ticket(), outcome_.task, outcome_.token, request}, done);
}

void Handler::Apply(size_t index, const std::shared_ptr<v1::ApplyStepRequest>& request) {
  const auto send = [self = shared_from_this(), index, request] {
    self->Send(request, [self, index](const Reply& reply) { self->OnStep(index, reply); });
  };
  request->has_run() ? files_.Attach(spec_.queue(), request->name(), result_, send) : send();
}

void Handler::OnStep(size_t index, const Reply& reply) {
  const TaskId task = outcome_.task;
  // The lease has ended, or the child's FIFO key would deadlock.
  if (absl::IsAborted(reply.status) || absl::IsInvalidArgument(reply.status)) return End(OutcomeKind::kRejected);
  v1::ApplyStepResponse response;
  if (!reply.status.ok() || !response.ParseFromString(std::get<WorkflowReply>(reply.value).response)) {
    return context_.Expect(false, "step", task, reply.status.ToString());
  }
  const v1::Step& step = response.step();
  if (step.required()) context_.ledger.pins.StepRequired(task, spec_.queue(), context_.now());
  const bool waiting = step.state() < v1::STEP_STATE_COMPLETED;
  const bool takes_signal = step.kind() == v1::STEP_KIND_SIGNAL || step.kind() == v1::STEP_KIND_SELECT;
  if (response.has_history() && !waiting && step.sequence() == 0) return Poll(index, response);
  CheckReplay(step);
  files_.SawStep(step);
  if (!program_[index].awaited) return RunStep(index + 1);
  if (waiting && takes_signal && response.history().signal_available() && context_.random.OneIn(2)) {
    return Poll(index, response);
  }
  if (waiting) return Suspend(step.name());
  output_.AfterStep(response, result_);
  if (step.state() != v1::STEP_STATE_FAILED) return RunStep(index + 1);
  if (response.has_history() && index % 2 == 0) {
    caught_.push_back(step.name());
    return RunStep(index + 1);
  }
  outcome_.child_failed = step.kind() != v1::STEP_KIND_RUN;
  End(outcome_.child_failed || step.attempts() > 0 ? OutcomeKind::kRejected : OutcomeKind::kFailed);
}

void Handler::Poll(size_t index, const v1::ApplyStepResponse& last) {
  const auto request = std::make_shared<v1::ApplyStepRequest>();
  request->mutable_poll()->set_seen(last.history().last_sequence());
  request->mutable_poll()->add_waits(last.step().name());
  Send(request, [self = shared_from_this(), index](const Reply& reply) {
    reply.status.ok() ? self->RunStep(index) : self->OnStep(index, reply);
  });
}

void Handler::CheckReplay(const v1::Step& step) {
  const TaskId task = outcome_.task;
  auto& known = context_.ledger.step_results;
  const bool is_final = step.state() == v1::STEP_STATE_COMPLETED || step.handled();
  if (!is_final || context_.ledger.restarted.contains(task)) return;
  context_.Expect(step.required(), "step", task, "a final outcome is not required");
  const std::string outcome =
      fmt::format("{} {} {} {}", step.sequence(), step.handled(), step.winner(), step.result().data());
  const auto [first, added] = known.try_emplace({task, step.name()}, outcome);
  context_.Expect(first->second == outcome, "step", task, "a replay got another outcome");
  if (!added) context_.Count("step replayed");
  if (step.handled()) context_.Count("failure replayed");
  if (!step.winner().empty()) context_.Count("select decided");
}

// The report races with the outcome.
void Handler::ReportCost(uint64_t estimate) {
  const uint64_t used = context_.random.Below(2 * estimate + 1);
  const costs::ReportCommand report{Ticket(), outcome_.task, outcome_.token, {{"tokens", used}}};
  context_.CallUntilAnswered(report, [&context = context_, task = outcome_.task](const Reply& reply) {
    context.Expect(reply.status.ok() || absl::IsAborted(reply.status), "cost", task, reply.status.ToString());
    if (reply.status.ok()) context.Count("cost reported");
  });
}

void Handler::OpenCallback() {
  const OpenCallbackCommand open{Ticket(), outcome_.task, outcome_.token, 3 * kSecond, outcome_.token.value()};
  context_.CallUntilAnswered(open, [this, self = shared_from_this()](const Reply& reply) {
    if (absl::IsAborted(reply.status)) return End(OutcomeKind::kFailed);
    v1::OpenCallbackResponse response;
    if (!reply.status.ok() || !response.ParseFromString(std::get<WorkflowReply>(reply.value).response)) {
      return context_.Expect(false, "callback", outcome_.task, reply.status.ToString());
    }
    // The broker replaces this failure with the callback's outcome, if there is one.
    if (response.has_outcome() || response.timed_out()) return End(OutcomeKind::kFailed);
    if (!context_.Misbehaves(6)) {
      context_.After(context_.random.About(150 * kMilli),
                     [self, id = response.callback_id()] { self->FinishCallback(id); });
    }
    context_.After(context_.random.About(100 * kMilli),
                   [this, self] { context_.Misbehaves(4) ? RunPlain() : Suspend("callback"); });
  });
}

void Handler::FinishCallback(uint64_t id) {
  using Kind = FinishCallbackCommand::Kind;
  const Kind kind = context_.Misbehaves(3) ? Kind::kRetry : context_.Misbehaves(8) ? Kind::kReject : Kind::kComplete;
  const FinishCallbackCommand finish{Ticket(),
                                     outcome_.task,
                                     id,
                                     kind,
                                     fmt::format("\"callback {}\"", id),
                                     "application/json",
                                     {id, static_cast<uint64_t>(kind)}};
  context_.CallUntilAnswered(finish, [&context = context_, finish](const Reply& reply) {
    if (!reply.status.ok() || finish.kind != Kind::kComplete) return;
    context.Count("callback completed");
    const auto first = context.ledger.callback_results.try_emplace(finish.task, finish.data).first;
    context.Expect(first->second == finish.data, "callback", finish.task, "two callbacks have completed it");
  });
}

void Handler::Suspend(const std::string& step) {
  outcome_.steps = std::make_shared<std::vector<std::string>>(1, step);
  End(OutcomeKind::kSnoozed);
}

void Handler::End(OutcomeKind kind) {
  output_.Flush(spec_.queue(), [this, self = shared_from_this(), kind] {
    files_.Attach(spec_.queue(), "", result_, [self, kind] { self->SendOutcome(kind); });
  });
}

void Handler::SendOutcome(OutcomeKind kind) {
  outcome_.kind = kind;
  outcome_.result = result_;
  outcome_.content_type = "application/json";
  outcome_.error = {"handler", "it failed", context_.world.config().error_detail};
  SessionInput input;
  input.keepalive = shared_from_this();
  input.outcomes.push_back(outcome_);
  if (context_.Misbehaves(10)) input.log_reports.push_back({outcome_.task, outcome_.token, {{0, "line"}}});
  if (!output_.enabled() && context_.Misbehaves(10)) {
    input.progress_reports.push_back({outcome_.task, outcome_.token, 50, "", "checkpoint"});
    files_.SendsCheckpoint(result_);
  }
  report_(std::move(input), [this, self = shared_from_this()] {
    if (outcome_.kind != OutcomeKind::kCompleted || spec_.type() == "callback") return;
    output_.Completed();
    files_.Completed(result_);
    const bool first = context_.ledger.results.emplace(outcome_.task, result_).second;
    context_.Expect(first, "completion", outcome_.task, "two runs have completed it");
  });
}

}  // namespace penstock::broker::mixed
