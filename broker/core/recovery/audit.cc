#include "broker/core/recovery/audit.h"

#include <utility>

#include "broker/core/output/recovery.h"
#include "broker/core/recovery/feature_audit.h"
#include "broker/core/recovery/store_audit.h"
#include "broker/core/releases/counts.h"
#include "broker/core/state/checkpoint.h"
#include "broker/core/state/clock_note.h"
#include "common/coding.h"

namespace penstock::broker {
namespace recovery {

void Audit::Run() {
  if (!Load()) return;
  ReadTasks();
  CountLeases();
  CountLanes();
  CountTimers();
  CountPurged();
  CountRecords();
  ReadSummaries();
  CountHistory();
  CountSlots();
  CheckIndexes();
  CheckSummariesAndOutlines();
  CheckKeyIndex();
  CheckExpiry();
  AuditFeatureRecords(*this);
  CheckWorkflows();
  output::AuditStreams(context_, records_, &report_);
  CheckFiles();
  CompareQueues();
  ComparePinned();
  CompareStoredBytes();
  report_.types = context_.state.type_count();
  report_.sessions = sessions_.size();
  report_.blocks = blocks_.size();
  report_.task_records = records_.size();
}

// The state as a recovery rebuilds it.
bool Audit::Load() {
  const std::string applied_key = AppliedKey(context_.options.partition);
  const auto stored = context_.commit.Get(Family::kMeta, applied_key);
  if (absl::IsNotFound(stored.status()) && IsEmpty()) return false;  // a start that did not come to its first commit
  const auto applied = stored.ok() ? DecodeApplied(applied_key, *stored) : stored.status();
  Need(applied.status(), "the record of the last commit");
  if (!applied.ok()) return false;
  report_.applied = *applied;
  const auto clock = ReadClockNote(store_, context_.options.partition);
  Need(clock.status(), "the clock record");
  report_.wall_time = applied->time_micros + clock.value_or(ClockNote()).offset;
  Each(Family::kMeta, 't',
       [&](std::string_view key, std::string_view value) { Need(RestoreType(key, value, &context_.state), "type"); });
  Each(Family::kMeta, 'q',
       [&](std::string_view key, std::string_view value) { Need(RestoreQueue(key, value, &context_.state), "queue"); });
  Each(Family::kMeta, 'y', [&](std::string_view key, std::string_view value) {
    Need(releases::RestoreCount(key, value, &context_.state), "the count of a release");
  });
  Each(Family::kMeta, 's', [&](std::string_view key, std::string_view value) {
    const auto record = Read<records::SessionRecord>(key, value, "session");
    const SessionNumber number(Decoder(key.substr(2)).Big64());
    sessions_.insert(number);
    if (record && record->pull()) pollers_.insert(number);
  });
  const absl::Status status = Checkpointer(context_).Recover(store_, applied->sequence);
  Need(status, "recovery");
  return status.ok();
}

bool Audit::IsEmpty() {
  bool empty = true;
  for (int family = 0; family < kFamilyCount; ++family) {
    Need(context_.commit.Scan(static_cast<Family>(family), "", "",
                              [&](auto, auto) {
                                empty = false;
                                return false;
                              }),
         "scan");
  }
  return empty;
}

void Audit::AddBlock(BlockId id, std::string_view key, std::string_view value, bool compacted) {
  auto block = TaskBlock::Parse(std::string(Open(key, value, "block")));
  if (!block.ok() || (*block)->id() != id) return Problem("block {} cannot be read", id.value());
  if (!blocks_.emplace(id, *std::move(block)).second) Problem("block {} is stored twice", id.value());
  const BlockState* state = context_.state.FindBlock(id);
  if ((state != nullptr && state->compacted) != compacted) {
    Problem("block {} is stored {}compacted, but the state disagrees", id.value(), compacted ? "" : "un");
  }
}

void Audit::ReadTasks() {
  Scan(Family::kBlocks, "", "", "blocks", [&](std::string_view key, std::string_view value) {
    AddBlock(BlockId(Decoder(key.substr(1)).Big64()), key, value, false);
  });
  Scan(Family::kTasks, "", "", "tasks", [&](std::string_view key, std::string_view value) { ReadTask(key, value); });
}

void Audit::ReadTask(std::string_view key, std::string_view value) {
  stored_bytes_.AddRecord(key, value);
  Decoder decoder(key.substr(1));
  const TaskId task(decoder.Big64());
  switch (decoder.Byte()) {
    case 'R':
      if (auto record = Read<records::TaskRecord>(key, value, "record of " + task.ToString(), task)) {
        records_[task] = *std::move(record);
      }
      return;
    case 'B':
      return AddBlock(BlockId(task.block()), key, value, true);
    case 'S':
      if (auto spec = Read<records::SpecRecord>(key, value, "a task's updated spec", task)) {
        if (spec->omitted_payload_bytes() != 0) large_specs_.insert(task);
        if (!AttachLargeSpec(context_.commit, context_.keys, task, &*spec).ok()) {
          ProblemOf(task, "the payload of the updated task {} is missing or corrupt");
        }
        changed_[task] = std::make_unique<ChangedTask>(*std::move(spec));
      }
      return;
    case 'J':
      workflows_.journals.insert(task);
      return;
    case 'M':
      workflows_.parts.emplace(key);
      return;
    case 'A':
      Read<records::AttemptRecord>(key, value, "an attempt", task);
      break;
    case 'L':
      Read<records::LogRecord>(key, value, "log lines", task);
      break;
    case 'O':
      Read<records::ResultRecord>(key, value, "a result", task);
      break;
    case 'T':  // AuditStreams reads it
      break;
    case 'P':
      Read<records::CheckpointRecord>(key, value, "a checkpoint", task);
      checkpoints_.insert(task);
      break;
    default:
      return ProblemOf(task, "an unknown record belongs to task {}");
  }
  ++belongings_[task];
}

const records::TaskRecord* Audit::RecordOf(TaskId task) const {
  auto found = records_.find(task);
  return found == records_.end() ? nullptr : &found->second;
}

const ChangedTask* Audit::ChangeOf(TaskId task) const {
  auto found = changed_.find(task);
  return found == changed_.end() ? nullptr : found->second.get();
}

const SlotExtras& Audit::ExtrasOf(TaskId task, const TaskBlock& block) const {
  const ChangedTask* changed = ChangeOf(task);
  return changed != nullptr ? changed->extras : block.extras(task.slot());
}

}  // namespace recovery

AuditReport AuditStore(const CoreOptions& options, const StoreReader& store) {
  CoreContext context(options, store);
  AuditReport report;
  recovery::Audit(store, context, report).Run();
  return report;
}

}  // namespace penstock::broker
