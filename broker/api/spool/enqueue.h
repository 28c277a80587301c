#ifndef PENSTOCK_BROKER_API_SPOOL_ENQUEUE_H_
#define PENSTOCK_BROKER_API_SPOOL_ENQUEUE_H_

#include "broker/api/methods.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker::spool {

// EnqueueMany for a client with a producer spool (docs/internals/spool-format.md).
void Enqueue(Api& api, const v1::EnqueueManyRequest& request, v1::EnqueueManyResponse* response, Call& call);

}  // namespace penstock::broker::spool

#endif  // PENSTOCK_BROKER_API_SPOOL_ENQUEUE_H_
