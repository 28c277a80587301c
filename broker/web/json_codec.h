#ifndef PENSTOCK_BROKER_WEB_JSON_CODEC_H_
#define PENSTOCK_BROKER_WEB_JSON_CODEC_H_

// Writes JSON responses. common/json/reader.h reads requests.

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "google/protobuf/message.h"

namespace penstock::broker {

// `plain_bytes`: as JSON if they are, and their content type says so; else as text if they are UTF-8.
absl::StatusOr<std::string> WriteJson(const google::protobuf::Message& message, bool plain_bytes);

// With its quotes. Bytes that are no UTF-8 are replaced.
std::string JsonString(std::string_view text);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_JSON_CODEC_H_
