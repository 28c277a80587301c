#ifndef PENSTOCK_BROKER_OIDC_JWT_H_
#define PENSTOCK_BROKER_OIDC_JWT_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "nlohmann/json.hpp"

namespace penstock::broker::oidc {

// A well-formed token with a supported algorithm. Nothing in it is verified.
struct Jwt {
  std::string_view text;
  std::string algorithm;
  std::string key_id;  // may be empty
  nlohmann::json claims;
};

// Unauthenticated. The result refers to `text`.
absl::StatusOr<Jwt> ParseJwt(std::string_view text);

// "RSA", or the name of a curve. Empty: the algorithm is not supported.
std::string_view KeyTypeOf(std::string_view algorithm);

// Non-empty and without padding. cjose 0.6.2.1 aborts the process on misplaced padding, so check all of its input.
bool IsBase64Url(std::string_view text);

// Returns null unless `text` is a JSON object that is shallow enough to copy recursively.
nlohmann::json ParseObject(std::string_view text);
// Empty if the member is absent or not a string.
std::string StringMember(const nlohmann::json& object, const char* name);
// Shortens and escapes an untrusted value for a message.
std::string Excerpt(std::string_view text);

}  // namespace penstock::broker::oidc

#endif  // PENSTOCK_BROKER_OIDC_JWT_H_
