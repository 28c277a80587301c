#ifndef PENSTOCK_BROKER_SQS_HTTP_ACTION_CALL_H_
#define PENSTOCK_BROKER_SQS_HTTP_ACTION_CALL_H_

#include <atomic>
#include <memory>

#include "absl/time/time.h"
#include "broker/api/methods.h"
#include "broker/sqs/http/responder.h"

namespace penstock::broker::sqs {

// What the calls of one port share. It outlives the port's thread.
struct CallEnvironment {
  Api& api;
  const absl::Duration failover_timeout;
  std::atomic<bool> stopping = false;
};

// Runs an action and responds. SDKs do not follow leaders and give up after a few quick retries, so in a cluster the
// call is retried here until a leader serves it. Call it on the port's thread.
void StartAction(const CallEnvironment& environment, const Method& action,
                 std::unique_ptr<google::protobuf::Message> request, Caller caller, Responder responder);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_HTTP_ACTION_CALL_H_
