#ifndef PENSTOCK_COMMON_JSON_READER_H_
#define PENSTOCK_COMMON_JSON_READER_H_

// The reader for API messages in JSON, used by the web port, generic calls and penstock-worker. It accepts Protobuf's
// JSON mapping, and also:
// - durations, times, sizes and counts in the forms of the CLI;
// - enum names without their prefix, in any case;
// - `payloadJson` (any value, copied byte for byte) or `payloadText` instead of the Base64 `payload`, and likewise for
//   other bytes fields.

#include <string_view>

#include "absl/status/status.h"
#include "google/protobuf/message.h"

namespace penstock::api_json {

// Blank input is an empty message. INVALID_ARGUMENT names the field and says what to write.
absl::Status ReadMessage(std::string_view json, google::protobuf::Message* message);

}  // namespace penstock::api_json

#endif  // PENSTOCK_COMMON_JSON_READER_H_
