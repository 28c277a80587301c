#include "broker/core/cursors/cursor_table.h"

#include <algorithm>
#include <utility>

#include "broker/core/state/checkpoint.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::cursors {
namespace {

// Like a fencing token, a version starts with the epoch, so a restore cannot repeat it.
constexpr int kWriteBits = 40;

Cursor ToCursor(const records::CursorRecord& record) {
  const records::CursorRecord::Seek& seek = record.seek();
  return {record.queue(),
          record.name(),
          record.version(),
          record.value(),
          record.description(),
          record.update_time(),
          record.task_count(),
          Seek{seek.version(), seek.target(), seek.pending(), seek.error(), seek.description()},
          record.value_before_reset()};
}

// Call after setting the record's description.
void FinishSeek(const std::string& error, records::CursorRecord* record) {
  records::CursorRecord::Seek& seek = *record->mutable_seek();
  seek.set_pending(false);
  seek.set_error(error);
  if (error.empty()) seek.set_description(record->description());
}

}  // namespace

absl::Status CursorTable::Restore(const StoreReader& store) {
  const auto load = [this](std::string_view key, std::string_view value) -> absl::Status {
    ASSIGN_OR_RETURN(records::CursorRecord record, OpenRecord<records::CursorRecord>(key, value));
    record.clear_value();
    record.clear_value_before_reset();
    if (record.has_seek()) record.mutable_seek()->clear_target();
    // A move would keep the value's buffer.
    records_[CursorId(record.name(), record.queue())] = record;
    return absl::OkStatus();
  };
  return ScanEach(store, Family::kIndex, context_.keys.First('K'), context_.keys.Past('K'), load);
}

absl::StatusOr<EnqueueReply> CursorTable::Advance(const Cursor& next, const std::string* principal,
                                                  absl::FunctionRef<absl::StatusOr<EnqueueReply>()> enqueue) {
  const std::string id = CursorId(next.name, next.queue);
  const auto found = records_.find(id);
  const uint64_t version = found == records_.end() ? 0 : found->second.version();
  if (version != next.version) {
    return absl::AbortedError(fmt::format("cursor {} of queue {} has version {}, not {}; read it again", next.name,
                                          next.queue, version, next.version));
  }
  if (found == records_.end()) RETURN_IF_ERROR(CheckLimit(next.queue));
  ASSIGN_OR_RETURN(EnqueueReply reply, enqueue());

  records::CursorRecord& record = records_[id];
  if (version != 0 && context_.options.isolates_queues()) {
    reply.changes.push_back(
        {tenancy::ProducerChange::Kind::kAdvanceCursor, next.queue, TaskId(), next.name, record.principal()});
  }
  record.set_principal(principal == nullptr ? "" : *principal);
  record.set_queue(next.queue);
  record.set_name(next.name);
  record.set_description(next.description);
  record.set_task_count(record.task_count() + reply.results.size());
  if (record.seek().pending()) FinishSeek(next.seek.error, &record);
  Write(next.value, &record);
  reply.cursor_version = record.version();
  return reply;
}

absl::StatusOr<Page> CursorTable::Apply(const CursorCommand& command) {
  if (command.verb == Verb::kSeek) return StartSeek(command);
  const auto found = records_.find(CursorId(command.name, command.queue));
  if (found == records_.end()) {
    return absl::NotFoundError(fmt::format("cursor {} of queue {} not found", command.name, command.queue));
  }
  if (command.verb == Verb::kDelete) {
    context_.commit.Delete(Family::kIndex, context_.keys.Cursor(found->first));
    records_.erase(found);
    context_.effects.needs_sync = true;
    return Page();
  }
  if (command.verb == Verb::kReset) {
    const std::string previous = command.value.empty() ? LastValue(found->first) : "";
    found->second.set_description("reset");
    found->second.clear_seek();
    Write(command.value, &found->second, /*seek_target=*/"", previous);
  }
  if (command.verb == Verb::kCancelSeek) {
    if (!found->second.seek().pending()) {
      return absl::FailedPreconditionError(
          fmt::format("cursor {} of queue {} has no pending seek", command.name, command.queue));
    }
    ASSIGN_OR_RETURN(const Page stored, Read(command));
    FinishSeek("an operator cancelled it", &found->second);
    Write(stored.items.front().value, &found->second);
  }
  return Read(command);
}

