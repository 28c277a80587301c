#include "broker/oidc/verifier.h"

#include <unistd.h>

#include "broker/oidc/claims.h"
#include "broker/oidc/provider.h"
#include "common/clock.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::oidc {
namespace {

// The clients' limit. It leaves room for other headers in gRPC's 16 KiB of metadata.
constexpr size_t kBearerBytesMax = 14 << 10;

}  // namespace

absl::Status CheckSupported(const AccessPolicy& policy) {
  if (policy.issuers().empty() || ProcessBackend().fetch != nullptr) return absl::OkStatus();
  return absl::InvalidArgumentError("issuers require a penstock-broker that was built with PENSTOCK_BUILD_OIDC=ON");
}

absl::Status CheckIssuerFiles(const Issuer& issuer) {
  const std::pair<std::string_view, std::string> files[] = {
      {"ca_file", issuer.endpoint.ca_file},
      {"token_file", issuer.endpoint.token_file},
      {"client_secret_file", issuer.sign_in ? issuer.sign_in->client_secret_file : ""}};
  for (const auto& [key, path] : files) {
    if (path.empty() || ::access(path.c_str(), R_OK) == 0) continue;
    // The path could be a secret that was pasted by mistake.
    return absl::InvalidArgumentError(fmt::format("cannot read the {} of issuer '{}'", key, issuer.name));
  }
  return absl::OkStatus();
}

void Verifier::Configure(std::shared_ptr<const AccessPolicy> policy) {
  MutexLock lock(mu_);
  if (stopped_) return;
  std::map<std::string, std::shared_ptr<Provider>> kept;
  for (const auto& [name, provider] : providers_) {
    const Issuer* issuer = policy->FindIssuer(name);
    if (issuer == nullptr || *issuer != *policy_->FindIssuer(name)) provider->Invalidate();
    if (issuer != nullptr && provider->Serves(*issuer)) {
      kept[name] = provider;
    } else {
      provider->RequestStop();
    }
  }
  for (const Issuer& issuer : policy->issuers()) {
    if (!kept.contains(issuer.name)) kept[issuer.name] = unjoined_.emplace_back(std::make_shared<Provider>(issuer));
  }
  std::erase_if(unjoined_, [](const std::shared_ptr<Provider>& provider) {
    const bool exited = provider->exited();
    if (exited) provider->Join();
    return exited;
  });
  providers_ = std::move(kept);
  policy_ = std::move(policy);
  cache_.Clear();
}

void Verifier::Stop() {
  std::vector<std::shared_ptr<Provider>> providers;
  {
    MutexLock lock(mu_);
    stopped_ = true;
    providers.swap(unjoined_);
  }
  for (const auto& provider : providers) provider->RequestStop();
  for (const auto& provider : providers) provider->Join();
}

void Verifier::AuthenticateUncached(std::string_view token, Credentials* credentials) {
  credentials->token_hash = HashOfToken(token);
  while (true) {
    const std::shared_ptr<const AccessPolicy> policy = CurrentPolicy();
    credentials->identity = nullptr;
    credentials->await_keys = nullptr;
    // A token in the access file may have any form.
    const bool is_local = policy->issuers().empty() || policy->FindToken(credentials->token_hash) != nullptr;
    credentials->token_error = is_local ? absl::OkStatus() : VerifyBearer(*policy, token, credentials);
    if (credentials->identity == nullptr) reload_();
    MutexLock lock(mu_);
    if (policy != policy_) continue;
    if (credentials->identity != nullptr) cache_.Add(token, *credentials);
    return;
  }
}

