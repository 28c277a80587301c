// The methods of TaskContext for output, checkpoints and costs.

#include <algorithm>
#include <memory>
#include <utility>

#include "common/json/media_type.h"
#include "common/json/syntax.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "worker/output/sender.h"
#include "worker/run_state.h"
#include "worker/steps/body.h"
#include "worker/steps/emit.h"

namespace penstock {
namespace worker_output {
namespace {

using SharedRun = std::shared_ptr<TaskContext::Shared>;

// A copy of a context may outlive its task and its sink.
absl::Status CheckRunning(const SharedRun& run) {
  if (run == nullptr) return absl::UnimplementedError("this context has no worker; use TestContext");
  MutexLock lock(run->mu);
  return run->ended ? RunEndedError() : absl::OkStatus();
}

RunLease LeaseOf(const SharedRun& run, const TaskDelivery& task, TaskContext::Sink& sink) {
  const auto on_lost = [&sink, id = task.id, token = task.fencing_token, weak = SharedRun::weak_type(run)] {
    sink.OnLeaseLost(id, token);
    if (const SharedRun alive = weak.lock()) CancelRun(alive.get(), CancelReason::kLeaseLost);
  };
  return {task.id.ToString(), task.fencing_token, on_lost};
}

absl::StatusOr<Writer*> OpenWriter(const SharedRun& run, const TaskDelivery& task, TaskContext::Sink& sink) {
  MutexLock lock(run->mu);
  if (run->ended) return RunEndedError();
  if (run->output != nullptr) return run->output.get();
  Sender* const sender = sink.output_sender();
  if (sender == nullptr) return absl::UnimplementedError("output streams need a connection to a broker");
  RETURN_IF_ERROR(sender->Start());
  run->output = std::make_shared<Writer>(*sender, task.queue, LeaseOf(run, task, sink));
  run->output->OnCancel(run->reason);
  // The broker ignores the session's copy if the first item overtakes it.
  if (auto checkpoint = std::exchange(run->checkpoint, std::nullopt)) {
    RETURN_IF_ERROR(run->output->Checkpoint(*std::move(checkpoint)));
  }
  return run->output.get();
}

absl::StatusOr<RunCosts*> OpenCosts(const SharedRun& run, const TaskDelivery& task, TaskContext::Sink& sink) {
  MutexLock lock(run->mu);
  if (run->ended) return RunEndedError();
  if (run->costs != nullptr) return run->costs.get();
  CostReporter* const reporter = sink.cost_reporter();
  if (reporter == nullptr) return absl::UnimplementedError("cost reports need a connection to a broker");
  RETURN_IF_ERROR(reporter->pool.Start());
  run->costs = std::make_shared<RunCosts>(*reporter, LeaseOf(run, task, sink));
  run->costs->OnCancel(run->reason);
  return run->costs.get();
}

// The follow-up tasks that a checkpoint would store: those of earlier runs, and the first `own` of this one.
absl::StatusOr<FollowUpPrefix> FollowUpsToStore(TaskContext::Shared& run, size_t own) {
  bool step_called = false;
  bool in_bodies = false;
  if (steps::Journal* const journal = JournalOf(run)) {
    MutexLock lock(journal->mu);
    step_called = journal->step_called;
    in_bodies = std::ranges::any_of(journal->bodies, &steps::Body::has_follow_ups);
  }
  MutexLock lock(run.mu);
  FollowUpPrefix prefix{run.follow_ups};
  if (const FollowUps* const list = run.follow_ups.get()) {
    prefix.count = list->inherited + std::min(own, list->tasks.size() - list->inherited);
    prefix.bytes = list->bytes;
    for (size_t i = prefix.count; i < list->tasks.size(); ++i) prefix.bytes -= list->tasks[i].ByteSizeLong();
  }
  if (in_bodies || (step_called && prefix.count > run.stored_follow_ups)) {
    return absl::FailedPreconditionError(
        "a checkpoint after a durable step cannot store follow-up tasks, because a replay would add them again; "
        "enqueue them after the last checkpoint, or use steps instead of checkpoints");
  }
  if (prefix.bytes > kStoredFollowUpBytesMax) {
    return InvalidField("checkpoint", fmt::format("can store at most {} bytes of follow-up tasks, got {}; pass large "
                                                  "data in files",
                                                  kStoredFollowUpBytesMax, prefix.bytes));
  }
  return prefix;
}

}  // namespace
}  // namespace worker_output

absl::Status FlushCheckpoint(const std::shared_ptr<TaskContext::Shared>& run, const TaskDelivery& task,
                             TaskContext::Sink& sink) {
  {
    MutexLock lock(run->mu);
    if (!run->checkpoint && run->output == nullptr) return absl::OkStatus();
  }
  // Unlike the session, the writer confirms what it sends.
  ASSIGN_OR_RETURN(worker_output::Writer* const writer, worker_output::OpenWriter(run, task, sink));
  const std::optional<worker_output::WriteFailure> failure = writer->Flush("");
  return failure ? failure->status : absl::OkStatus();
}

absl::Status TaskContext::Emit(std::string_view text) {
  if (IsUtf8(text)) return EmitValid(api_json::Quote(text));
  return absl::InvalidArgumentError("the item is not UTF-8; emit whole characters, and encode binary data as Base64");
}

absl::Status TaskContext::EmitJson(std::string json) {
  if (!api_json::IsValid(json)) return Annotate(api_json::CheckSyntax(json), "the item is not JSON");
  return EmitValid(std::move(json));
}

absl::Status TaskContext::EmitEncoded(absl::StatusOr<StepValue> value) {
  if (!value.ok()) return internal::NameValue("item", value.status());
  if (api_json::IsJsonMediaType(value->content_type)) return EmitJson(std::move(value->data));
  return absl::InvalidArgumentError("the item's ValueCodec does not write application/json; emit a string or JSON");
}

absl::Status TaskContext::EmitValid(std::string json) {
  RETURN_IF_ERROR(worker_output::CheckRunning(shared_));
  if (json.size() > result_bytes_max()) {
    return absl::InvalidArgumentError(
        fmt::format("the item has {} bytes, but the broker's limits.result is {}; emit smaller values", json.size(),
                    result_bytes_max()));
  }
  ASSIGN_OR_RETURN(worker_output::Writer* const writer, worker_output::OpenWriter(shared_, task_, sink_));
  steps::Journal* const journal = JournalOf(*shared_);
  if (journal == nullptr) return writer->Emit(std::move(json), {});
  return steps::EmitItem(*journal, step_stop_, *writer, std::move(json));
}

absl::Status TaskContext::SaveCheckpoint(std::string checkpoint, size_t follow_ups) {
  if (shared_ == nullptr) return sink_.OnCheckpoint(task_.id, task_.fencing_token, std::move(checkpoint), {});
  ASSIGN_OR_RETURN(FollowUpPrefix stored, worker_output::FollowUpsToStore(*shared_, follow_ups));
  RETURN_IF_ERROR(OutputWriterOf(*shared_) != nullptr
                      ? sink_.OnOutputCheckpoint(checkpoint, stored)
                      : sink_.OnCheckpoint(task_.id, task_.fencing_token, checkpoint, stored));
  MutexLock lock(shared_->mu);
  shared_->stored_follow_ups = stored.count;
  SavedCheckpoint saved{std::move(checkpoint), std::move(stored)};
  if (shared_->output != nullptr) return shared_->output->Checkpoint(std::move(saved));
  shared_->checkpoint = std::move(saved);
  return absl::OkStatus();
}

absl::Status TaskContext::ReportCost(const std::string& unit, int64_t amount) {
  if (amount < 0) return InvalidField("cost", "the amount must not be negative");
  const auto used = static_cast<uint64_t>(amount);
  RETURN_IF_ERROR(worker_output::CheckRunning(shared_));
  ASSIGN_OR_RETURN(worker_output::RunCosts* const costs, worker_output::OpenCosts(shared_, task_, sink_));
  RETURN_IF_ERROR(costs->Admit(unit, used));
  const auto report = [&sink = sink_, costs, unit, used] {
    sink.OnCost(unit, used);
    costs->Add(unit, used);
  };
  if (steps::Journal* const replay = ReplayingJournal()) {
    replay->log.AddReport(report);
  } else {
    report();
  }
  return absl::OkStatus();
}

}  // namespace penstock
