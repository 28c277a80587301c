#ifndef PENSTOCK_COMMON_ACCESS_SQS_KEYS_H_
#define PENSTOCK_COMMON_ACCESS_SQS_KEYS_H_

// AWS-style credentials for the SQS port. Verifying a signature needs the secret, but the access file has only hashes.
// The secret is therefore derived from its access key ID and a master key, and is otherwise an ordinary token.

#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace penstock::sqs_keys {

std::string NewMasterKey();
// Ignores surrounding whitespace. InvalidArgument: the file is unreadable or the key is too short.
absl::StatusOr<std::string> ReadMasterKey(const std::string& path);

std::string NewAccessKeyId();
// URL-safe, because Celery and Symfony take it in a URL.
std::string DeriveSecret(std::string_view master_key, std::string_view access_key_id);

}  // namespace penstock::sqs_keys

#endif  // PENSTOCK_COMMON_ACCESS_SQS_KEYS_H_
