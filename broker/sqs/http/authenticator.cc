#include "broker/sqs/http/authenticator.h"

#include "broker/sqs/http/port_errors.h"
#include "broker/web/web_options.h"
#include "common/access/sqs_keys.h"
#include "common/clock.h"
#include "common/http/listen_address.h"
#include "common/status.h"

namespace penstock::broker::sqs {
namespace {

constexpr size_t kCachedCredentialsMax = 1'000;

// Keeps web pages from using a broker that their visitor's browser can reach. Browsers send Origin with every POST.
// They mark a GET with Sec-Fetch-Site only on loopback hosts and HTTPS, and DNS rebinding makes it look same-origin.
absl::Status CheckNotFromWebPage(const HttpRequest& http, bool verified) {
  const std::string_view site = http.Header("sec-fetch-site");
  if (!http.Header("origin").empty() || (!verified && (site == "cross-site" || site == "same-site"))) {
    return Error(ErrorType::kAccessDenied,
                 "The SQS port does not accept requests from web pages. Call it from a server.");
  }
  if (verified || http.method == "POST") return absl::OkStatus();
  const absl::StatusOr<ListenAddress> host = ParseListenAddress(HostOfAuthority(http.Header("host")) + ":0");
  if (host.ok() && host->IsLoopback()) return absl::OkStatus();
  return Error(ErrorType::kAccessDenied, "A GET request needs a verified signature or a loopback host. Use POST.");
}

}  // namespace

absl::StatusOr<Caller> Authenticator::Identify(const HttpRequest& http, const Form& query, const Signature& signature,
                                               std::string_view action) {
  Caller caller = {.address = http.address, .via = "sqs", .peer = http.peer};
  if (gate_.controlled()) {
    const absl::Status status = Authenticate(http, query, signature, &caller.credentials);
    gate_.CountRefusal(caller, action, status);
    RETURN_IF_ERROR(status);
  }
  RETURN_IF_ERROR(CheckNotFromWebPage(http, /*verified=*/gate_.controlled() && signature.present));
  return caller;
}

absl::Status Authenticator::Authenticate(const HttpRequest& http, const Form& query, const Signature& signature,
                                         Credentials* credentials) {
  const absl::Time now = WallNow();
  if (!signature.present) {
    credentials->certificate_names = http.certificate_names;
    Gate::DropProxyCertificate([&http](const char* name) { return http.Header(name); }, credentials);
    if (gate_.Admit(*credentials, now).ok()) return absl::OkStatus();
    return PortError(PortErrorType::kMissingAuthenticationToken,
                     "The request is not signed. Create credentials with: penstock access token create --sqs");
  }
  credentials->token_hash = "unverified";  // a failure counts as an unknown token
  RETURN_IF_ERROR(CheckComplete(signature));
  ASSIGN_OR_RETURN(const DerivedKeys* keys, KeysFor(signature));
  RETURN_IF_ERROR(VerifySignature(signature, keys->signing_key, http, query, now));
  credentials->token_hash = keys->token_hash;
  return gate_.Admit(*credentials, now).status();
}

absl::StatusOr<const Authenticator::DerivedKeys*> Authenticator::KeysFor(const Signature& signature) {
  if (const auto found = cache_.find(signature.credential); found != cache_.end()) return &found->second;
  if (master_key_.empty())
    return absl::UnauthenticatedError("The broker cannot verify signatures. Set its option sqs.key_file.");
  const std::string secret = sqs_keys::DeriveSecret(master_key_, signature.access_key_id);
  const std::string token_hash = HashOfToken(secret);
  gate_.Refresh();  // the token may have been created a moment ago
  if (gate_.policy()->FindToken(token_hash) == nullptr) {
    return absl::UnauthenticatedError(
        "The access key ID is unknown. Create one with penstock access token create --sqs and the broker's "
        "sqs.key_file.");
  }
  if (cache_.size() >= kCachedCredentialsMax) cache_.clear();
  return &cache_.emplace(signature.credential, DerivedKeys{token_hash, DeriveSigningKey(secret, signature)})
              .first->second;
}

}  // namespace penstock::broker::sqs
