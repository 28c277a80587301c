#ifndef PENSTOCK_BROKER_SQS_HTTP_RESPONDER_H_
#define PENSTOCK_BROKER_SQS_HTTP_RESPONDER_H_

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "broker/web/server/exchange.h"
#include "google/protobuf/message.h"

namespace penstock::broker::sqs {

// Responds to one request in its protocol. Used only by the port's thread.
struct Responder {
  void Succeed(const google::protobuf::Message& result) const;
  void Fail(const absl::Status& status) const;

  std::shared_ptr<Exchange> exchange;  // its route is the name of the action
  std::string request_id;
  bool json = false;
};

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_HTTP_RESPONDER_H_
