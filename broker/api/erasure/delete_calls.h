#ifndef PENSTOCK_BROKER_API_ERASURE_DELETE_CALLS_H_
#define PENSTOCK_BROKER_API_ERASURE_DELETE_CALLS_H_

#include "broker/api/methods.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker::erasure {

Method DeleteTaskMethod();
Method PreviewDeleteTaskMethod();

void DeleteQueue(Api& api, const v1::DeleteQueueRequest& request, v1::DeleteQueueResponse* response, Call& call);

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_API_ERASURE_DELETE_CALLS_H_
