#ifndef PENSTOCK_BROKER_API_OUTBOUND_ADMIT_H_
#define PENSTOCK_BROKER_API_OUTBOUND_ADMIT_H_

#include "broker/api/api.h"
#include "broker/api/outbound/budget.h"
#include "google/protobuf/message.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::outbound {

// Whether the store may delete a finished task's result while its response waits, so that it should stay in memory.
bool ExpiresSoon(const Api& api, const v1::Task& task);

// Counts a message that cannot be built again, and calls `done` when it may be sent. The reservation may be null.
// Only the last message of a wait, watch or output stream is ever delayed; it waits without its result. `message` must
// stay valid until `done` is called.
void AdmitMessage(Api& api, const Caller& caller, google::protobuf::Message* message, const Budget::Granted& done);

}  // namespace penstock::broker::outbound

#endif  // PENSTOCK_BROKER_API_OUTBOUND_ADMIT_H_
