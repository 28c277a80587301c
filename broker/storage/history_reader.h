#ifndef PENSTOCK_BROKER_STORAGE_HISTORY_READER_H_
#define PENSTOCK_BROKER_STORAGE_HISTORY_READER_H_

// Reads completed tasks from the history. `Reader` is a StoreReader or a CommitBuilder.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "broker/storage/envelope.h"
#include "broker/storage/history.h"
#include "broker/storage/keys.h"
#include "common/status.h"

namespace penstock::broker {

// The records that may have a task whose block is deleted.
template <class Reader>
absl::StatusOr<std::vector<HistoryAddress>> ReadAddresses(const Reader& reader, const Keys& keys, TaskId task) {
  const std::string key = keys.Finishes(BlockId(task.block()));
  const absl::StatusOr<std::string> value = reader.Get(Family::kIndex, key);
  if (absl::IsNotFound(value.status())) return std::vector<HistoryAddress>();
  RETURN_IF_ERROR(value.status());
  ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, *value));
  return DecodeAddresses(body, task.slot());
}

// Calls `visit` with the task's entry and its bucket. False: none of the records has the task.
template <class Reader>
absl::StatusOr<bool> FindFinished(const Reader& reader, const Keys& keys, const std::vector<HistoryAddress>& addresses,
                                  TaskId task, absl::FunctionRef<absl::Status(const FinishedTask&, uint32_t)> visit) {
  for (const HistoryAddress& address : addresses) {
    const std::string key = keys.History(address);
    const absl::StatusOr<std::string> value = reader.Get(Family::kHistory, key);
    if (absl::IsNotFound(value.status())) continue;
    RETURN_IF_ERROR(value.status());
    ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, *value));
    bool found = false;
    absl::Status status;
    RETURN_IF_ERROR(VisitHistory(body, [&](const FinishedTask& finished) {
      found = finished.task == task;
      if (found) status = visit(finished, address.bucket);
      return !found;
    }));
    RETURN_IF_ERROR(status);
    if (found) return true;
  }
  return false;
}

// The keys of the values that are detached from an entry.
inline std::vector<std::string> DetachedKeys(const Keys& keys, const FinishedTask& task, uint32_t bucket) {
  std::vector<std::string> found;
  if (task.detached_result_bytes != 0) found.push_back(keys.DetachedResult(bucket, task.task));
  if (task.detached_payload_bytes != 0) found.push_back(keys.DetachedPayload(bucket, task.task));
  return found;
}

template <class Reader>
absl::StatusOr<std::string> ReadDetached(const Reader& reader, const std::string& key) {
  absl::StatusOr<std::string> value = reader.Get(Family::kHistory, key);
  if (absl::IsNotFound(value.status())) return absl::DataLossError("its stored result or input is missing");
  RETURN_IF_ERROR(value.status());
  RETURN_IF_ERROR(OpenValue(key, *value).status());
  value->erase(0, kEnvelopeBytes);
  return value;
}

template <class Reader>
absl::StatusOr<std::string> ReadResult(const Reader& reader, const Keys& keys, const FinishedTask& task,
                                       uint32_t bucket) {
  if (task.detached_result_bytes == 0) return std::string(task.result);
  return ReadDetached(reader, keys.DetachedResult(bucket, task.task));
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_HISTORY_READER_H_
