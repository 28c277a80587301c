#ifndef PENSTOCK_BROKER_API_OUTBOUND_BUDGETED_CALL_H_
#define PENSTOCK_BROKER_API_OUTBOUND_BUDGETED_CALL_H_

#include "broker/api/methods.h"

namespace penstock::broker::outbound {

using RunFunction = void (*)(const Method& method, Api& api, const google::protobuf::Message& request,
                             google::protobuf::Message* response, Call& call);

// Runs a unary call, and ends it when there is room for its response. A read or a poll that has to wait frees its
// response, and runs again. The call must have a response slot.
void RunWithinBudget(RunFunction run, const Method& method, Api& api, const google::protobuf::Message& request,
                     google::protobuf::Message* response, Call& call);

}  // namespace penstock::broker::outbound

#endif  // PENSTOCK_BROKER_API_OUTBOUND_BUDGETED_CALL_H_
