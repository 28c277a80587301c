#ifndef PENSTOCK_BROKER_SQS_HTTP_JSON_PROTOCOL_H_
#define PENSTOCK_BROKER_SQS_HTTP_JSON_PROTOCOL_H_

// The AWS JSON 1.0 protocol.

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "broker/sqs/messages/errors.h"
#include "google/protobuf/message.h"

namespace penstock::broker::sqs {

// Like AWS, it ignores unknown members and nulls.
absl::Status DecodeJson(std::string_view body, google::protobuf::Message* request);
std::string EncodeJson(const google::protobuf::Message& result);
std::string EncodeJsonError(const ErrorCode& error, std::string_view message);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_HTTP_JSON_PROTOCOL_H_
