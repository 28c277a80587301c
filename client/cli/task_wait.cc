#include "client/cli/task_wait.h"

#include <algorithm>

#include "absl/time/clock.h"
#include "client/cli/calls.h"
#include "client/cli/connection.h"
#include "client/cli/exit_code.h"
#include "client/cli/output.h"
#include "client/cli/permissions.h"
#include "client/cli/task_view.h"
#include "client/proto_time.h"
#include "common/clock.h"
#include "common/status.h"
#include "common/unavailable_result.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

constexpr absl::Duration kRetryDelay = absl::Milliseconds(250);
// The first call is answered at once: the broker is there, and knows the task. What goes wrong later is waited out.
constexpr absl::Duration kFirst = absl::Milliseconds(1);

// Stands in for WaitTask, which a caller with only the read permission may not use.
absl::StatusOr<v1::WaitTaskResponse> PollTask(CommandContext& context, const std::string& id, absl::Duration time) {
  absl::SleepFor(std::min(time, kRetryDelay));
  ASSIGN_OR_RETURN(v1::GetTaskResponse current, Call(context, &TaskStub::GetTask, id));
  if (!current.task().dead_letter_source().empty() && current.task().state() != v1::TASK_STATE_DEAD) {
    current.mutable_task()->set_state(v1::TASK_STATE_DEAD);
    current.mutable_task()->set_dead_reason(v1::DEAD_REASON_ATTEMPTS_USED_UP);
  }
  const v1::TaskState state = current.task().state();
  v1::WaitTaskResponse response;
  response.set_finished(state == v1::TASK_STATE_COMPLETED || state == v1::TASK_STATE_DEAD ||
                        state == v1::TASK_STATE_CANCELLED);
  response.mutable_task()->Swap(current.mutable_task());
  return response;
}

// Why no worker takes the task, in parentheses. Empty if one could, or if the broker does not tell.
std::string MissingWorkerText(Connection& broker, const std::string& id) {
  v1::ExplainTaskRequest request;
  request.set_task_id(id);
  const auto response = broker.Call(&TaskStub::ExplainTask, request, absl::Seconds(2));
  if (!response.ok()) return "";  // the timeout is the error to report
  for (const v1::WaitReason& reason : response->reasons()) {
    if (reason.code() == v1::WaitReason::CODE_NO_WORKER ||
        reason.code() == v1::WaitReason::CODE_NO_WORKER_WITH_LABELS ||
        reason.code() == v1::WaitReason::CODE_NO_WORKER_WITH_RELEASE || reason.code() == v1::WaitReason::CODE_STOPPED)
      return fmt::format(" ({})", Printable(reason.text()));
  }
  return "";
}

bool AnyAttemptFailed(const v1::Task& task) {
  return std::any_of(task.attempts().begin(), task.attempts().end(),
                     [](const v1::Attempt& attempt) { return attempt.outcome() == v1::ATTEMPT_OUTCOME_FAILED; });
}

std::string CacheNotice(const v1::CacheLookup& lookup) {
  std::string text = fmt::format("cache {}: key {}", Word(v1::CacheStatus_Name(lookup.status()), "CACHE_STATUS_"),
                                 Printable(lookup.key()));
  if (lookup.has_cached()) text += ", age " + penstock::FormatDuration(FromProto(lookup.cached().age()));
  if (lookup.status() != v1::CACHE_STATUS_STALE) return text;
  if (lookup.refresh_task_id().empty()) return text + "; the queue rejected the refresh";
  return fmt::format("{}; task {} refreshes it", text, lookup.refresh_task_id());
}

// The task whose result to print: the enqueued one or, within stale_if_error, its predecessor.
absl::StatusOr<std::string> ChooseResultTask(CommandContext& context, const std::string& queue,
                                             const v1::EnqueueResult& result, absl::Duration deadline) {
  const std::string& id = result.task_id();
  if (!result.cache().has_fallback_max_age()) return id;
  const auto task = WaitUntilFinished(context, id, deadline, absl::Minutes(10), nullptr, /*until_failure=*/true);
  if (!task.ok() && !absl::IsDeadlineExceeded(task.status())) return task.status();
  if (task.ok() && task->state() == v1::TASK_STATE_CANCELLED) return id;
  if (task.ok() && task->state() == v1::TASK_STATE_COMPLETED && !IsUnavailableResult(task->result_content_type()))
    return id;
  v1::GetCachedResultRequest request;
  request.set_queue(queue);
  request.set_key(result.cache().key());
  *request.mutable_max_age() = result.cache().fallback_max_age();
  const auto fallback = Call(context, &TaskStub::GetCachedResult, request);
  if (absl::IsNotFound(fallback.status())) return id;
  RETURN_IF_ERROR(fallback.status());
  const v1::CachedResult& cached = fallback->cached();
  if (cached.task_id() != id) {
    context.Note(fmt::format("task {} {}; using a stale result, age {}", id,
                             task.ok() ? "failed" : "did not finish in time",
                             penstock::FormatDuration(FromProto(cached.age()))));
  }
  return cached.task_id();
}

}  // namespace

