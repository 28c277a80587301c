#ifndef PENSTOCK_WORKER_DAEMON_PUSH_HMAC_H_
#define PENSTOCK_WORKER_DAEMON_PUSH_HMAC_H_

#include <initializer_list>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace penstock::push {

// Returns the raw HMAC-SHA256 of the concatenated parts. REQUIRES: the key is not empty.
absl::StatusOr<std::string> HmacSha256(std::string_view key, std::initializer_list<std::string_view> parts);

}  // namespace penstock::push

#endif  // PENSTOCK_WORKER_DAEMON_PUSH_HMAC_H_
