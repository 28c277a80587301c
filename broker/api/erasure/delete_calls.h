#ifndef PENSTOCK_BROKER_API_ERASURE_DELETE_CALLS_H_
#define PENSTOCK_BROKER_API_ERASURE_DELETE_CALLS_H_

#include <functional>

#include "broker/api/methods.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker::erasure {

Method DeleteTaskMethod();
Method PreviewDeleteTaskMethod();

// Calls `then` unless the deletion would leave related tasks behind for lack of a permission, which ends the call.
void CheckQueueDeletion(Api& api, const QueueCommand& deletion, Call& call, std::function<void()> then);
void DeleteQueue(Api& api, const v1::DeleteQueueRequest& request, v1::DeleteQueueResponse* response, Call& call);

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_API_ERASURE_DELETE_CALLS_H_
