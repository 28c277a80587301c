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
  return {record.queue(),       record.name(),        record.version(),   record.value(),
          record.description(), record.update_time(), record.task_count()};
}

}  // namespace

absl::Status CursorTable::Restore(const StoreReader& store) {
  const auto load = [this](std::string_view key, std::string_view value) -> absl::Status {
    ASSIGN_OR_RETURN(records::CursorRecord record, OpenRecord<records::CursorRecord>(key, value));
    record.clear_value();
    // A move would keep the value's buffer.
    records_[CursorId(record.name(), record.queue())] = record;
    return absl::OkStatus();
  };
  return ScanEach(store, Family::kIndex, context_.keys.First('K'), context_.keys.Past('K'), load);
}

absl::StatusOr<EnqueueReply> CursorTable::Advance(const Cursor& next,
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
  record.set_queue(next.queue);
  record.set_name(next.name);
  record.set_description(next.description);
  record.set_task_count(record.task_count() + reply.results.size());
  Write(next.value, &record);
  reply.cursor_version = record.version();
  return reply;
}

absl::StatusOr<Page> CursorTable::Apply(const CursorCommand& command) {
  const auto found = records_.find(CursorId(command.name, command.queue));
  if (found == records_.end()) {
    return absl::NotFoundError(fmt::format("cursor {} of queue {} not found", command.name, command.queue));
  }
  const std::string key = context_.keys.Cursor(found->first);
  if (command.verb == Verb::kDelete) {
    records_.erase(found);
    context_.commit.Delete(Family::kIndex, key);
    context_.effects.needs_sync = true;
    return Page();
  }
  if (command.verb == Verb::kReset) {
    found->second.set_description("reset");
    Write(command.value, &found->second);
  }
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

void CursorTable::Write(const std::string& value, records::CursorRecord* record) {
  record->set_version((context_.epoch << kWriteBits) + ++writes_);
  record->set_update_time(context_.WallNow());
  records::CursorRecord stored = *record;
  stored.set_value(value);
  context_.Put(Family::kIndex, context_.keys.Cursor(CursorId(stored.name(), stored.queue())), stored);
  context_.effects.needs_sync = true;
}

}  // namespace penstock::broker::cursors
