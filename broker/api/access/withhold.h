#ifndef PENSTOCK_BROKER_API_ACCESS_WITHHOLD_H_
#define PENSTOCK_BROKER_API_ACCESS_WITHHOLD_H_

// Takes out of answers what their callers may not see.

#include "broker/api/access/gate.h"
#include "google/protobuf/message.h"

namespace penstock::broker {

// Payloads, headers, checkpoints, results and conditions on payloads, wherever in the answer they stand, of queues
// without the right read-payloads. `queue`: where the task that was asked for was when the call was let in, if that was
// looked up. PermissionDenied: it has been moved to one that may not be read.
absl::Status WithholdPayloads(const Pass* pass, std::string_view queue, google::protobuf::Message* response);
// The same of all queues, of any message.
void WithholdAllPayloads(google::protobuf::Message* message);

// Of a list: queues, schedules, throttles, bulk jobs and workers of queues that may not be read. Of an explanation: the
// tasks that fill a throttle.
void WithholdItems(const Pass& pass, google::protobuf::Message* response);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_WITHHOLD_H_
