#include "broker/web/sso/session.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_join.h"
#include "broker/web/gzip.h"
#include "common/coding.h"
#include "common/crypto/digest.h"
#include "fmt/format.h"

namespace penstock::broker::web::sso {
namespace {

// Browsers allow 4 KiB per cookie, and nginx as much for all response headers. Base64 adds a third.
constexpr size_t kCompressedSessionMax = 2'400;
// A follower forwards the groups in gRPC metadata.
constexpr size_t kSessionBytesMax = 9 << 10;

std::string SettingsDigest(const Issuer& issuer, SignInMethod method) {
  const std::string client = issuer.sign_in ? issuer.sign_in->client_id : "";
  const std::string audience = method == SignInMethod::kCodeFlow ? client : absl::StrJoin(issuer.audiences, " ");
  return Sha256(fmt::format("{} {}", issuer.fingerprint, audience)).substr(0, 8);
}

}  // namespace

Credentials SessionCredentials(OidcIdentity identity) {
  Credentials credentials;
  credentials.token_hash = HexSha256(identity.Principal());
  credentials.identity = std::make_shared<const OidcIdentity>(std::move(identity));
  return credentials;
}

absl::StatusOr<std::string> EncodeSession(const AccessPolicy& policy, const OidcIdentity& identity,
                                          SignInMethod method) {
  const Issuer* const issuer = policy.FindIssuer(identity.issuer);
  if (issuer == nullptr || issuer->fingerprint != identity.issuer_fingerprint) {
    return absl::UnauthenticatedError("the issuer's settings have changed; sign in again");
  }
  for (const bool all_groups : {true, false}) {
    std::string bytes(1, static_cast<char>(method));
    PutBytes(&bytes, identity.issuer);
    PutBytes(&bytes, SettingsDigest(*issuer, method));
    PutSigned(&bytes, absl::ToUnixMicros(identity.expiry));
    PutBytes(&bytes, identity.user);
    for (const std::string& group : identity.groups) {
      if (all_groups || policy.HasRulesFor(identity.GroupPrincipal(group))) PutBytes(&bytes, group);
    }
    if (bytes.size() > kSessionBytesMax) continue;
    std::string compressed = Gzip(bytes, GzipEffort::kSmall);
    if (compressed.empty()) return absl::InternalError("cannot compress the session cookie");
    if (compressed.size() <= kCompressedSessionMax) return compressed;
  }
  return absl::FailedPreconditionError(
      fmt::format("the access rules name more groups of {} than a session cookie can hold; ask your administrator to "
                  "grant these permissions through fewer groups",
                  identity.Principal()));
}

std::optional<Credentials> DecodeSession(const AccessPolicy& policy, std::string_view bytes, absl::Time started,
                                         absl::Time now) {
  const absl::StatusOr<std::string> plain = Gunzip(bytes, kSessionBytesMax);
  if (!plain.ok()) return std::nullopt;
  Decoder decoder(*plain);
  const auto method = static_cast<SignInMethod>(decoder.Byte());
  OidcIdentity identity;
  identity.issuer = decoder.Bytes();
  const Issuer* const issuer = policy.FindIssuer(identity.issuer);
  if (issuer == nullptr || decoder.Bytes() != SettingsDigest(*issuer, method)) return std::nullopt;
  identity.issuer_fingerprint = issuer->fingerprint;
  identity.expiry = absl::FromUnixMicros(decoder.Signed());
  // A shorter lifetime also applies to existing sessions.
  if (issuer->sign_in) identity.expiry = std::min(identity.expiry, started + issuer->sign_in->session_lifetime);
  identity.user = decoder.Bytes();
  while (!decoder.done()) identity.groups.emplace_back(decoder.Bytes());
  if (!decoder.ok() || identity.expiry <= now) return std::nullopt;
  return SessionCredentials(std::move(identity));
}

}  // namespace penstock::broker::web::sso
