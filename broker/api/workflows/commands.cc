#include "broker/api/workflows/commands.h"

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "broker/api/costs/convert.h"
#include "broker/api/lookup/task_key.h"
#include "broker/api/tasks/convert.h"
#include "broker/api/workers/follow_ups.h"
#include "broker/api/workflows/validate.h"
#include "common/coding.h"
#include "common/random.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::workflows {
namespace {

absl::Status CheckValue(const FieldPath& at, const v1::StepValue& value, size_t max_bytes, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "data"), value.data(), 0, max_bytes));
  return CheckSize(FieldPath(at, "content_type"), value.content_type(), 0, limits.content_type);
}

absl::Status CheckPage(const v1::ApplyStepRequest::Map& page, const ApiLimits& limits, Time now) {
  const FieldPath at("map");
  RETURN_IF_ERROR(CheckCount(FieldPath(at, "tasks"), page.tasks_size(), flows::kPageChildren));
  if (int64_t{page.offset()} + page.tasks_size() > flows::kMaxChildren) {
    return BadField(FieldPath(at, "offset"),
                    "a fan-out can have at most 1,000,000 tasks; put several items into each task, or use more steps");
  }
  if (page.fingerprints_size() != page.tasks_size()) {
    return BadField(FieldPath(at, "fingerprints"), fmt::format("must have one entry per task: expected {}, got {}",
                                                               page.tasks_size(), page.fingerprints_size()));
  }
  for (int i = 0; i < page.tasks_size(); ++i) {
    RETURN_IF_ERROR(CheckChild(FieldPath(at, "tasks", i), page.tasks(i), limits, now));
  }
  return CheckNumber(FieldPath(at, "max_failures"), page.max_failures(), 0, flows::kMaxChildren);
}

absl::Status CheckRun(const v1::ApplyStepRequest::Run& run, const ApiLimits& limits, Time now) {
  constexpr uint32_t kAttemptsMax = 1'000;
  const FieldPath at("run");
  // The state of an error is not the application's result, and must fit even if that limit is low.
  const size_t result_bytes = std::max<size_t>(limits.result, run.has_error() ? ApiLimits().result : 0);
  if (const size_t size = run.result().data().size(); size > result_bytes) {
    return BadField(FieldPath(at, "result.data"),
                    fmt::format("must be at most {} bytes, got {}; attach large data as a file", result_bytes, size));
  }
  RETURN_IF_ERROR(CheckValue(FieldPath(at, "result"), run.result(), result_bytes, limits));
  RETURN_IF_ERROR(ToRetryPolicyChange(FieldPath(at, "retry_policy"), run.retry_policy(), limits).status());
  RETURN_IF_ERROR(CheckNumber(FieldPath(at, "attempt"), run.attempt(), 0, kAttemptsMax));
  RETURN_IF_ERROR(CheckSpan(FieldPath(at, "retry_after"), run.retry_after(), 0, limits.postpone_max).status());
  RETURN_IF_ERROR(CheckEnum(FieldPath(at, "cool"), v1::CoolScope_IsValid, run.cool(),
                            "not a valid cooldown scope; expected queue, type, group or key"));
  RETURN_IF_ERROR(CheckStoredFollowUps(FieldPath(at, "follow_ups"), run.follow_ups(), limits, now,
                                       "enqueue them outside the step"));
  return CheckSpan(FieldPath(at, "duration"), run.duration(), 0, limits.postpone_max).status();
}

absl::Status CheckCase(const FieldPath& at, const v1::ApplyStepRequest::Select::Case& each, const ApiLimits& limits,
                       Time now) {
  if (each.has_call()) return CheckChild(FieldPath(at, "call"), each.call(), limits, now);
  if (each.has_sleep()) return CheckSpan(FieldPath(at, "sleep"), each.sleep(), 0, limits.start_max).status();
  if (each.has_signal()) return CheckSignalName(FieldPath(at, "signal"), each.signal());
  return BadField(at, "needs one of sleep, signal and call");
}

