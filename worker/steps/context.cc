// The durable steps of TaskContext.

#include <zlib.h>

#include <algorithm>
#include <exception>
#include <future>
#include <stdexcept>
#include <utility>
#include <variant>

#include "client/proto_time.h"
#include "client/task_spec.h"
#include "client/trace_context.h"
#include "client/workflow_spec.h"
#include "common/clock.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/exception_message.h"
#include "worker/report_text.h"
#include "worker/steps/journal.h"
#include "worker/task_context.h"

namespace penstock {
namespace steps {
namespace {

constexpr int kPageTasksMax = 1'000;
constexpr size_t kPageBytesMax = 2 << 20;
constexpr size_t kTaskOverheadBytes = 16;  // its tag, length and fingerprint
constexpr size_t kErrorBytesMax = 4 << 10;
constexpr char kExceptionType[] = "exception";

bool IsPending(const v1::Step& step) { return step.state() == v1::STEP_STATE_PENDING; }

StepValue TakeValue(v1::StepValue* value) { return {std::move(*value->mutable_data()), value->content_type()}; }

absl::StatusOr<StepValue> AwaitValue(Journal& journal, v1::Step step) {
  RETURN_IF_ERROR(journal.Await(step));
  if (!step.result_omitted()) return TakeValue(step.mutable_result());
  ASSIGN_OR_RETURN(v1::ReadStepResultsResponse page, journal.ReadResults(step.name(), 0));
  if (page.children().empty()) return absl::InternalError("the broker returned no result for step " + step.name());
  return TakeValue(page.mutable_children(0)->mutable_result());
}

// Calls the user's code, and tells the journal if it fails.
template <class Body>
auto RunBody(Journal& journal, const Body& body) -> decltype(body()) {
  try {
    auto result = body();
    if (!result.ok() && !IsSuspended(result.status())) journal.OnBodyFailed();
    return result;
  } catch (const absl::BadStatusOrAccess& access) {
    if (IsSuspended(access.status())) return access.status();
    journal.OnBodyFailed();
    throw;
  } catch (...) {
    journal.OnBodyFailed();
    throw;
  }
}

// Calls the body of a run step, and passes its error to the journal.
absl::StatusOr<StepValue> RunStepBody(Journal& journal, const TaskContext& context, const std::string& name,
                                      const std::function<absl::StatusOr<StepValue>()>& body) {
  const absl::Duration start = ElapsedNow();
  const auto defer_failure = [&](const std::string& type, std::string message) {
    if (context.cancelled() || !journal.CheckMayContinue().ok()) return;
    CleanErrorText(kErrorBytesMax, &message);
    v1::ApplyStepRequest request;
    request.set_name(name);
    SetProto(ElapsedNow() - start, request.mutable_run()->mutable_duration());
    request.mutable_run()->mutable_error()->set_type(type);
    request.mutable_run()->mutable_error()->set_message(std::move(message));
    journal.DeferFailure(std::move(request));
  };
  try {
    absl::StatusOr<StepValue> value = RunBody(journal, body);
    if (!value.ok() && !absl::IsCancelled(value.status())) {
      defer_failure(absl::StatusCodeToString(value.status().code()), std::string(value.status().message()));
    }
    return value;
  } catch (...) {
    defer_failure(kExceptionType, internal::ExceptionMessage(std::current_exception()));
    throw;
  }
}

// Returns or throws the stored error of a run step.
absl::Status ReplayFailure(Journal& journal, const v1::TaskError& error) {
  journal.OnBodyFailed();
  if (error.type() == kExceptionType) throw std::runtime_error(error.message());
  for (int number = 1; number <= static_cast<int>(absl::StatusCode::kUnauthenticated); ++number) {
    const auto code = static_cast<absl::StatusCode>(number);
    if (absl::StatusCodeToString(code) == error.type()) return {code, error.message()};
  }
  return absl::UnknownError(error.message());
}

absl::Status RunBranch(Journal& journal, const std::function<absl::Status()>& branch, const TraceContext& trace) {
  const TraceScope scope(trace);
  const auto body = [&]() -> absl::StatusOr<std::monostate> {
    const absl::Status status = branch();
    // In case the branch has ignored a suspension, or wrapped it in another error.
    RETURN_IF_ERROR(journal.CheckMayContinue());
    RETURN_IF_ERROR(status);
    return std::monostate();
  };
  return RunBody(journal, body).status();
}

absl::Status FillChild(NewTask task, const std::string& parent_queue, v1::TaskSpec* spec) {
  if (task.queue.empty()) task.queue = parent_queue;
  RETURN_IF_ERROR(FillTaskSpec(std::move(task), spec));
  AddTrace(CurrentTrace(), spec->mutable_headers());
  return absl::OkStatus();
}

// Sends the children that `stored` lacks, and returns the updated step. Stops early if a queue is full.
absl::StatusOr<v1::Step> SendChildren(Journal& journal, const std::string& name, const v1::Step& stored,
                                      const std::string& parent_queue, const TaskSource& next, MapOptions options) {
  const auto reject_changed_items = [&] {
    return journal.RejectIf(
        name, absl::FailedPreconditionError(
                  "the items have changed since an earlier run; produce them in a step, or in a fixed order"));
  };
  const size_t page_bytes_max = std::min(kPageBytesMax, journal.message_bytes_max() / 2);
  v1::ApplyStepRequest::Map page;
  size_t page_bytes = 0;
  uint32_t count = 0;
  uint32_t fingerprint = 0;
  const auto send_page = [&] {
    page.set_offset(count - static_cast<uint32_t>(page.tasks_size()));
    page.set_max_failures(options.max_failures);
    page_bytes = 0;
    v1::ApplyStepRequest request;
    request.mutable_map()->Swap(&page);
    return journal.Apply(name, std::move(request));
  };
  for (;; ++count) {
    RETURN_IF_ERROR(journal.CheckCancelled());
    ASSIGN_OR_RETURN(std::optional<NewTask> task, RunBody(journal, next));
    if (!task) break;
    fingerprint = static_cast<uint32_t>(
        crc32_z(fingerprint, reinterpret_cast<const Bytef*>(task->payload.data()), task->payload.size()));
    if (count + 1 == stored.children() && fingerprint != stored.fingerprint()) return reject_changed_items();
    if (count < stored.next_offset()) continue;
    v1::TaskSpec spec;
    if (const absl::Status status = FillChild(*std::move(task), parent_queue, &spec); !status.ok()) {
      return journal.RejectIf(name, Annotate(status, fmt::format("item {}", count)));
    }
    const size_t bytes = spec.ByteSizeLong() + kTaskOverheadBytes;
    if (page.tasks_size() == kPageTasksMax || (page_bytes > 0 && page_bytes + bytes > page_bytes_max)) {
      ASSIGN_OR_RETURN(v1::Step step, send_page());
      if (step.state() != v1::STEP_STATE_RUNNING || step.next_offset() < count) return step;
    }
    page_bytes += bytes;
    *page.add_tasks() = std::move(spec);
    page.add_fingerprints(fingerprint);
  }
  if (count < stored.children()) return reject_changed_items();
  page.set_last(true);
  return send_page();
}

}  // namespace
}  // namespace steps

absl::StatusOr<StepValue> TaskContext::RunStep(const std::string& name,
                                               const std::function<absl::StatusOr<StepValue>()>& body) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  ASSIGN_OR_RETURN(v1::Step step, journal->Begin(name, v1::STEP_KIND_RUN));
  if (step.state() == v1::STEP_STATE_FAILED) return steps::ReplayFailure(*journal, step.error());
  if (!steps::IsPending(step)) return steps::AwaitValue(*journal, std::move(step));
  const absl::Duration start = ElapsedNow();
  ASSIGN_OR_RETURN(StepValue value, steps::RunStepBody(*journal, *this, name, body));
  RETURN_IF_ERROR(journal->RejectIf(name, RequireUtf8("content_type", value.content_type)));
  v1::ApplyStepRequest request;
  SetProto(ElapsedNow() - start, request.mutable_run()->mutable_duration());
  request.mutable_run()->mutable_result()->set_data(value.data);
  request.mutable_run()->mutable_result()->set_content_type(value.content_type);
  // Only the holder of the lease can store the step, so the stored value is this one.
  RETURN_IF_ERROR(journal->Apply(name, std::move(request)).status());
  return value;
}

