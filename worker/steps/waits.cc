// The steps of TaskContext that one request creates, and that end at the broker.

#include <algorithm>
#include <utility>
#include <variant>

#include "client/proto_time.h"
#include "client/workflow_spec.h"
#include "common/status.h"
#include "worker/steps/step_call.h"
#include "worker/task_context.h"

namespace penstock {
namespace steps {
namespace {

// Creates the step with the request that `fill` provides, unless it is stored, and waits for its end.
absl::Status CreateAndAwait(StepCall& call, const std::function<absl::Status(v1::ApplyStepRequest*)>& fill) {
  RETURN_IF_ERROR(call.Begin());
  if (IsPending(call.step())) {
    v1::ApplyStepRequest request;
    RETURN_IF_ERROR(call.StopIfInvalid(fill(&request)));
    RETURN_IF_ERROR(call.Apply(request));
  }
  return call.AwaitSuccess();
}

absl::StatusOr<StepValue> TakeValueOrStop(StepCall& call) {
  absl::StatusOr<StepValue> value = TakeChildValue(call.name(), call.step().mutable_result());
  if (!value.ok()) return call.journal().connection.Halt(value.status());
  return value;
}

void SetWaitTime(absl::Duration time, google::protobuf::Duration* out) {
  SetProto(std::max(time, absl::ZeroDuration()), out);
}

StepShape ShapeOfSelect(const std::vector<SelectCase>& cases) {
  StepShape shape{v1::STEP_KIND_SELECT};
  for (const SelectCase& each : cases) {
    v1::Step::Case& out = shape.cases.emplace_back();
    out.set_name(each.name);
    out.set_kind(std::holds_alternative<NewTask>(each.event) ? v1::STEP_KIND_CALL : v1::STEP_KIND_SLEEP);
    if (const auto* wait = std::get_if<SelectCase::OnSignal>(&each.event)) {
      out.set_kind(v1::STEP_KIND_SIGNAL);
      out.set_type(wait->signal);
    }
  }
  return shape;
}

// As for a signal, the handler can catch its errors.
DecodeErrorHandler TimerDecodeErrorHandler(const std::string& step, const std::string& timer) {
  return [step, timer](const absl::Status& error) {
    const std::string message = "case " + timer + " is a timer and has no value; check case_name before As";
    return StoppedStatus(Stop::kMismatch, step, absl::Status(error.code(), message));
  };
}

// Takes the child out of `source`.
absl::Status FillCase(SelectCase& source, Connection& connection, v1::ApplyStepRequest::Select::Case* out) {
  RETURN_IF_ERROR(RequireUtf8("case", source.name));
  out->set_name(source.name);
  if (auto* child = std::get_if<NewTask>(&source.event)) {
    return Annotate(FillChild(std::move(*child), connection, out->mutable_call()), "case " + source.name);
  }
  if (const auto* wait = std::get_if<SelectCase::OnSignal>(&source.event)) {
    out->set_signal(wait->signal);
    return RequireUtf8("signal", wait->signal);
  }
  SetWaitTime(std::get<SelectCase::After>(source.event).duration, out->mutable_sleep());
  return absl::OkStatus();
}

}  // namespace
}  // namespace steps

absl::Status TaskContext::Sleep(const std::string& name, absl::Duration duration) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  steps::StepCall call(*journal, name, {v1::STEP_KIND_SLEEP}, step_stop_.token);
  return steps::CreateAndAwait(call, [&](v1::ApplyStepRequest* request) {
    steps::SetWaitTime(duration, request->mutable_sleep());
    return absl::OkStatus();
  });
}

absl::StatusOr<std::optional<StepValue>> TaskContext::ReceiveSignal(const std::string& name,
                                                                    const SignalOptions& options) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  const std::string& signal = options.signal.empty() ? name : options.signal;
  steps::StepCall call(*journal, name, {v1::STEP_KIND_SIGNAL, signal}, step_stop_.token);
  RETURN_IF_ERROR(steps::CreateAndAwait(call, [&](v1::ApplyStepRequest* request) {
    request->mutable_signal()->set_name(signal);
    if (options.timeout != absl::InfiniteDuration()) {
      steps::SetWaitTime(options.timeout, request->mutable_signal()->mutable_timeout());
    }
    return RequireUtf8("signal", options.signal);
  }));
  if (call.step().timed_out()) return std::optional<StepValue>();
  return std::optional(steps::TakeValue(call.step().mutable_result()));
}

absl::StatusOr<StepValue> TaskContext::CallChild(const std::string& name, NewTask child) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  steps::StepCall call(*journal, name, {v1::STEP_KIND_CALL}, step_stop_.token);
  RETURN_IF_ERROR(steps::CreateAndAwait(call, [&](v1::ApplyStepRequest* request) {
    return steps::FillChild(std::move(child), journal->connection, request->mutable_call());
  }));
  return steps::TakeValueOrStop(call);
}

absl::StatusOr<SelectResult> TaskContext::Select(const std::string& name, std::vector<SelectCase> cases) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  steps::StepCall call(*journal, name, steps::ShapeOfSelect(cases), step_stop_.token);
  const auto fill = [&](v1::ApplyStepRequest* request) {
    v1::ApplyStepRequest::Select* const select = request->mutable_select();
    for (SelectCase& each : cases) RETURN_IF_ERROR(steps::FillCase(each, journal->connection, select->add_cases()));
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(steps::CreateAndAwait(call, fill));
  ASSIGN_OR_RETURN(StepValue value, steps::TakeValueOrStop(call));
  SelectResult result{call.step().winner(), std::move(value), call.step().sender(), StopOnDecodeError(name)};
  for (const SelectCase& each : cases) {
    if (each.name != result.case_name) continue;
    if (std::holds_alternative<SelectCase::OnSignal>(each.event)) {
      result.on_decode_error = steps::SignalDecodeErrorHandler(name);
    } else if (std::holds_alternative<SelectCase::After>(each.event)) {
      result.on_decode_error = steps::TimerDecodeErrorHandler(name, each.name);
    }
  }
  return result;
}

absl::Status TaskContext::Defer(const std::string& name, NewTask task) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  steps::StepCall call(*journal, name, {v1::STEP_KIND_DEFER}, std::stop_token());
  return steps::CreateAndAwait(call, [&](v1::ApplyStepRequest* request) {
    return steps::FillChild(std::move(task), journal->connection, request->mutable_deferred());
  });
}

}  // namespace penstock