absl::Status CheckSelect(const v1::ApplyStepRequest& request, const ApiLimits& limits, Time now) {
  constexpr int kCasesMax = 100;
  const FieldPath select("select");
  const auto& cases = request.select().cases();
  if (cases.empty()) return BadField(FieldPath(select, "cases"), "must not be empty");
  RETURN_IF_ERROR(CheckCount(FieldPath(select, "cases"), cases.size(), kCasesMax));
  std::set<std::string_view> names;
  for (int i = 0; i < cases.size(); ++i) {
    const FieldPath at(select, "cases", i);
    const std::string& name = cases[i].name();
    if (name.empty() || !names.insert(name).second) return BadField(FieldPath(at, "name"), "must be set and unique");
    RETURN_IF_ERROR(CheckStepName(FieldPath(at, "name"), request.name() + "/" + name));
    RETURN_IF_ERROR(CheckCase(at, cases[i], limits, now));
  }
  return absl::OkStatus();
}

absl::Status CheckOrigin(const v1::ApplyStepRequest& request, const ApiLimits& limits) {
  const FieldPath at("origin");
  if (!request.has_origin() &&
      (request.has_start() || request.has_select() || request.has_deferred() || request.run().has_retry_policy())) {
    return BadField(at, "is required with start, select, deferred and run.retry_policy");
  }
  return CheckSpan(FieldPath(at, "delay"), request.origin().delay(), 0, limits.postpone_max).status();
}

absl::Status CheckAction(const v1::ApplyStepRequest& request, const ApiLimits& limits, Time now) {
  switch (request.action_case()) {
    case v1::ApplyStepRequest::kRun:
      return CheckRun(request.run(), limits, now);
    case v1::ApplyStepRequest::kStart:
      return costs::CheckAmounts(FieldPath("start.named_costs"), request.start().named_costs());
    case v1::ApplyStepRequest::kSelect:
      return CheckSelect(request, limits, now);
    case v1::ApplyStepRequest::kDeferred:
      return CheckChild(FieldPath("deferred"), request.deferred(), limits, now);
    case v1::ApplyStepRequest::kPoll:
      return CheckCount(FieldPath("poll.waits"), request.poll().waits_size(), flows::kMaxSteps);
    case v1::ApplyStepRequest::kSleep:
      return CheckSpan(FieldPath("sleep"), request.sleep(), 0, limits.start_max).status();
    case v1::ApplyStepRequest::kSignal: {
      const FieldPath at("signal");
      RETURN_IF_ERROR(CheckSignalName(FieldPath(at, "name"), request.signal().name()));
      if (!request.signal().replaces().empty()) {
        RETURN_IF_ERROR(CheckStepName(FieldPath(at, "replaces"), request.signal().replaces()));
      }
      return CheckSpan(FieldPath(at, "timeout"), request.signal().timeout(), 0, limits.start_max).status();
    }
    case v1::ApplyStepRequest::kCall:
      return CheckChild(FieldPath("call"), request.call(), limits, now);
    case v1::ApplyStepRequest::kMap:
      return CheckPage(request.map(), limits, now);
    case v1::ApplyStepRequest::ACTION_NOT_SET:
      break;
  }
  return BadField(FieldPath("action"),
                  "is required; set one of run, sleep, signal, call, map, start, select, deferred and poll");
}

template <class Request>
absl::StatusOr<ListChildrenCommand> ToChildrenPage(const Request& request) {
  ASSIGN_OR_RETURN(ListChildrenCommand command, ToTaskCommand<ListChildrenCommand>(request));
  RETURN_IF_ERROR(CheckStepName(FieldPath("step"), request.step()));
  RETURN_IF_ERROR(CheckNumber(FieldPath("offset"), request.offset(), 0, flows::kMaxChildren));
  command.step = request.step();
  command.offset = request.offset();
  return command;
}