// The broker shows the row's UUID in place of the ID.
bool IsUnrelayed(const v1::Task& task) { return task.task_id().size() >= 32; }

absl::StatusOr<v1::Task> WaitUntilFinished(CommandContext& context, const std::string& id, absl::Duration deadline,
                                           absl::Duration every,
                                           const std::function<absl::Status(const v1::Task&)>& look,
                                           bool until_failure) {
  ASSIGN_OR_RETURN(Connection * broker, context.Broker());
  v1::WaitTaskRequest request;
  request.set_task_id(id);
  request.set_until_failure(until_failure);
  bool answered = false;
  bool polling = false;
  std::string state = "unknown";
  while (true) {
    // 0 would mean as long as the broker likes.
    const absl::Duration left = std::max(deadline - ElapsedNow(), absl::Milliseconds(1));
    const absl::Duration time = std::min(left, answered ? every : kFirst);
    SetProto(time, request.mutable_timeout());
    // The broker answers when `time` has passed; the call's own deadline is for a broker that does not.
    absl::StatusOr<v1::WaitTaskResponse> response =
        polling ? PollTask(context, id, time) : broker->Call(&TaskStub::WaitTask, request, time + absl::Seconds(5));
    if (absl::IsPermissionDenied(response.status()) && !std::exchange(polling, true)) continue;
    if (response.ok()) {
      answered = true;
      state = StateWord(response->task().state());
      if (look) RETURN_IF_ERROR(look(response->task()));
      if (response->finished() || (until_failure && AnyAttemptFailed(response->task()))) {
        return std::move(*response->mutable_task());
      }
    } else if (!broker->has_succeeded() || ExitCodeOf(response.status()) != kExitUnavailable) {
      return response.status();
    } else {
      absl::SleepFor(std::clamp(deadline - ElapsedNow(), absl::ZeroDuration(), kRetryDelay));
    }
    if (ElapsedNow() >= deadline) {
      const std::string timeout = penstock::FormatDuration(context.globals.timeout.value_or(absl::ZeroDuration()));
      if (response.ok() && IsUnrelayed(response->task())) {
        return absl::DeadlineExceededError(
            fmt::format("no outbox row with the uid {} was relayed within {}; check that its transaction has committed "
                        "and that penstock-relay is running",
                        id, timeout));
      }
      return absl::DeadlineExceededError(
          fmt::format("task {} did not finish within {} and is still {}{}; see penstock task get {}", id, timeout,
                      state, response.ok() ? MissingWorkerText(*broker, id) : "", id));
    }
  }
}

std::optional<v1::Task> BatchWait::Take(size_t position) {
  while (!known_.contains(position)) {
    if (!enabled_ || !Fetch(position)) return std::nullopt;
  }
  return std::move(known_.extract(position).mapped());
}

bool BatchWait::Fetch(size_t first) {
  constexpr size_t kTasksMax = 1'000;
  v1::WaitTasksRequest request;
  std::vector<size_t> positions;
  for (size_t i = first; i < std::min(ids_.size(), first + kTasksMax); ++i) {
    if (known_.contains(i)) continue;
    positions.push_back(i);
    request.add_task_ids(ids_[i]);
  }
  const absl::Duration time = std::clamp(deadline_ - ElapsedNow(), kFirst, absl::Seconds(1));
  SetProto(time, request.mutable_timeout());
  const absl::StatusOr<Connection*> broker = context_.Broker();
  absl::StatusOr<v1::WaitTasksResponse> response =
      broker.ok() ? (*broker)->Call(&TaskStub::WaitTasks, request, time + absl::Seconds(5)) : broker.status();
  enabled_ = response.ok();
  if (!enabled_) return false;
  const size_t known_before = known_.size();
  for (v1::WaitTasksResponse::Entry& entry : *response->mutable_entries()) {
    if (entry.index() >= positions.size()) continue;
    std::optional<v1::Task>& task = known_[positions[entry.index()]];
    if (entry.has_task()) task = std::move(*entry.mutable_task());
  }
  const bool found = known_.size() > known_before;
  enabled_ = found || ElapsedNow() < deadline_;  // otherwise each unfinished task would ask about all the others
  return found;
}

