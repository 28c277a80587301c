#include "broker/oidc/key_set.h"

#include <algorithm>
#include <utility>

namespace penstock::broker::oidc {
namespace {

constexpr size_t kModulusDigitsMin = 342;  // 2,048 bits in Base64

// Empty: the key cannot verify tokens.
std::string PublicJwk(const nlohmann::json& jwk) {
  const std::string type = StringMember(jwk, "kty");
  const bool is_rsa = type == "RSA";
  if (!is_rsa && type != "EC") return "";
  if (jwk.contains("use") && StringMember(jwk, "use") != "sig") return "";
  if (is_rsa && StringMember(jwk, "n").size() < kModulusDigitsMin) return "";
  nlohmann::json result;
  result["kty"] = type;
  if (!is_rsa) result["crv"] = StringMember(jwk, "crv");
  for (const char* name : {is_rsa ? "n" : "x", is_rsa ? "e" : "y"}) {
    std::string value = StringMember(jwk, name);
    value.erase(value.find_last_not_of('=') + 1);
    if (!IsBase64Url(value)) return "";
    result[name] = value;
  }
  return result.dump();
}

}  // namespace

absl::StatusOr<KeySet> KeySet::Parse(const nlohmann::json& jwks) {
  const auto list = jwks.find("keys");
  if (list == jwks.end() || !list->is_array()) return absl::UnavailableError("the response is not a JSON Web Key Set");
  KeySet set;
  for (const nlohmann::json& jwk : *list) {
    std::string parameters = PublicJwk(jwk);
    if (parameters.empty()) continue;
    absl::StatusOr<SignatureCheck> check = ProcessBackend().import_key(parameters);
    if (!check.ok()) continue;  // RFC 7517, section 5
    set.keys_.push_back({.id = StringMember(jwk, "kid"),
                         .algorithm = StringMember(jwk, "alg"),
                         .type = StringMember(jwk, StringMember(jwk, "kty") == "RSA" ? "kty" : "crv"),
                         .jwk = std::move(parameters),
                         .check = *std::move(check)});
  }
  return set;
}

bool KeySet::HasKeyId(const std::string& id) const {
  return !id.empty() && std::any_of(keys_.begin(), keys_.end(), [&id](const Key& key) { return key.id == id; });
}

bool KeySet::Includes(const KeySet& other) const {
  return std::all_of(other.keys_.begin(), other.keys_.end(), [this](const Key& wanted) {
    return std::any_of(keys_.begin(), keys_.end(), [&wanted](const Key& key) {
      return key.jwk == wanted.jwk && key.id == wanted.id && key.algorithm == wanted.algorithm;
    });
  });
}

bool KeySet::Verifies(const Jwt& jwt) const {
  return std::any_of(keys_.begin(), keys_.end(), [&jwt](const Key& key) {
    if (!jwt.key_id.empty() && !key.id.empty() && key.id != jwt.key_id) return false;
    if (!key.algorithm.empty() && key.algorithm != jwt.algorithm) return false;
    return key.type == KeyTypeOf(jwt.algorithm) && key.check(jwt.text);
  });
}

}  // namespace penstock::broker::oidc
