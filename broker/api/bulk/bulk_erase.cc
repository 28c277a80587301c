// The methods of BulkCore for a deletion that includes completed tasks.

#include <string>
#include <utility>
#include <variant>

#include "broker/api/bulk/bulk_core.h"
#include "broker/api/erasure/convert.h"
#include "broker/api/erasure/redact.h"
#include "broker/api/ticket_table.h"

namespace penstock::broker {
namespace {

void WarnOfWhatAScanMisses(const QueueView& queue, BulkJob* job) {
  const QueueCounters& tasks = queue.counters;
  if (job->filter->unique_key().empty() && (tasks.running > 0 || (tasks.retryable > 0 && !queue.paused))) {
    job->Warn(
        "the queue is in use, and a task that is retried or suspended meanwhile can be missed; repeat the deletion "
        "until it matches nothing, or pause the queue first");
  }
  if (queue.settings.events.enabled()) {
    job->Warn("events whose task has expired are not included; search for them in queue " +
              queue.settings.events.queue);
  }
}

}  // namespace

void BulkCore::PrepareErase(const Job& job, const std::string& queue, BulkEffects* effects) {
  const auto on_reply = [this, job, queue](const Now& now, const Reply& reply, BulkEffects* more) {
    const bool is_own = queue == job->view.spec().filter().queue();
    const auto* found = std::get_if<QueueReply>(&reply.value);
    if (found == nullptr && (is_own || !absl::IsNotFound(reply.status))) {
      OnStarted(now, job, reply.status, more);
      return true;
    }
    if (is_own && !job->selection_hash) WarnOfWhatAScanMisses(found->queue, job.get());
    if (is_own && !found->queue.settings.dead_letter_queue.empty()) {
      PrepareErase(job, found->queue.settings.dead_letter_queue, more);
      return false;
    }
    if (!is_own && found != nullptr && found->queue.counters != QueueCounters()) {
      job->Warn("tasks that were dead-lettered are not included; repeat the deletion in queue " + queue +
                ", or delete by tag without a queue");
    }
    Put(job, &BulkCore::OnStarted, more);
    return false;
  };
  effects->posts.push_back({QueueCommand{{}, QueueVerb::kGet, queue, {}}, kSmallCommandBytes, on_reply});
}

void BulkCore::PostErase(const Job& job, TaskId task, BulkEffects* effects) {
  erasure::EraseCommand command{.ticket = {},
                                .task = task,
                                .queue = job->spans_queues() ? job->pending_queues[task] : job->filter->queue(),
                                .queue_patterns = erasure::DeletableQueues(job->grant),
                                .dry_run = job->view.spec().dry_run()};
  const auto on_reply = [this, job, task](const Now&, const Reply& reply, BulkEffects*) {
    absl::Status status = reply.status;
    if (const auto* erased = std::get_if<erasure::EraseReply>(&reply.value)) {
      erasure::AddRelated(*erased, job->view.mutable_related());
      for (const erasure::Notice notice : erased->notices) job->Warn(erasure::WarningOf(notice));
      if (erased->deleted == 0) status = absl::FailedPreconditionError("the task has left the queue");
    } else if (absl::IsFailedPrecondition(status)) {
      job->CountRunning();
    } else if (absl::IsDataLoss(status)) {
      job->Warn("some tasks are corrupt and were not deleted; verify and repair the data, then delete again");
    } else if (absl::IsNotFound(status)) {
      status = absl::OkStatus();  // it went with its parent, or has expired
    }
    return OnChanged(job, task, status);
  };
  effects->posts.push_back({std::move(command), kSmallCommandBytes, on_reply});
}

void BulkCore::ScrubEndedJobs(const BulkJob& job, PutRecordsCommand* command) {
  for (const auto& [id, other] : jobs_) {
    if (!other->over() || !job.Covers(*other) || !erasure::MayReveal(other->view.spec(), job.view.spec())) continue;
    *other->view.mutable_spec() = erasure::Scrubbed(other->view.spec());
    command->records.push_back({id, other->ToRecord().SerializeAsString()});
  }
}

}  // namespace penstock::broker