absl::StatusOr<SignalCommand> ToSignalTarget(const v1::SignalTaskRequest& request, const ApiLimits& limits) {
  if (request.queue().empty() && request.unique_key().empty()) return ToTaskCommand<SignalCommand>(request);
  if (!request.task_id().empty()) {
    return BadField(FieldPath("task_id"), "cannot be combined with queue or unique_key; select the task in one way");
  }
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  RETURN_IF_ERROR(CheckSize(FieldPath("unique_key"), request.unique_key(), 1, limits.key));
  SignalCommand command;
  command.queue = request.queue();
  command.unique_key = request.unique_key();
  ASSIGN_OR_RETURN(command.scope, lookup::ToScopeFilter(request, limits));
  return command;
}

}  // namespace

absl::StatusOr<GetStepsCommand> ToCommand(const v1::GetWorkflowRequest& request, const ApiLimits& limits) {
  ASSIGN_OR_RETURN(GetStepsCommand command, ToTaskCommand<GetStepsCommand>(request));
  RETURN_IF_ERROR(CheckSize(FieldPath("step"), request.step(), 0, limits.label));
  command.step = request.step();
  command.include_values = request.include_values();
  return command;
}

absl::StatusOr<GetStepsCommand> ToCommand(const v1::ReadStepsRequest& request, const ApiLimits&) {
  ASSIGN_OR_RETURN(GetStepsCommand command, ToTaskCommand<GetStepsCommand>(request));
  if (!request.results_from().empty())
    RETURN_IF_ERROR(CheckStepName(FieldPath("results_from"), request.results_from()));
  command.ordered = request.ordered();
  command.results_from = request.results_from();
  command.token = FencingToken(request.fencing_token());
  return command;
}

absl::StatusOr<ListChildrenCommand> ToCommand(const v1::ListStepChildrenRequest& request, const ApiLimits& limits) {
  ASSIGN_OR_RETURN(ListChildrenCommand command, ToChildrenPage(request));
  ASSIGN_OR_RETURN(command.limit, ToPageSize(request.page_size(), limits));
  const v1::StepState state = request.state();
  if (state != v1::STEP_STATE_UNSPECIFIED && state != v1::STEP_STATE_RUNNING && state != v1::STEP_STATE_COMPLETED &&
      state != v1::STEP_STATE_FAILED) {
    return BadField(FieldPath("state"), "must be running, completed or failed");
  }
  command.state = state;
  command.include_values = request.include_values();
  return command;
}

absl::StatusOr<ListChildrenCommand> ToCommand(const v1::ReadStepResultsRequest& request, const ApiLimits&) {
  ASSIGN_OR_RETURN(ListChildrenCommand command, ToChildrenPage(request));
  command.token = FencingToken(request.fencing_token());
  return command;
}

absl::StatusOr<RetryWorkflowCommand> ToCommand(const v1::RetryWorkflowRequest& request, const ApiLimits&) {
  ASSIGN_OR_RETURN(RetryWorkflowCommand command, ToTaskCommand<RetryWorkflowCommand>(request));
  if (!request.from_step().empty()) RETURN_IF_ERROR(CheckStepName(FieldPath("from_step"), request.from_step()));
  command.from_step = request.from_step();
  if (request.has_failure_time()) {
    ASSIGN_OR_RETURN(command.failure_time, CheckTime(FieldPath("failure_time"), request.failure_time()));
  }
  return command;
}

