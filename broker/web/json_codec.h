#ifndef PENSTOCK_BROKER_WEB_JSON_CODEC_H_
#define PENSTOCK_BROKER_WEB_JSON_CODEC_H_

// Messages as Protobuf's JSON, and one thing more: bytes may stand as what they are. `payloadJson` (any value) and
// `payloadText` stand for `payload`, which is base64; the same for `result` and `checkpoint`. Such JSON is copied
// character by character, so no number is rounded.

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "google/protobuf/message.h"

namespace penstock::broker {

// Nothing but white space is an empty message. InvalidArgument says what is wrong; a field that does not exist is.
absl::Status ReadJson(std::string_view json, google::protobuf::Message* message);

// `plain_bytes`: as JSON if they are, and their content type says so; else as text if they are UTF-8.
absl::StatusOr<std::string> WriteJson(const google::protobuf::Message& message, bool plain_bytes);

// With its quotes. Bytes that are no UTF-8 are replaced.
std::string JsonString(std::string_view text);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_JSON_CODEC_H_
