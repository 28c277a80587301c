#ifndef PENSTOCK_BROKER_SQS_HTTP_MEMBERS_H_
#define PENSTOCK_BROKER_SQS_HTTP_MEMBERS_H_

// What both protocols share about the fields of sqs.proto.

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "google/protobuf/message.h"

namespace penstock::broker::sqs {

// Bounds the work and memory for one request. The largest valid one has about 500 values.
inline constexpr size_t kRequestValuesMax = 10'000;
absl::Status TooManyValues();

// Whether a client may set the field. The port alone sets the context.
bool IsClientField(const google::protobuf::FieldDescriptor& field);
// Whether the field is a list of pairs that represents a map.
bool IsPairList(const google::protobuf::FieldDescriptor& field);

// Sets a string, binary or integer field from its text, or appends to a repeated one.
absl::Status StoreScalar(const google::protobuf::FieldDescriptor& field, std::string text,
                         google::protobuf::Message* message);
// The reverse, also for Booleans. `index` applies to repeated fields. The result may point into `scratch`.
std::string_view ScalarText(const google::protobuf::Message& message, const google::protobuf::FieldDescriptor& field,
                            int index, std::string* scratch);
// The number of values to write: 0 or 1 for a singular field.
int ValueCount(const google::protobuf::Message& message, const google::protobuf::FieldDescriptor& field);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_HTTP_MEMBERS_H_
