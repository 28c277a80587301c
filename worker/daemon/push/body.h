#ifndef PENSTOCK_WORKER_DAEMON_PUSH_BODY_H_
#define PENSTOCK_WORKER_DAEMON_PUSH_BODY_H_

// Detects truncated response bodies that libcurl accepts.

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace penstock::push {

absl::Status BodyTooLargeError(size_t bytes_max);

// Reverses a Content-Encoding. Fails if it is unsupported, or if the data is corrupt, truncated or too large.
absl::StatusOr<std::string> DecodeBody(std::string body, const std::string& encoding, size_t bytes_max);

// Whether the text ends inside a string, array or object.
bool IsTruncatedJson(std::string_view text);

}  // namespace penstock::push

#endif  // PENSTOCK_WORKER_DAEMON_PUSH_BODY_H_
