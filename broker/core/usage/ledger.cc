#include "broker/core/usage/ledger.h"

#include "broker/core/state/core_context.h"
#include "broker/core/usage/buckets.h"
#include "broker/core/usage/sizes.h"
#include "penstock/internal/v1/journal.pb.h"

namespace penstock::broker::usage {

QueueId QueueOfHead(std::string_view value, bool is_journal) {
  const uint64_t field = is_journal ? uint64_t{records::JournalRecord::kQueueIdFieldNumber}
                                    : uint64_t{records::TaskRecord::kQueueIdFieldNumber};
  // Parsing the record would cost more than the rest of the accounting. Only varints and messages precede the field.
  constexpr uint64_t kLengthDelimited = 2;
  Decoder decoder(value);
  decoder.Raw(kEnvelopeBytes);
  while (!decoder.done()) {
    const uint64_t tag = decoder.Varint();
    const uint64_t number = decoder.Varint();
    if (tag >> 3 >= field) return QueueId(tag >> 3 == field ? static_cast<uint32_t>(number) : 0);
    if ((tag & 7) == kLengthDelimited) decoder.Raw(number);
  }
  return {};
}

void Ledger::Start() {
  context_.commit.set_observer(this);
  if (context_.state.coverage().started()) return;
  context_.state.SetCoverage({.start_block = context_.state.next().block, .start_sequence = context_.sequence + 1});
}

std::optional<std::string_view> Ledger::Read(Family family, std::string_view key) {
  if (const auto young = context_.state.young().Find(family, key)) return young;
  auto value = context_.commit.Get(family, key);
  if (!value.ok()) {
    if (!absl::IsNotFound(value.status())) context_.Unreadable(value.status(), "the size of a record");
    return std::nullopt;
  }
  buffer_ = *std::move(value);
  read_bytes_ += buffer_.size();
  return buffer_;
}

void Ledger::BeforeWrite(Family family, std::string_view key, std::optional<std::string_view> value, bool is_new) {
  if (family == Family::kHistory) return BeforeHistoryWrite(key, value);
  const RecordKey record = ParseRecordKey(key);
  if (record.is_block() || !context_.state.coverage().HasRecords(record.task)) return;
  const std::optional<std::string_view> previous = is_new ? std::nullopt : Read(family, key);
  // Tasks mostly change in the order of their IDs.
  Change& change = changes_.try_emplace(changes_.end(), Group(record.task, record.in_journal()))->second;
  if (previous) change.bytes -= RecordBytes(key, *previous);
  if (value) change.bytes += RecordBytes(key, *value);
  if (!record.is_head()) return;
  if (previous && !change.head_written) change.before = QueueOfHead(*previous, record.in_journal());
  change.after = value ? std::optional(QueueOfHead(*value, record.in_journal())) : std::nullopt;
  change.head_written = true;
}

void Ledger::BeforeHistoryWrite(std::string_view key, std::optional<std::string_view> value) {
  const std::optional<HistoryAddress> address = Keys::AddressOfHistory(key);
  if (!address) return;                                // a detached value counts with its entry
  if (address->sequence == context_.sequence) return;  // CountNewHistory has counted it without decoding it
  if (!context_.state.coverage().HasHistory(*address)) return;
  if (const auto previous = Read(Family::kHistory, key)) CountStoredHistory(context_, key, *previous, -1);
  if (value) CountStoredHistory(context_, key, *value, 1);
}

void Ledger::Flush() {
  for (const auto& [group, change] : changes_) Apply(group, change);
  changes_.clear();
  read_bytes_ = 0;
}

void Ledger::Apply(const Group& group, const Change& change) {
  CoreState& state = context_.state;
  const auto [task, is_journal] = group;
  if (!change.head_written) {
    if (change.bytes == 0) return;
    const auto head = Read(Family::kTasks, is_journal ? context_.keys.Journal(task) : context_.keys.TaskRecord(task));
    if (head) state.AddStoredBytes(QueueOfHead(*head, is_journal), change.bytes);
    return;
  }
  state.AddStoredBytes(change.before.value_or(change.after.value_or(QueueId())), change.bytes);
  if (change.before && change.after && *change.before != *change.after) {
    const int64_t moved = Measure(group);
    state.AddStoredBytes(*change.before, -moved);
    state.AddStoredBytes(*change.after, moved);
  }
}

int64_t Ledger::Measure(const Group& group) {
  int64_t bytes = 0;
  const auto add = [&](std::string_view key, std::string_view value) {
    const RecordKey record = ParseRecordKey(key);
    if (!record.is_block() && record.in_journal() == group.second) bytes += RecordBytes(key, value);
    return true;
  };
  const absl::Status status = context_.commit.Scan(Family::kTasks, context_.keys.BeforeTask(group.first),
                                                   context_.keys.BeforeTask(TaskId(group.first.value() + 1)), add);
  if (!status.ok()) context_.Unreadable(status, "the size of task " + group.first.ToString());
  return bytes;
}

}  // namespace penstock::broker::usage