absl::StatusOr<Page> CursorTable::StartSeek(const CursorCommand& command) {
  const std::string id = CursorId(command.name, command.queue);
  std::string value;
  if (records_.contains(id)) {
    ASSIGN_OR_RETURN(const Page stored, Read(command));
    value = stored.items.front().value;
  } else {
    RETURN_IF_ERROR(CheckLimit(command.queue));
  }
  records::CursorRecord& record = records_[id];
  record.set_queue(command.queue);
  record.set_name(command.name);
  record.clear_seek();
  record.mutable_seek()->set_pending(true);
  Write(value, &record, command.value);
  return Read(command);
}

absl::StatusOr<Page> CursorTable::Read(const CursorCommand& command) {
  const std::string key = context_.keys.Cursor(CursorId(command.name, command.queue));
  const auto record = GetRecord<records::CursorRecord>(context_.commit, Family::kIndex, key);
  if (!record.ok()) {
    // NotFound would make the producer read its source from the start.
    const std::string what = fmt::format("cursor {} of queue {}", command.name, command.queue);
    context_.Unreadable(record.status(), what);
    return absl::DataLossError(fmt::format("cannot read {}: {}", what, ToStd(record.status().message())));
  }
  Page page;
  page.items.push_back(ToCursor(*record));
  return page;
}

std::string CursorTable::LastValue(const std::string& id) {
  const auto record = GetRecord<records::CursorRecord>(context_.commit, Family::kIndex, context_.keys.Cursor(id));
  if (!record.ok()) {
    context_.Unreadable(record.status(), "cursor " + id);
    return "";  // a reset is how an operator replaces an unreadable cursor
  }
  return record->value().empty() ? record->value_before_reset() : record->value();
}

Page CursorTable::List(const ListCommand& command) const {
  Page page;
  const std::string prefix = command.name.empty() ? std::string() : CursorId(command.name, "");
  for (auto it = records_.upper_bound(std::max(command.after, prefix));
       it != records_.end() && it->first.starts_with(prefix); ++it) {
    if (command.visible != nullptr && !command.visible(it->second.queue())) continue;
    page.more = page.items.size() == command.limit;
    if (page.more) break;
    page.items.push_back(ToCursor(it->second));
  }
  return page;
}

absl::Status CursorTable::CheckLimit(const std::string& queue) {
  const auto usage = [this](tenancy::SharedLimit::Count count) {
    for (const auto& [id, record] : records_) count(record.queue(), 1);
  };
  if (limit_.Admits(queue, records_.size(), 1, usage)) return absl::OkStatus();
  return LimitReached(
      "limits.cursors",
      fmt::format("the limit of {} source cursors has been reached; delete some, or raise limits.cursors",
                  context_.options.max_cursors));
}

void CursorTable::Write(const std::string& value, records::CursorRecord* record, const std::string& seek_target,
                        const std::string& value_before_reset) {
  record->set_version((context_.epoch << kWriteBits) + ++writes_);
  record->set_update_time(context_.WallNow());
  if (!seek_target.empty()) record->mutable_seek()->set_version(record->version());
  records::CursorRecord stored = *record;
  stored.set_value(value);
  stored.set_value_before_reset(value_before_reset);
  if (!seek_target.empty()) stored.mutable_seek()->set_target(seek_target);
  context_.Put(Family::kIndex, context_.keys.Cursor(CursorId(stored.name(), stored.queue())), stored);
  context_.effects.needs_sync = true;
}

}  // namespace penstock::broker::cursors