absl::Status TaskContext::Sleep(const std::string& name, absl::Duration duration) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  ASSIGN_OR_RETURN(v1::Step step, journal->Begin(name, v1::STEP_KIND_SLEEP));
  if (steps::IsPending(step)) {
    v1::ApplyStepRequest request;
    SetProto(std::max(duration, absl::ZeroDuration()), request.mutable_sleep());
    ASSIGN_OR_RETURN(step, journal->Apply(name, std::move(request)));
  }
  return journal->Await(step);
}

absl::StatusOr<std::optional<StepValue>> TaskContext::ReceiveSignal(const std::string& name,
                                                                    const SignalOptions& options) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  ASSIGN_OR_RETURN(v1::Step step, journal->Begin(name, v1::STEP_KIND_SIGNAL));
  if (steps::IsPending(step)) {
    RETURN_IF_ERROR(journal->RejectIf(name, RequireUtf8("signal", options.signal)));
    v1::ApplyStepRequest request;
    request.mutable_signal()->set_name(options.signal.empty() ? name : options.signal);
    if (options.timeout != absl::InfiniteDuration()) {
      SetProto(std::max(options.timeout, absl::ZeroDuration()), request.mutable_signal()->mutable_timeout());
    }
    ASSIGN_OR_RETURN(step, journal->Apply(name, std::move(request)));
  }
  if (step.timed_out()) return std::optional<StepValue>();
  ASSIGN_OR_RETURN(std::optional<StepValue> value, steps::AwaitValue(*journal, std::move(step)));
  return value;
}

