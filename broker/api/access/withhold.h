#ifndef PENSTOCK_BROKER_API_ACCESS_WITHHOLD_H_
#define PENSTOCK_BROKER_API_ACCESS_WITHHOLD_H_

// Takes out of answers what their callers may not see.

#include <algorithm>
#include <string>

#include "broker/api/access/gate.h"
#include "google/protobuf/message.h"
#include "penstock/v1/admin_service.pb.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {

// The queue whose permissions apply to a task's outcome. For a dead letter, that is the queue in which it failed.
const std::string& QueueOfOutcome(const v1::Task& task);

// Payloads, headers, checkpoints, results and conditions on payloads, wherever in the answer they stand, of queues
// without the right read-payloads. `queue`: where the task that was asked for was when the call was let in, if that was
// looked up. PermissionDenied: it has been moved to one that may not be read.
absl::Status WithholdPayloads(const Pass* pass, std::string_view queue, google::protobuf::Message* response);
// The same of all queues, of any message.
void WithholdAllPayloads(google::protobuf::Message* message);

// For response filters (scope.h).
template <class Items, class Keep>
void KeepItems(Items* items, Keep keep) {
  items->erase(std::remove_if(items->begin(), items->end(), [&](auto& item) { return !keep(item); }), items->end());
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_WITHHOLD_H_
