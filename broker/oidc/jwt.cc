#include "broker/oidc/jwt.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "common/json/shallow_object.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::oidc {
namespace {

constexpr size_t kJwtBytesMax = 64 << 10;
constexpr int kJsonDepthMax = 32;
constexpr size_t kExcerptBytes = 200;

constexpr std::pair<std::string_view, std::string_view> kKeyTypes[] = {
    {"RS256", "RSA"}, {"RS384", "RSA"},   {"RS512", "RSA"},   {"PS256", "RSA"},  {"PS384", "RSA"},
    {"PS512", "RSA"}, {"ES256", "P-256"}, {"ES384", "P-384"}, {"ES512", "P-521"}};

nlohmann::json DecodeObject(absl::string_view part) {
  std::string text;
  if (!IsBase64Url(ToStd(part)) || !absl::WebSafeBase64Unescape(part, &text)) return nullptr;
  return ParseObject(text);
}

absl::Status MalformedJwt() { return absl::UnauthenticatedError("the access token is not a well-formed, signed JWT"); }

}  // namespace

absl::StatusOr<Jwt> ParseJwt(std::string_view text) {
  if (text.size() > kJwtBytesMax) return MalformedJwt();
  const std::vector<absl::string_view> parts = absl::StrSplit(ToAbsl(text), '.');
  if (parts.size() != 3) return MalformedJwt();
  const nlohmann::json header = DecodeObject(parts[0]);
  Jwt jwt = {text, StringMember(header, "alg"), StringMember(header, "kid"), DecodeObject(parts[1])};
  if (header.is_null() || jwt.claims.is_null()) return MalformedJwt();
  if (KeyTypeOf(jwt.algorithm).empty()) {
    return absl::UnauthenticatedError(fmt::format(
        "the JWT's algorithm '{}' is not allowed; use RS256, PS256, ES256, or one of their 384 and 512 variants",
        Excerpt(jwt.algorithm)));
  }
  if (header.contains("crit")) return absl::UnauthenticatedError("the JWT requires an unsupported extension (crit)");
  if (!IsBase64Url(ToStd(parts[2]))) return MalformedJwt();
  return jwt;
}

std::string_view KeyTypeOf(std::string_view algorithm) {
  for (const auto& [name, type] : kKeyTypes) {
    if (name == algorithm) return type;
  }
  return "";
}

bool IsBase64Url(std::string_view text) {
  const auto is_digit = [](unsigned char c) { return absl::ascii_isalnum(c) || c == '-' || c == '_'; };
  return !text.empty() && text.size() % 4 != 1 && std::all_of(text.begin(), text.end(), is_digit);
}

nlohmann::json ParseObject(std::string_view text) { return ParseShallowObject(text, kJsonDepthMax); }

std::string StringMember(const nlohmann::json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_string() ? found->get<std::string>() : "";
}

std::string Excerpt(std::string_view text) { return absl::CHexEscape(ToAbsl(text.substr(0, kExcerptBytes))); }

}  // namespace penstock::broker::oidc