absl::StatusOr<SignalCommand> ToCommand(const v1::SignalTaskRequest& request, const ApiLimits& limits,
                                        const std::string& sender) {
  ASSIGN_OR_RETURN(SignalCommand command, ToSignalTarget(request, limits));
  RETURN_IF_ERROR(CheckSignalName(FieldPath("name"), request.name()));
  RETURN_IF_ERROR(CheckValue(FieldPath("value"), request.value(), flows::kMaxSignalBytes, limits));
  RETURN_IF_ERROR(CheckSize(FieldPath("request_id"), request.request_id(), 0, limits.request_id));
  RETURN_IF_ERROR(CheckSize(FieldPath("step"), request.step(), 0, limits.label));
  command.step = request.step();
  command.name = request.name();
  command.data = request.value().data();
  command.content_type = request.value().content_type();
  command.sender = sender;
  if (!request.request_id().empty()) {
    command.request_id = HashId(fmt::format("g{}:{}{}", sender.size(), sender, request.request_id()));
    // The request has no map, so equal requests have equal bytes.
    command.content_hash = HashId(request.SerializeAsString()).low;
  }
  return command;
}

absl::StatusOr<OpenCallbackCommand> ToCommand(const v1::OpenCallbackRequest& request, const ApiLimits& limits) {
  ASSIGN_OR_RETURN(OpenCallbackCommand command, ToTaskCommand<OpenCallbackCommand>(request));
  ASSIGN_OR_RETURN(command.timeout, CheckSpan(FieldPath("timeout"), request.timeout(), kSecond, limits.postpone_max));
  command.token = FencingToken(request.fencing_token());
  command.new_id = Decoder(RandomBytes(sizeof(uint64_t))).Big64();
  return command;
}

absl::StatusOr<FinishCallbackCommand> ToCommand(const v1::FinishCallbackRequest& request, const ApiLimits& limits) {
  using Kind = FinishCallbackCommand::Kind;
  ASSIGN_OR_RETURN(FinishCallbackCommand command, ToTaskCommand<FinishCallbackCommand>(request));
  const FieldPath at("outcome");
  const v1::CallbackOutcome& outcome = request.outcome();
  if (outcome.has_complete()) {
    const size_t max_bytes = std::min<size_t>(flows::kMaxSignalBytes, limits.result);
    RETURN_IF_ERROR(CheckValue(FieldPath(at, "complete"), outcome.complete(), max_bytes, limits));
    command.data = outcome.complete().data();
    command.content_type = outcome.complete().content_type();
  } else if (outcome.has_retry() || outcome.has_reject()) {
    const bool retry = outcome.has_retry();
    command.kind = retry ? Kind::kRetry : Kind::kReject;
    command.data = retry ? outcome.retry() : outcome.reject();
    RETURN_IF_ERROR(CheckSize(FieldPath(at, retry ? "retry" : "reject"), command.data, 0, flows::kMaxSignalBytes));
  } else {
    return BadField(at, "is required; set one of complete, retry and reject");
  }
  command.callback_id = request.callback_id();
  command.request_id = HashId(
      fmt::format("callback {} {} {}", command.task.value(), command.callback_id, static_cast<int>(command.kind)));
  return command;
}

absl::StatusOr<ApplyStepCommand> ToCommand(const v1::ApplyStepRequest& request, const ApiLimits& limits, Time now) {
  ASSIGN_OR_RETURN(ApplyStepCommand command, ToTaskCommand<ApplyStepCommand>(request));
  if (!request.has_poll()) RETURN_IF_ERROR(CheckStepName(FieldPath("name"), request.name()));
  RETURN_IF_ERROR(CheckCount(FieldPath("handled"), request.handled_size(), flows::kMaxSteps));
  const FieldPath patches("patches");
  RETURN_IF_ERROR(CheckCount(patches, request.patches_size(), flows::kMaxSteps));
  for (int i = 0; i < request.patches_size(); ++i) RETURN_IF_ERROR(CheckStepName(patches.At(i), request.patches(i)));
  RETURN_IF_ERROR(CheckOrigin(request, limits));
  RETURN_IF_ERROR(CheckAction(request, limits, now));
  command.token = FencingToken(request.fencing_token());
  command.request = std::make_shared<const v1::ApplyStepRequest>(request);
  return command;
}

}  // namespace penstock::broker::workflows