int ReportOutcome(CommandContext& context, const v1::Task& task) {
  if (task.state() == v1::TASK_STATE_COMPLETED) return kExitOk;
  std::string what = fmt::format("task {} is {}", task.task_id(), StateWord(task.state()));
  if (task.state() == v1::TASK_STATE_DEAD) what += fmt::format(" ({})", ReasonWord(task));
  const auto& attempts = task.attempts();
  if (!attempts.empty() && attempts.rbegin()->has_error()) what += ": " + ErrorLine(attempts.rbegin()->error());
  context.Error(absl::UnknownError(
      fmt::format("{}; see penstock {} get {}", what, task.is_workflow() ? "workflow" : "task", task.task_id())));
  return kExitFailed;
}

void BlockedNotice::Update(const v1::Task& task) {
  // The first update comes at once, and short workflows need no notice.
  if (std::exchange(first_, false) || denied_ || task.state() != v1::TASK_STATE_BLOCKED) return;
  const auto explanation = Call(context_, &TaskStub::ExplainTask, task.task_id());
  denied_ = absl::IsPermissionDenied(explanation.status());  // A producer may wait without the read permission.
  if (!explanation.ok()) return;                             // The wait itself reports an outage or a deleted task.
  std::string text;
  for (const v1::WaitReason& reason : explanation->reasons()) text += "\n  " + Printable(reason.text());
  // Counts and remaining times change constantly, so numbers are not compared.
  std::string wording = text;
  std::erase_if(wording, [](char c) { return c >= '0' && c <= '9'; });
  if (text.empty() || std::exchange(reported_, wording) == wording) return;
  context_.Note(fmt::format("workflow {} is waiting:{}", task.task_id(), text));
}

absl::StatusOr<int> WaitForResult(CommandContext& context, const std::string& id, absl::Duration deadline) {
  BlockedNotice notice(context);
  const auto look = [&](const v1::Task& current) {
    notice.Update(current);
    return absl::OkStatus();
  };
  ASSIGN_OR_RETURN(const v1::Task task, WaitUntilFinished(context, id, deadline, absl::Seconds(5), look));
  if (task.state() == v1::TASK_STATE_COMPLETED && task.result().empty()) RETURN_IF_ERROR(CheckResultReadable(task));
  if (context.globals.format != Format::kTable) {
    RETURN_IF_ERROR(PrintMessage(context, task, task.task_id(), nullptr));
  } else if (task.state() == v1::TASK_STATE_COMPLETED) {
    RETURN_IF_ERROR(PrintBytes(context, task.result(), "result", task.result_content_type(), ""));
  }
  return ReportOutcome(context, task);
}

absl::StatusOr<int> ReportEnqueued(CommandContext& context, const v1::TaskSpec& spec, const v1::EnqueueResult& result,
                                   bool wait) {
  const std::string& id = result.task_id();
  if (spec.has_cache()) {
    context.Note(CacheNotice(result.cache()));
  } else if (result.replaced()) {
    context.Note(fmt::format("task {} has the same unique key and was replaced", id));
  } else if (result.duplicate() && spec.has_signal()) {
    context.Note(fmt::format("task {} holds the unique key and received the signal", id));
  } else if (result.duplicate()) {
    context.Note(fmt::format("nothing was enqueued: task {} has the same unique key", id));
  }
  if (wait) {
    if (!result.duplicate()) context.Note(fmt::format("task {}", id));
    const absl::Duration deadline = context.WaitDeadline();
    ASSIGN_OR_RETURN(const std::string source, ChooseResultTask(context, spec.queue(), result, deadline));
    return WaitForResult(context, source, deadline);
  }
  RETURN_IF_ERROR(PrintMessage(context, result, id, [&] { return id + "\n"; }));
  return kExitOk;
}

}  // namespace penstock::cli
