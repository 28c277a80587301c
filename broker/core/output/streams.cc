#include "broker/core/output/streams.h"

#include <utility>

#include "broker/core/flows/journals.h"
#include "fmt/format.h"

namespace penstock::broker::output {
namespace {

// How long readers can keep a stream beyond its task's retention period.
constexpr Span kReaderGrace = 10 * kMinute;

// A checkpoint skips code whose items a replay of steps would count or repeat.
constexpr char kMixedResumption[] =
    "a handler that emits output cannot use both checkpoints and durable steps; use only one of them, and rerun the "
    "task";

Failure FailureOf(const absl::Status& status) {
  if (absl::IsAborted(status)) return Failure::kStaleLease;
  return absl::IsOutOfRange(status) ? Failure::kTooLarge : Failure::kInvalid;
}

// For the task's log.
constexpr char kChangedReplayLine[] =
    "this task's output may lack or repeat items, because a replay emitted other items outside steps than an earlier "
    "run; emit values that vary between runs inside a step";

}  // namespace

void Streams::ReportUnreadable(TaskId task, const absl::Status& status) {
  context_.Unreadable(status, "the output of task " + task.ToString());
}

absl::StatusOr<records::TaskRecord> Streams::ReadRecord(const Lease& lease) {
  if (!lease.exceptional) return records::TaskRecord();
  return GetRecord<records::TaskRecord>(context_.commit, Family::kTasks, context_.keys.TaskRecord(lease.task));
}

absl::Status Streams::CheckHasNoSteps(const Lease& lease) {
  ASSIGN_OR_RETURN(const records::TaskRecord record, ReadRecord(lease));
  if (!record.has_steps()) return absl::OkStatus();
  ASSIGN_OR_RETURN(const flows::Flow* flow, journals_.Load(lease.task));
  const auto& steps = flow->journal.steps();
  const bool durable = !steps.empty() && steps[0].kind() != v1::STEP_KIND_CALLBACK;
  return durable ? absl::InvalidArgumentError(kMixedResumption) : absl::OkStatus();
}

absl::Status Streams::CheckCheckpoint(const Lease& lease, const Writer& writer) {
  return writer.has_step_items() ? absl::InvalidArgumentError(kMixedResumption) : CheckHasNoSteps(lease);
}

absl::Status Streams::CheckFirstStep(const Lease& lease) {
  ASSIGN_OR_RETURN(const records::TaskRecord record, ReadRecord(lease));
  const bool mixed = record.has_output() && record.has_checkpoint();
  return mixed ? absl::FailedPreconditionError(kMixedResumption) : absl::OkStatus();
}

absl::StatusOr<Writer*> Streams::WriterOf(Lease* lease) {
  if (const auto found = writers_.find(lease->task); found != writers_.end()) return found->second.get();
  ASSIGN_OR_RETURN(records::TaskRecord record, ReadRecord(*lease));
  auto writer = std::make_unique<Writer>(context_, journals_, readers_, *lease);
  if (record.has_output()) {
    // A handler whose checkpoint is corrupt starts from the beginning.
    if (!lifecycle_.LoadCheckpoint(lease->task, record)) record.clear_has_checkpoint();
    RETURN_IF_ERROR(writer->Open(record));
  } else {
    if (record.has_checkpoint()) RETURN_IF_ERROR(CheckHasNoSteps(*lease));
    writer->Create(record);
    lifecycle_.NoteOutput(lease);
  }
  writer->Flush();
  return writers_.emplace(lease->task, std::move(writer)).first->second.get();
}

absl::StatusOr<EmitReply> Streams::Emit(const EmitCommand& command) {
  context_.effects.needs_leadership = true;  // a deposed leader does not know the latest leases
  collector_.AddCredit(command.batches.size());
  const QueueState* queue = context_.state.FindQueue(command.queue);
  EmitReply reply;
  reply.results.reserve(command.batches.size());
  for (const Batch& batch : command.batches) {
    BatchResult& result = reply.results.emplace_back();
    const absl::Status status = Apply(queue, batch, &reply);
    if (status.ok()) continue;
    result.failure = FailureOf(status);
    result.message = std::string(status.message());
    if (result.failure != Failure::kInvalid || absl::IsInvalidArgument(status)) continue;
    ReportUnreadable(batch.task, status);
    result.message = "the broker cannot read the output stream: " + result.message;
    // Corruption is permanent, so a retry of the whole request would block its other batches forever.
    if (!absl::IsDataLoss(status) && !absl::IsNotFound(status)) return absl::UnavailableError(result.message);
  }
  return reply;
}

absl::Status Streams::Apply(const QueueState* queue, const Batch& batch, EmitReply* reply) {
  Lease* lease = context_.state.FindLease(batch.task);
  if (queue == nullptr || lease == nullptr || lease->queue != queue->id || lease->token != batch.token) {
    return absl::AbortedError("this worker no longer holds the lease of task " + batch.task.ToString());
  }
  ASSIGN_OR_RETURN(Writer * writer, WriterOf(lease));
  const bool was_changed = writer->replay_changed();
  absl::Status status = ApplyWrites(lease, batch, writer, reply);
  writer->Flush();
  reply->results.back().next_offset = writer->head().tail().next_offset();
  if (!writer->replay_changed()) return status;
  reply->results.back().kept = writer->kept();  // there is nothing more to compare
  if (!was_changed) lifecycle_.AddLog(lease, {lease->task, lease->token, {{0, kChangedReplayLine}}});
  return status;
}

absl::Status Streams::ApplyWrites(Lease* lease, const Batch& batch, Writer* writer, EmitReply* reply) {
  const uint64_t applied = writer->head().tail().next_offset();
  const uint64_t offset = batch.offset.value_or(applied);
  if (offset > applied) {
    return absl::InvalidArgumentError(
        fmt::format("offset must be at most {}, the number of writes that this delivery has stored", applied));
  }
  for (uint64_t i = applied - offset; i < batch.writes.size(); ++i) {
    const Write& write = batch.writes[i];
    if (write.kind == Write::Kind::kCheckpoint) RETURN_IF_ERROR(CheckCheckpoint(*lease, *writer));
    RETURN_IF_ERROR(writer->Apply(write));
    if (write.kind == Write::Kind::kCheckpoint) {
      lifecycle_.SaveCheckpoint(lease, write.data, write.follow_ups, /*from_stream=*/true);
    }
    if (write.kind != Write::Kind::kItem || writer->IsReplay(write)) continue;
    ++reply->items;
    reply->bytes += write.data.size();
  }
  return absl::OkStatus();
}

absl::StatusOr<FollowReply> Streams::Follow(Ticket ticket, TaskSnapshot snapshot) {
  context_.effects.needs_leadership = true;  // a deposed leader's stream may end before the reader's position
  const TaskId task = snapshot.task;
  const auto head = ReadHead(context_.commit, context_.keys, task);
  if (!absl::IsNotFound(head.status())) RETURN_IF_ERROR(head.status());
  readers_.Add(ticket, task);
  if (!head.ok()) return FollowReply{std::move(snapshot), task, 0};
  return FollowReply{std::move(snapshot), TaskId(head->stream_id()), head->tail().position()};
}

void Streams::Unfollow(Ticket ticket) {
  const std::optional<TaskId> unread = readers_.Remove(ticket);
  if (!unread) return;
  if (const auto held = held_streams_.extract(*unread)) collector_.Reschedule(held.mapped(), context_.now.wall);
}

void Streams::QueueChanged(TaskId task) {
  if (readers_.Has(task)) readers_.Fail(task, absl::UnavailableError("the task has moved to another queue; reconnect"));
}

void Streams::StepApplied(TaskId task) {
  if (const auto found = writers_.find(task); found != writers_.end()) found->second->FlushHead();
}

void Streams::Delivered(Lease* lease) {
  writers_.erase(lease->task);
  if (const auto writer = WriterOf(lease); !writer.ok()) ReportUnreadable(lease->task, writer.status());
}

bool Streams::AcceptCheckpoint(Lease* lease) {
  const auto writer = WriterOf(lease);
  if (!writer.ok()) {
    ReportUnreadable(lease->task, writer.status());
    return true;
  }
  if (const absl::Status status = CheckCheckpoint(*lease, **writer); !status.ok()) {
    // A progress report has no response that could fail.
    const std::string line = fmt::format("the checkpoint was rejected: {}", ToStd(status.message()));
    lifecycle_.AddLog(lease, {lease->task, lease->token, {{0, line}}});
    return false;
  }
  // A Work frame may have been overtaken by later items, whereas a pull worker orders its calls itself.
  if (!lease->pulled) return !(*writer)->head().has_ordered_checkpoint();
  (*writer)->KeepForCheckpoint();
  (*writer)->Flush();
  return true;
}

std::string Streams::AttemptEnded(const Lease& lease, bool completed) {
  const auto check_replay = [&](const Head& head) {
    const bool partial = IsReplaying(head) && head.tail().live().count() > 0;
    return completed && partial ? kChangedReplayLine : "";
  };
  if (const auto writer = writers_.extract(lease.task)) {
    writer.mapped()->FlushHead();
    return check_replay(writer.mapped()->head());
  }
  const auto head = ReadHead(context_.commit, context_.keys, lease.task);
  if (!head.ok()) {
    ReportUnreadable(lease.task, head.status());
    return "";
  }
  context_.Put(Family::kTasks, context_.keys.OutputHead(lease.task), *head);
  return check_replay(*head);
}

void Streams::Deleted(TaskId task, Lifecycle::Forgetting why) {
  writers_.erase(task);
  const std::string key = context_.keys.OutputHead(task);
  const auto head = GetRecord<Head>(context_.commit, Family::kTasks, key);
  if (!head.ok()) ReportUnreadable(task, head.status());
  const TaskId stream = head.ok() ? TaskId(head->stream_id()) : task;
  context_.commit.Delete(Family::kTasks, key);
  if (why == Lifecycle::Forgetting::kPurged) readers_.Fail(task, absl::NotFoundError("the task was deleted"));
  const bool held = readers_.Has(task);
  if (held) held_streams_[task] = stream;
  collector_.Add(stream, context_.now.wall + (held ? kReaderGrace : 0));
}

void Streams::Inherit(TaskId task, Head head) {
  collector_.Remove(TaskId(head.stream_id()));
  head.clear_kept();
  context_.Put(Family::kTasks, context_.keys.OutputHead(task), head);
}

}  // namespace penstock::broker::output
