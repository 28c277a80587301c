#include "broker/sqs/http/responder.h"

#include <utility>

#include "broker/sqs/http/json_protocol.h"
#include "broker/sqs/http/port_errors.h"
#include "broker/sqs/http/query_protocol.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::broker::sqs {
namespace {

void SendResponse(const Responder& responder, int http_status, std::string body) {
  Exchange& exchange = *responder.exchange;
  exchange.headers.reserve(3);
  exchange.SetHeader("Content-Type", responder.json ? "application/x-amz-json-1.0" : "text/xml");
  exchange.SetHeader("x-amzn-RequestId", responder.request_id);
  if (exchange.request.method == "GET") exchange.SetHeader("Cache-Control", "no-store");
  exchange.Answer(http_status, std::move(body));
}

}  // namespace

void Responder::Succeed(const google::protobuf::Message& result) const {
  SendResponse(*this, 200, json ? EncodeJson(result) : EncodeXml(exchange->route, result, request_id));
}

void Responder::Fail(const absl::Status& status) const {
  const ErrorCode error = PortErrorOf(status);
  std::string message(status.message());
  CleanUtf8(&message);
  if (json)
    exchange->SetHeader("x-amzn-query-error",
                        fmt::format("{};{}", error.code, error.sender_fault() ? "Sender" : "Receiver"));
  // A load balancer can then send the SDK's retry to another broker.
  if (absl::IsUnavailable(status)) exchange->SetHeader("Connection", "close");
  SendResponse(*this, error.http_status,
               json ? EncodeJsonError(error, message) : EncodeXmlError(error, message, request_id));
}

}  // namespace penstock::broker::sqs
