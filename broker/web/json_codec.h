#ifndef PENSTOCK_BROKER_WEB_JSON_CODEC_H_
#define PENSTOCK_BROKER_WEB_JSON_CODEC_H_

// Writes JSON responses. common/json/reader.h reads requests.

#include <string>

#include "absl/status/statusor.h"
#include "google/protobuf/message.h"

namespace penstock::broker {

// `plain_bytes`: as JSON if they are, and their content type says so; else as text if they are UTF-8.
absl::StatusOr<std::string> WriteJson(const google::protobuf::Message& message, bool plain_bytes);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_JSON_CODEC_H_
