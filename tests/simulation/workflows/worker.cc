#include "tests/simulation/workflows/worker.h"

#include <algorithm>
#include <deque>
#include <memory>
#include <utility>

namespace penstock::broker::flowsim {

void StepWorker::Crash() {
  Disconnect();
  session_.clear();
  runs_.clear();
}

OpenSessionCommand StepWorker::Connect() {
  OpenSessionCommand open;
  open.stream = stream_ = log_.NewTicket();
  open.resume = !session_.empty();
  open.session_id = open.resume ? session_ : std::to_string(stream_.value());
  open.worker_name = "worker";
  open.queues.assign(kQueues.begin(), kQueues.end());
  open.types = {{"leaf", 0}, {"handler", 0}};
  open.concurrency = slots_;
  open.durable_steps = true;
  open.release = release_;
  for (auto& [id, run] : runs_) {
    open.held_tasks.push_back({id, run.token, run.started});
    run.sent = false;
  }
  welcomed_ = false;
  credit_ = 0;
  return open;
}

void StepWorker::Act(double failure_percent, std::vector<Command>* commands) {
  if (stream_.empty()) commands->emplace_back(Connect());
  if (!welcomed_) return;
  SessionInput input;
  input.stream = stream_;
  input.frame_number = ++frame_;
  input.credit = slots_ - std::min(slots_, credit_ + static_cast<uint32_t>(runs_.size()));
  credit_ += input.credit;
  const auto results = std::make_shared<std::deque<std::string>>();
  input.keepalive = results;
  for (auto& [id, run] : runs_) {
    if (!std::exchange(run.started, true)) input.starts.push_back({id, run.token});
    if (run.sent || random_.OneIn(3)) continue;
    while (!run.request && !run.outcome) Continue(&run, failure_percent);
    run.sent = true;
    if (run.request) {
      commands->push_back(*run.request);
      continue;
    }
    log_.Trace("  outcome {} of {}", static_cast<int>(run.outcome->kind), id.ToString());
    run.frame = frame_;
    // A task with log lines ends in a record instead of the history.
    if (random_.OneIn(20)) input.log_reports.push_back({id, run.token, {{0, "a line"}}});
    input.outcomes.push_back(*run.outcome);
    input.outcomes.back().result = results->emplace_back(ResultOf(id, run.spec).text);
  }
  commands->emplace_back(std::move(input));
}

TaskOutcome& StepWorker::End(Run* run, OutcomeKind kind) {
  TaskOutcome& outcome = run->outcome.emplace();
  outcome.task = run->id;
  outcome.token = run->token;
  outcome.kind = kind;
  outcome.error = {"Error", "it failed", ""};
  return outcome;
}

void StepWorker::NextStep(Run* run) {
  run->page_end = run->read_offset = 0;
  run->start_sent = false;
  if (!run->program[run->next++].joins || run->awaited.empty()) return;
  End(run, OutcomeKind::kSnoozed).steps = std::make_shared<std::vector<std::string>>(run->awaited);
}

void StepWorker::Continue(Run* run, double failure_percent) {
  constexpr std::array kMishaps = {OutcomeKind::kFailed, OutcomeKind::kRejected, OutcomeKind::kRejected,
                                   OutcomeKind::kSnoozed, OutcomeKind::kReleased};
  run->ticket = log_.NewTicket();
  if (run->cancelled && random_.OneIn(2)) {
    End(run, OutcomeKind::kCancelled);
  } else if (random_.Percent(run->program.empty() ? failure_percent : failure_percent / 8)) {
    End(run, random_.Pick(kMishaps));
  } else if (run->next == run->program.size()) {
    End(run, OutcomeKind::kCompleted);
  } else if (!run->steps) {
    run->request = GetStepsCommand{run->ticket, run->id, run->token};
  }
  if (run->outcome || run->request) return;

  const Instruction& instruction = run->program[run->next];
  const v1::Step& step = (*run->steps)[instruction.request.name()];
  const bool running = step.state() == v1::STEP_STATE_RUNNING;
  const bool takes_page = instruction.request.has_map() && !step.sealed() && step.next_offset() >= run->page_end;
  if (step.state() <= v1::STEP_STATE_PENDING || (running && takes_page)) {
    Apply(run, step);
  } else if (running) {
    run->awaited.push_back(step.name());
    NextStep(run);
  } else if (step.state() != v1::STEP_STATE_COMPLETED && !instruction.catches) {
    End(run, OutcomeKind::kRejected).child_failed = true;
  } else if (step.result_omitted() || instruction.request.has_map()) {
    run->request = ListChildrenCommand{run->ticket, run->id, run->token, step.name(), run->read_offset};
  } else {
    NextStep(run);
  }
}

void StepWorker::Apply(Run* run, const v1::Step& step) {
  const Instruction& instruction = run->program[run->next];
  const auto request = std::make_shared<v1::ApplyStepRequest>(instruction.request);
  if (instruction.once && !std::exchange(run->start_sent, true)) request->mutable_start()->set_once(true);
  if (request->has_run()) request->mutable_run()->mutable_result()->set_data(JsonArray::Draw(random_.Bits()).text);
  if (request->has_map()) {
    v1::ApplyStepRequest::Map* page = request->mutable_map();
    const auto size = static_cast<uint32_t>(1 + random_.Below(std::min(instruction.items, flows::kPageChildren)));
    run->page_end = std::min(instruction.items, step.next_offset() + size);
    page->clear_tasks();
    page->set_offset(step.next_offset());
    page->set_last(run->page_end == instruction.items);
    for (uint32_t index = page->offset(); index < run->page_end; ++index) {
      v1::TaskSpec* child = page->add_tasks();
      *child = instruction.request.map().tasks(0);
      child->set_payload(std::to_string(index));
      page->add_fingerprints(index + 1);
    }
  }
  run->request = ApplyStepCommand{run->ticket, run->id, run->token, request};
}

void StepWorker::Receive(Run* run, const Reply& reply) {
  run->sent = false;
  if (random_.OneIn(20)) return;  // the response is lost, so the request is repeated
  const Command request = *std::exchange(run->request, std::nullopt);
  if (!reply.status.ok()) {
    if (!absl::IsAborted(reply.status)) log_.Fail(run->id.ToString() + ": " + reply.status.ToString());
    End(run, OutcomeKind::kReleased);
  } else if (std::holds_alternative<GetStepsCommand>(request)) {
    const auto response = log_.Parse<v1::ReadStepsResponse>(reply);
    run->steps.emplace();
    for (const v1::Step& step : response.steps()) {
      (*run->steps)[step.name()] = step;
      if (step.error().type() == "interrupted") log_.covered.insert("step interrupted");
      if (step.required() == (step.state() == v1::STEP_STATE_PENDING)) {
        log_.Fail(run->id.ToString() + ": exactly the started steps are required, unlike " + step.name());
      }
    }
  } else if (std::holds_alternative<ApplyStepCommand>(request)) {
    const auto response = log_.Parse<v1::ApplyStepResponse>(reply);
    (*run->steps)[response.step().name()] = response.step();
    if (response.step().next_offset() < run->page_end) log_.covered.insert("page waits for room");
  } else {
    run->read_offset = log_.Parse<v1::ReadStepResultsResponse>(reply).next_offset();
    if (run->read_offset == 0) NextStep(run);
  }
}

void StepWorker::Receive(const SessionMessage& message) {
  if (message.end) return Crash();
  if (message.welcome) {
    welcomed_ = true;
    session_ = message.welcome->session_id;
    for (const TaskId id : message.welcome->lost_tasks) runs_.erase(id);
  }
  for (const Refusal& refusal : message.refusals) {
    if (refusal.reason == RefusalReason::kInvalid) log_.Fail(refusal.task.ToString() + ": " + refusal.message);
  }
  std::erase_if(runs_, [&](const auto& entry) {
    return entry.second.outcome && entry.second.sent && entry.second.frame <= message.acknowledged_frame;
  });
  for (const Delivery& delivery : message.deliveries) {
    --credit_;
    runs_.erase(delivery.task);
    Run& run = runs_[delivery.task];
    run.id = delivery.task;
    run.token = delivery.token;
    if (!run.spec.ParseFromString(std::string(delivery.spec))) log_.Fail("a delivery is malformed");
    if (run.spec.type() == "handler") run.program = ProgramOf(run.spec);
  }
  for (const TaskId id : message.cancelled_tasks) {
    if (const auto run = runs_.find(id); run != runs_.end()) run->second.cancelled = true;
  }
}

void StepWorker::Receive(const Effects& effects) {
  for (auto& [id, run] : runs_) {
    for (size_t i = 0; run.request && i < effects.replies.size(); ++i) {
      if (effects.replies[i].ticket == run.ticket) Receive(&run, effects.replies[i]);
    }
  }
  for (const SessionMessage& message : effects.session_messages) {
    if (message.stream == stream_) Receive(message);
  }
}

}  // namespace penstock::broker::flowsim