absl::StatusOr<StepValue> TaskContext::CallChild(const std::string& name, NewTask child) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  ASSIGN_OR_RETURN(v1::Step step, journal->Begin(name, v1::STEP_KIND_CALL));
  if (steps::IsPending(step)) {
    v1::ApplyStepRequest request;
    RETURN_IF_ERROR(journal->RejectIf(name, steps::FillChild(std::move(child), queue(), request.mutable_call())));
    ASSIGN_OR_RETURN(step, journal->Apply(name, std::move(request)));
  }
  return steps::AwaitValue(*journal, std::move(step));
}

absl::StatusOr<MapResults> TaskContext::Map(const std::string& name, const TaskSource& next, MapOptions options) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  ASSIGN_OR_RETURN(v1::Step step, journal->Begin(name, v1::STEP_KIND_MAP));
  if (steps::IsPending(step) || (step.state() == v1::STEP_STATE_RUNNING && !step.sealed())) {
    ASSIGN_OR_RETURN(step, steps::SendChildren(*journal, name, step, queue(), next, options));
  }
  RETURN_IF_ERROR(journal->Await(step));
  return MapResults(*journal, name, step.children(), step.failed());
}

absl::Status TaskContext::Parallel(const std::vector<std::function<absl::Status()>>& branches) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  RETURN_IF_ERROR(journal->CheckMayContinue());
  std::vector<std::future<absl::Status>> running;  // their destructors join the threads if a branch throws
  for (const auto& branch : branches) {
    running.push_back(
        std::async(std::launch::async, steps::RunBranch, std::ref(*journal), std::cref(branch), CurrentTrace()));
  }
  absl::Status error;
  bool suspended = false;
  for (std::future<absl::Status>& branch : running) {
    const absl::Status status = branch.get();
    if (IsSuspended(status)) {
      suspended = true;
    } else {
      error.Update(status);
    }
  }
  return error.ok() && suspended ? journal->SuspendThread() : error;
}

absl::Status MapResults::ForEachValue(const std::function<absl::Status(absl::StatusOr<StepValue>)>& visit) const {
  if (size_ == 0) return absl::OkStatus();
  uint32_t offset = 0;
  do {
    ASSIGN_OR_RETURN(v1::ReadStepResultsResponse page, journal_->ReadResults(step_, offset));
    for (v1::StepChild& child : *page.mutable_children()) {
      RETURN_IF_ERROR(child.state() == v1::STEP_STATE_COMPLETED
                          ? visit(steps::TakeValue(child.mutable_result()))
                          : visit(steps::ChildFailedStatus(step_, child.task_id(), child.error())));
    }
    offset = page.next_offset();
  } while (offset != 0);
  return absl::OkStatus();
}

}  // namespace penstock