absl::Status Verifier::VerifyBearer(const AccessPolicy& policy, std::string_view token, Credentials* credentials) {
  if (token.size() > kBearerBytesMax) {
    return absl::UnauthenticatedError("the JWT exceeds 14 KiB; make the issuer include fewer groups or claims");
  }
  ASSIGN_OR_RETURN(const Jwt jwt, ParseJwt(token));
  ASSIGN_OR_RETURN(const Issuer* issuer, SelectIssuer(policy.issuers(), jwt.claims));
  RETURN_IF_ERROR(CheckNotBefore(jwt.claims, WallNow()));
  ASSIGN_OR_RETURN(const std::shared_ptr<Provider> provider, FindProvider(*issuer));
  const Provider::Verdict verdict = provider->CheckSignature(jwt);
  if (verdict.status.ok()) {
    // AccessPolicy::Admit checks the expiry on every call, and the rejection is then counted for this principal.
    ASSIGN_OR_RETURN(OidcIdentity identity, IdentityOf(*issuer, jwt.claims));
    identity.stale = verdict.stale;
    identity.rules = policy.RulesOf(identity);
    if (const std::string overage = ExplainGroupOverage(*issuer, jwt.claims);
        !overage.empty() && identity.rules->empty()) {
      return absl::PermissionDeniedError(
          fmt::format("no access rule applies to {}. {}", identity.Principal(), overage));
    }
    identity.policy_id = policy.id();
    credentials->identity = std::make_shared<OidcIdentity>(std::move(identity));
    return absl::OkStatus();
  }
  RETURN_IF_ERROR(CheckNotExpired(jwt.claims, WallNow()));  // no key can help then
  if (verdict.pending_fetch == 0) return verdict.status;
  credentials->await_keys = [this, provider, fetch = verdict.pending_fetch,
                             text = std::string(token)](const Credentials::Resume& resume) {
    provider->AfterFetch(fetch, [this, text, resume] {
      Credentials decided;
      Authenticate(text, &decided);
      decided.await_keys = nullptr;
      resume(decided);
    });
  };
  return verdict.status;
}

absl::StatusOr<nlohmann::json> Verifier::Discover(const Issuer& issuer) {
  ASSIGN_OR_RETURN(const std::shared_ptr<Provider> provider, FindProvider(issuer));
  return provider->Discover();
}

absl::StatusOr<nlohmann::json> Verifier::VerifyIdToken(const Issuer& issuer, std::string_view token) {
  if (!issuer.sign_in) return absl::UnauthenticatedError("the issuer is not configured for sign-in");
  const std::string& client_id = issuer.sign_in->client_id;
  ASSIGN_OR_RETURN(Jwt jwt, ParseJwt(token));
  RETURN_IF_ERROR(CheckIssuerAndAudience(jwt.claims, issuer.endpoint.url, {client_id}));
  if (jwt.claims.contains("azp") && StringMember(jwt.claims, "azp") != client_id) {
    return absl::UnauthenticatedError("the ID token was issued to another client (azp)");
  }
  RETURN_IF_ERROR(CheckNotBefore(jwt.claims, WallNow()));
  RETURN_IF_ERROR(CheckNotExpired(jwt.claims, WallNow()));
  ASSIGN_OR_RETURN(const std::shared_ptr<Provider> provider, FindProvider(issuer));
  Provider::Verdict verdict = provider->CheckSignature(jwt);
  if (verdict.pending_fetch != 0) {
    provider->WaitForFetch(verdict.pending_fetch);
    verdict = provider->CheckSignature(jwt);
  }
  RETURN_IF_ERROR(verdict.status);
  return absl::StatusOr<nlohmann::json>(absl::in_place, std::move(jwt.claims));
}

std::map<std::string, absl::Status> Verifier::FetchResults() const {
  std::map<std::string, absl::Status> results;
  MutexLock lock(mu_);
  for (const auto& [name, provider] : providers_) results[name] = provider->status();
  return results;
}

absl::StatusOr<std::shared_ptr<Provider>> Verifier::FindProvider(const Issuer& issuer) const {
  MutexLock lock(mu_);
  const auto found = providers_.find(issuer.name);
  if (found != providers_.end() && found->second->Serves(issuer)) return found->second;
  return absl::UnavailableError("the issuer's settings have changed; try again");
}

std::shared_ptr<const AccessPolicy> Verifier::CurrentPolicy() const {
  MutexLock lock(mu_);
  return policy_;
}

}  // namespace penstock::broker::oidc
