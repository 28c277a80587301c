#include "broker/core/lookup/key_index.h"

#include <algorithm>
#include <functional>

#include "broker/storage/identifiers.h"
#include "common/status.h"
#include "xxhash.h"

namespace penstock::broker::lookup {
namespace {

// The part of the index that belongs to one unique key.
class KeyRange {
 public:
  KeyRange(const Keys& keys, std::string_view unique_key)
      : keys_(keys), hash_(XXH3_128bits(unique_key.data(), unique_key.size())) {}

  std::string Entry(QueueId queue, TaskId task) const {
    return keys_.KeyIndex(hash_.low64, static_cast<uint32_t>(hash_.high64), queue, task);
  }
  std::string End(QueueId queue) const { return Entry(queue, TaskId()); }

 private:
  const Keys& keys_;
  const XXH128_hash_t hash_;
};

// The next queue that has entries; empty: none.
absl::StatusOr<QueueId> NextQueue(const CoreContext& context, const KeyRange& range, QueueId after) {
  QueueId next;
  const auto visit = [&](std::string_view entry, std::string_view) {
    next = QueueId(Decoder(entry.substr(entry.size() - 4 - 8)).Big32());
    return false;
  };
  RETURN_IF_ERROR(context.commit.Scan(Family::kIndex, range.End(after), range.End(QueueId(UINT32_MAX)), visit));
  return next;
}

absl::Status CheckIndexIsBuilt(const CoreContext& context) {
  if (context.key_index_built) return absl::OkStatus();
  if (context.options.paused) {
    return absl::FailedPreconditionError(
        "this data has no index of unique keys, and inspection mode cannot build one; search for the key as text");
  }
  return absl::UnavailableError("the broker is still indexing unique keys after an upgrade or repair; retry later");
}

}  // namespace

Entries EntriesOf(const Keys& keys, TaskId task, QueueId queue, std::string_view spec,
                  const records::TaskRecord* record) {
  Entries entries;
  const std::string_view unique_key = FindUniqueKey(spec);
  if (unique_key.empty()) return entries;
  const KeyRange range(keys, unique_key);
  entries.push_back(range.Entry(queue, task));
  if (record == nullptr) return entries;
  for (const uint32_t source : record->key_queue_ids()) {
    if (source != queue.value()) entries.push_back(range.Entry(QueueId(source), task));
  }
  return entries;
}

Entries EntriesOf(const Keys& keys, const FinishedTask& task) {
  if (task.record.empty()) return EntriesOf(keys, task.task, task.queue, task.identifiers, nullptr);
  records::TaskRecord record;
  const bool intact = ParseRecord(task.record, &record).ok();  // readers of the task report corruption
  return EntriesOf(keys, task.task, task.queue, IdentifiersOf(task), intact ? &record : nullptr);
}

absl::StatusOr<Entries> ReadEntries(CoreContext& context, TaskId task, const records::TaskRecord& record) {
  const auto entries_of = [&](std::string_view spec) {
    return EntriesOf(context.keys, task, QueueId(record.queue_id()), spec, &record);
  };
  const auto state = static_cast<State>(record.state());
  if (state == State::kCompleted || state == State::kCancelled) return entries_of(IdentifiersOf(record));
  if (record.revision() != 0) {
    ASSIGN_OR_RETURN(const auto changed,
                     GetRecord<records::SpecRecord>(context.commit, Family::kTasks, context.keys.Spec(task)));
    return entries_of(changed.spec());
  }
  ASSIGN_OR_RETURN(const auto block, context.blocks.LoadSlot(BlockId(task.block()), task.slot()));
  if (task.slot() >= block->slot_count()) return absl::DataLossError("its block has no such slot");
  return entries_of(block->spec(task.slot()));
}

TaskId TaskOfEntry(std::string_view entry) {
  return entry.size() < 8 ? TaskId() : TaskId(~Decoder(entry.substr(entry.size() - 8)).Big64());
}

void IndexNewTask(CoreContext& context, TaskId id, QueueId queue, const NewTask& task) {
  context.last_block_with_identifiers = id.block();
  AddEntries(context, EntriesOf(context.keys, id, queue, task.spec, nullptr), task.type, task.group);
}

void AddEntries(CoreContext& context, const Entries& entries, std::string_view type, std::string_view group) {
  for (const std::string& entry : entries) context.PutBody(Family::kIndex, entry, ScopedKey("", type, group));
}

void AddEntriesWithoutScope(CoreContext& context, const Entries& entries) {
  for (const std::string& entry : entries) context.PutBody(Family::kIndex, entry, "");
}

void RemoveEntries(CoreContext& context, const Entries& entries) {
  for (const std::string& entry : entries) context.commit.Delete(Family::kIndex, entry);
}

void ExpireEntries(CoreContext& context, const Entries& entries, uint32_t bucket) {
  for (const std::string& entry : entries) context.forgotten[bucket].push_back(entry);
}

absl::StatusOr<std::vector<TaskId>> TasksWithKey(CoreContext& context, QueueId queue, std::string_view unique_key,
                                                 size_t limit, TaskId before) {
  RETURN_IF_ERROR(CheckIndexIsBuilt(context));
  const KeyRange range(context.keys, unique_key);
  std::vector<TaskId> tasks;
  const auto scan = [&](QueueId in) {
    size_t count = 0;
    return context.commit.Scan(Family::kIndex, range.Entry(in, before) + '\0', range.End(in),
                               [&](std::string_view entry, std::string_view) {
                                 tasks.push_back(TaskOfEntry(entry));
                                 return ++count < limit;
                               });
  };
  if (!queue.empty()) {
    RETURN_IF_ERROR(scan(queue));
    return tasks;
  }
  while (true) {
    ASSIGN_OR_RETURN(queue, NextQueue(context, range, queue));
    if (queue.empty()) return tasks;
    RETURN_IF_ERROR(scan(queue));
    std::sort(tasks.begin(), tasks.end(), std::greater<>());
    tasks.erase(std::unique(tasks.begin(), tasks.end()), tasks.end());
    tasks.resize(std::min(tasks.size(), limit));
  }
}

absl::Status VisitTasksWithKey(CoreContext& context, QueueId queue, std::string_view unique_key, VisitTask visit) {
  RETURN_IF_ERROR(CheckIndexIsBuilt(context));
  const KeyRange range(context.keys, unique_key);
  absl::Status status;
  RETURN_IF_ERROR(context.commit.Scan(Family::kIndex, range.Entry(queue, TaskId(UINT64_MAX)), range.End(queue),
                                      [&](std::string_view entry, std::string_view value) {
                                        const auto body = OpenValue(entry, value);
                                        status = body.status();
                                        return body.ok() && visit(TaskOfEntry(entry), ScopeOfName(*body));
                                      }));
  return status;
}

}  // namespace penstock::broker::lookup
