#include "worker/steps/status.h"

#include "absl/strings/cord.h"
#include "fmt/format.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock {
namespace {

constexpr char kSuspendedPayload[] = "penstock.dev/Suspended";
constexpr char kInterruptedPayload[] = "penstock.dev/StepInterrupted";
constexpr char kStopPayload[] = "penstock.dev/Stop";
constexpr char kFailedStepPayload[] = "type.googleapis.com/penstock.v1.Step";

}  // namespace

bool IsSuspended(const absl::Status& status) { return status.GetPayload(kSuspendedPayload).has_value(); }

bool IsStepInterrupted(const absl::Status& status) { return status.GetPayload(kInterruptedPayload).has_value(); }

std::optional<ChildFailure> ChildFailureOf(const absl::Status& status) {
  const auto payload = status.GetPayload(kFailedStepPayload);
  v1::Step step;
  if (!payload || !step.ParseFromString(std::string(*payload))) return std::nullopt;
  return ChildFailure{step.name(), TaskId::Parse(step.task_id()).value_or(TaskId()), step.error().type(),
                      step.error().message()};
}

absl::Status steps::StoppedStatus(Stop::Reason reason, const std::string& step, const absl::Status& problem) {
  absl::Status status(problem.code(), "step " + step + ": " + std::string(problem.message()));
  status.SetPayload(kStopPayload, absl::Cord(static_cast<char>(reason) + step));
  return status;
}

steps::Stop steps::StopOf(const absl::Status& status) {
  const auto payload = status.GetPayload(kStopPayload);
  if (!payload || payload->empty()) return {};
  const std::string bytes(*payload);
  return {bytes.front() == Stop::kMismatch ? Stop::kMismatch : Stop::kInvalidStep, bytes.substr(1)};
}

absl::Status steps::InterruptedStatus(const std::string& step) {
  absl::Status status = absl::AbortedError("step " + step + " was interrupted, and may or may not have had its effect");
  status.SetPayload(kInterruptedPayload, absl::Cord());
  return status;
}

absl::Status steps::SuspendedStatus() {
  absl::Status status = absl::CancelledError("the task is suspended; return this status from the handler");
  status.SetPayload(kSuspendedPayload, absl::Cord());
  return status;
}

absl::Status steps::ChildFailedStatus(const ChildFailure& failure) {
  v1::Step step;
  step.set_name(failure.step);
  if (!failure.task.empty()) step.set_task_id(failure.task.ToString());
  step.mutable_error()->set_type(failure.error_type);
  step.mutable_error()->set_message(failure.error_message);
  const std::string child = failure.task.empty() ? "" : fmt::format(" (task {})", step.task_id());
  absl::Status status = absl::AbortedError(
      fmt::format("step {}{} failed: {}: {}", failure.step, child, failure.error_type, failure.error_message));
  status.SetPayload(kFailedStepPayload, absl::Cord(step.SerializeAsString()));
  return status;
}

}  // namespace penstock
