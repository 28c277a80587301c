#ifndef PENSTOCK_WORKER_DAEMON_PUSH_SIGNATURE_H_
#define PENSTOCK_WORKER_DAEMON_PUSH_SIGNATURE_H_

// Standard Webhooks, signature scheme v1.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace penstock::push {

// Returns the keys of a file with one `whsec_` secret per line. Errors never quote its contents.
absl::StatusOr<std::vector<std::string>> ReadSigningKeys(const std::string& path);

// The value of the header webhook-signature, with one signature per key.
std::string SignWebhook(const std::vector<std::string>& keys, std::string_view id, int64_t timestamp,
                        std::string_view body);

}  // namespace penstock::push

#endif  // PENSTOCK_WORKER_DAEMON_PUSH_SIGNATURE_H_
