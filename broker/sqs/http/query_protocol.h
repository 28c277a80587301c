#ifndef PENSTOCK_BROKER_SQS_HTTP_QUERY_PROTOCOL_H_
#define PENSTOCK_BROKER_SQS_HTTP_QUERY_PROTOCOL_H_

// The AWS Query protocol: requests are flat parameters such as MessageAttribute.1.Value.DataType, and responses are
// XML.

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "broker/sqs/http/form.h"
#include "broker/sqs/messages/errors.h"
#include "google/protobuf/message.h"

namespace penstock::broker::sqs {

// Like AWS, it ignores unknown parameters.
absl::Status DecodeQuery(const Form& form, google::protobuf::Message* request);
std::string EncodeXml(std::string_view action, const google::protobuf::Message& result, std::string_view request_id);
std::string EncodeXmlError(const ErrorCode& error, std::string_view message, std::string_view request_id);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_HTTP_QUERY_PROTOCOL_H_
