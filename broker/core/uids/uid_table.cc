#include "broker/core/uids/uid_table.h"

#include <cstddef>
#include <optional>
#include <vector>

#include "absl/algorithm/container.h"
#include "broker/core/uids/cancellations.h"
#include "broker/core/uids/retention.h"
#include "common/status.h"

namespace penstock::broker::uids {
namespace {

constexpr int kCancellationsMax = 16;

// A cancellation does not end a wait, because only the row shows whether it applies.
bool EndsWait(const records::UidRecord& record) { return record.task_id() != 0 || record.has_rejection(); }

}  // namespace

absl::StatusOr<EnqueueReply> UidTable::EnqueueRows(const EnqueueCommand& command, EnqueueFunction enqueue) {
  const std::vector<std::string>& row_uids = command.cursor->uids;
  std::vector<records::UidRecord> before(row_uids.size());
  std::vector<std::pair<size_t, std::string>> cancelled;  // index and reason
  std::optional<IsolatedEnqueue> isolated;
  for (size_t i = 0; i < row_uids.size(); ++i) {
    if (row_uids[i].empty()) continue;
    before[i] = ReadToReplace(row_uids[i]);
    const Cancellation* cancellation = FindCancellation(before[i], command.tasks[i]);
    if (cancellation == nullptr) continue;
    if (!isolated) isolated.emplace(command);
    RETURN_IF_ERROR(isolated->Isolate(i));
    cancelled.emplace_back(i, cancellation->reason());
  }
  ASSIGN_OR_RETURN(EnqueueReply reply, enqueue(isolated ? isolated->command() : command));

  if (!cancelled.empty()) enqueuer_.CloseBlock();
  for (const auto& [index, reason] : cancelled) {
    const TaskId task = reply.results[index].task;
    const absl::Status status = lifecycle_.CancelWaiting(task, reason);
    if (!status.ok()) context_.Unreadable(status, "the cancellation of task " + task.ToString());
  }
  for (size_t i = 0; i < row_uids.size(); ++i) {
    if (!row_uids[i].empty()) RecordTask(row_uids[i], before[i], command.tasks[i].queue, reply.results[i].task);
  }
  return reply;
}

void UidTable::RecordTask(const std::string& uid, const records::UidRecord& before, std::string_view queue,
                          TaskId task) {
  const QueueState* state = context_.state.FindQueue(queue);
  if (state == nullptr || task.empty()) return;
  // The producers of another queue must not take over a uid.
  if (before.task_id() != 0 && before.queue_id() != state->id.value()) return;
  records::UidRecord record;
  record.set_task_id(task.value());
  record.set_queue_id(state->id.value());
  Write(uid, kEnqueuedRetention, std::move(record));
}

void UidTable::Apply(const FindCommand& command) {
  const records::UidQuery& query = *command.query;
  const auto found = std::make_shared<records::UidRecords>();
  for (const std::string& uid : query.uids()) {
    absl::StatusOr<records::UidRecord> record = Read(uid);
    if (!record.ok()) return context_.ReplyTo(command.ticket, Annotate(record.status(), "the record of a uid"));
    if (!command.wait) {
      record->clear_cancellations();
      *found->add_records() = *std::move(record);
    } else if (EndsWait(*record)) {
      return context_.ReplyTo(command.ticket, absl::OkStatus());
    }
  }
  if (!command.wait) return context_.ReplyTo(command.ticket, RecordsReply{found});
  queries_[command.ticket] = command.query;
  for (const std::string& uid : query.uids()) awaited_.emplace(uid, command.ticket);
  watchers_.set_awaited_uids(awaited_.size());
}

absl::StatusOr<RecordsReply> UidTable::Apply(const UpdateCommand& command) {
  // Even if nothing changes, an earlier attempt may still be unsynced.
  context_.effects.needs_sync = true;
  const auto found = std::make_shared<records::UidRecords>();
  for (const records::UpdateUidsRequest::Change& change : command.request->changes()) {
    records::UidRecord record = ReadToReplace(change.uid());
    found->add_records()->set_task_id(record.task_id());
    if (record.task_id() == 0) RETURN_IF_ERROR(Change(change, std::move(record)));
  }
  return RecordsReply{found};
}

absl::Status UidTable::Change(const records::UpdateUidsRequest::Change& change, records::UidRecord record) {
  if (change.has_rejection()) {
    const records::UidRecord::Rejection& rejection = change.rejection();
    if (record.has_rejection() && record.rejection().queue() == rejection.queue() &&
        record.rejection().reason() == rejection.reason()) {
      return absl::OkStatus();
    }
    *record.mutable_rejection() = rejection;
    record.mutable_rejection()->set_time(context_.WallNow());
  } else {
    const Cancellation& added = change.cancellation();
    const auto is_same = [&added](const Cancellation& stored) {
      return stored.type() == added.type() && absl::c_equal(stored.queue_patterns(), added.queue_patterns());
    };
    if (absl::c_any_of(record.cancellations(), is_same)) return absl::OkStatus();
    if (record.cancellations_size() >= kCancellationsMax) {
      return absl::FailedPreconditionError(
          "too many different callers have cancelled this outbox row; cancel it after the relay has enqueued it");
    }
    Cancellation& stored = *record.add_cancellations();
    stored = added;
    stored.set_time(context_.WallNow());
  }
  Write(change.uid(), kPendingRetention, std::move(record));
  return absl::OkStatus();
}

void UidTable::Unwatch(Ticket ticket) {
  const auto entry = queries_.extract(ticket);
  if (entry.empty()) return;
  for (const std::string& uid : entry.mapped()->uids()) awaited_.erase({uid, ticket});
  watchers_.set_awaited_uids(awaited_.size());
}

absl::StatusOr<records::UidRecord> UidTable::Read(const std::string& uid) const {
  auto record = GetRecord<records::UidRecord>(context_.commit, Family::kIndex, context_.keys.Uid(uid));
  if (absl::IsNotFound(record.status())) return records::UidRecord();
  return record;
}

records::UidRecord UidTable::ReadToReplace(const std::string& uid) {
  absl::StatusOr<records::UidRecord> record = Read(uid);
  if (record.ok()) return *std::move(record);
  context_.Unreadable(record.status(), "the record of a uid");
  return {};
}

void UidTable::Write(const std::string& uid, Span retention, records::UidRecord record) {
  std::string key = context_.keys.Uid(uid);
  record.set_keep_until(context_.now.wall + retention);
  context_.Put(Family::kIndex, key, record);
  context_.forgotten[BucketOf(record.keep_until())].push_back(std::move(key));
  if (awaited_.empty() || !EndsWait(record)) return;

  std::vector<Ticket> ended;
  for (auto it = awaited_.lower_bound({uid, Ticket()}); it != awaited_.end() && it->first == uid; ++it) {
    ended.push_back(it->second);
  }
  for (const Ticket ticket : ended) {
    Unwatch(ticket);
    context_.ReplyTo(ticket, absl::OkStatus());
  }
}

}  // namespace penstock::broker::uids
