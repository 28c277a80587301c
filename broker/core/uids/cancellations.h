#ifndef PENSTOCK_BROKER_CORE_UIDS_CANCELLATIONS_H_
#define PENSTOCK_BROKER_CORE_UIDS_CANCELLATIONS_H_

// Cancellations that precede their outbox row.

#include <cstddef>
#include <deque>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "broker/core/command.h"
#include "broker/storage/records.h"
#include "penstock/internal/v1/uids.pb.h"

namespace penstock::broker::uids {

using Cancellation = records::UidRecord::Cancellation;

// The first cancellation that applies to the row's task, or null.
const Cancellation* FindCancellation(const records::UidRecord& record, const NewTask& task);

// A copy of an enqueue, in which the cancelled tasks have no effect on other tasks.
class IsolatedEnqueue {
 public:
  explicit IsolatedEnqueue(EnqueueCommand original) : command_(std::move(original)) {}

  // Removes the task's unique key, signal and cache policy, so that it is always stored as a new task.
  absl::Status Isolate(size_t index);
  const EnqueueCommand& command() const { return command_; }

 private:
  EnqueueCommand command_;
  std::deque<std::string> specs_;  // of the isolated tasks
};

}  // namespace penstock::broker::uids

#endif  // PENSTOCK_BROKER_CORE_UIDS_CANCELLATIONS_H_
