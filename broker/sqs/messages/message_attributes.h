#ifndef PENSTOCK_BROKER_SQS_MESSAGES_MESSAGE_ATTRIBUTES_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_MESSAGE_ATTRIBUTES_H_

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "penstock/internal/v1/sqs.pb.h"

namespace penstock::broker::sqs {

using MessageAttributes = google::protobuf::RepeatedPtrField<sqs_api::MessageAttributePair>;

enum class BaseType { kInvalid, kString, kNumber, kBinary };
// Of a data type with an optional custom label, such as "Number.float".
BaseType BaseTypeOf(std::string_view data_type);

bool IsAttributeName(std::string_view name);
absl::Status CheckMessageAttributes(const MessageAttributes& attributes);
// Removes leading zeros, and trailing zeros of the fraction. Returns nullopt unless the number is valid in SQS.
std::optional<std::string> NormalizeNumber(std::string_view text);

// What the attributes add to the size of a message.
size_t SizeOfAttributes(const MessageAttributes& attributes);
std::string Md5OfAttributes(const MessageAttributes& attributes);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_MESSAGE_ATTRIBUTES_H_
