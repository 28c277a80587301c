#ifndef PENSTOCK_BROKER_STORAGE_TASK_RECORDS_H_
#define PENSTOCK_BROKER_STORAGE_TASK_RECORDS_H_

// What stands in records of its own beside a task's block: its attempts, and what it is since it was changed.

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "broker/storage/keys.h"
#include "broker/storage/records.h"
#include "broker/storage/store.h"
#include "broker/storage/task_block.h"
#include "common/status.h"

namespace penstock::broker {

void WriteRetryPolicy(const RetryPolicy& policy, records::RetryPolicyRecord* out);
RetryPolicy ReadRetryPolicy(const records::RetryPolicyRecord& record);

// The attempts of a task, the oldest first, until `visit` returns false: those with a record of their own, then those
// within the task's record. DataLoss if one is broken.
absl::Status VisitAttempts(const StoreReader& store, const Keys& keys, TaskId task, const records::TaskRecord& record,
                           absl::FunctionRef<bool(const records::AttemptRecord&)> visit);

inline bool HasAttempts(const records::TaskRecord& record) {
  return record.attempt_records() > 0 || record.attempts_size() > 0;
}

// What a task that was changed after its enqueue is now, in place of what its slot says. Immutable; shared with
// deliveries on their way out.
struct ChangedTask {
  explicit ChangedTask(records::SpecRecord stored);
  ChangedTask(const ChangedTask&) = delete;
  ChangedTask& operator=(const ChangedTask&) = delete;

  const records::SpecRecord record;
  const SlotExtras extras;  // views of the record; run_time is the task record's
};

records::SpecRecord MakeSpecRecord(const SlotExtras& extras, std::string_view spec, uint64_t group);

// Completes a record that has only a preview of its payload. `Reader` is a StoreReader or a CommitBuilder.
template <class Reader>
absl::Status AttachLargeSpec(const Reader& reader, const Keys& keys, TaskId task, records::SpecRecord* record) {
  if (record->omitted_payload_bytes() == 0) return absl::OkStatus();
  const std::string key = keys.LargeSpec(task);
  const absl::StatusOr<std::string> value = reader.Get(Family::kIndex, key);
  if (absl::IsNotFound(value.status())) return absl::DataLossError("the payload of its updated spec is missing");
  RETURN_IF_ERROR(value.status());
  ASSIGN_OR_RETURN(const std::string_view spec, OpenValue(key, *value));
  record->set_spec(spec.data(), spec.size());
  record->clear_omitted_payload_bytes();
  return absl::OkStatus();
}

// With the whole payload.
template <class Reader>
absl::StatusOr<records::SpecRecord> ReadSpecRecord(const Reader& reader, const Keys& keys, TaskId task) {
  ASSIGN_OR_RETURN(records::SpecRecord record, GetRecord<records::SpecRecord>(reader, Family::kTasks, keys.Spec(task)));
  RETURN_IF_ERROR(AttachLargeSpec(reader, keys, task, &record));
  return record;
}

// Whether a task that is now in `queue` has moved to a dead-letter queue, and has not returned.
inline bool IsDeadLetter(const records::TaskRecord& record, std::string_view queue) {
  return record.has_dead_letter() || (!record.dead_letter_source().empty() && record.dead_letter_source() != queue);
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_TASK_RECORDS_H_
