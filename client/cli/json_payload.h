#ifndef PENSTOCK_CLIENT_CLI_JSON_PAYLOAD_H_
#define PENSTOCK_CLIENT_CLI_JSON_PAYLOAD_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace penstock::cli {

// If the content type declares JSON, removes a byte order mark, which many parsers reject, and validates the payload.
absl::Status PrepareJsonPayload(std::string_view content_type, std::string* payload);

// Whether `text` starts like a JSON object or array.
bool StartsLikeJson(std::string_view text);

// Sets an empty content type to JSON or text if the data is one of them. Data that is declared as JSON, or starts like
// JSON without a content type, loses its byte order mark and must be valid.
absl::Status InferContentType(std::string* data, std::string* content_type);
// InferContentType for the command-line argument `name`.
absl::Status PrepareValue(std::string_view name, std::string* data, std::string* content_type);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_JSON_PAYLOAD_H_
