#include "broker/api/access/gate.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "broker/oidc/verifier.h"
#include "common/status.h"

namespace penstock::broker {

std::shared_ptr<const AccessPolicy> Gate::policy() const {
  MutexLock lock(mu_);
  return policy_;
}

void Gate::SetPolicy(std::shared_ptr<const AccessPolicy> policy) {
  MutexLock lock(mu_);
  policy_ = std::move(policy);
  ++policy_number_;
}

void Gate::Refresh() const {
  if (keeper_ != nullptr) keeper_->Refresh();
}

void Gate::SetToken(std::string_view token, Credentials* credentials) const {
  if (oidc::LooksLikeJwt(token) && verifier() != nullptr) return verifier()->Authenticate(token, credentials);
  credentials->token_hash = HashOfToken(token);
}

void Gate::SetAuthorization(std::string_view value, Credentials* credentials) const {
  if (const std::optional<std::string_view> token = BearerToken(value)) return SetToken(*token, credentials);
  credentials->token_hash = "none";
}

void Gate::DropProxyCertificate(absl::FunctionRef<std::string_view(const char*)> header, Credentials* credentials) {
  if (credentials->certificate_names.empty()) return;
  const std::string_view choice = header("penstock-proxy-certificate");
  if (choice == "share") return;
  constexpr const char* kProxyHeaders[] = {"x-forwarded-for", "x-forwarded-host", "x-forwarded-proto",
                                           "x-real-ip",       "forwarded",        "via"};
  const auto is_present = [header](const char* name) { return !header(name).empty(); };
  if (!choice.empty() || absl::c_any_of(kProxyHeaders, is_present)) credentials->certificate_names.clear();
}

void Gate::CountRefusal(const Caller& caller, std::string_view method, const absl::Status& status) const {
  if (keeper_ == nullptr || (!absl::IsUnauthenticated(status) && !absl::IsPermissionDenied(status))) return;
  keeper_->OnRefusal(caller, method.substr(method.rfind('.') + 1), status);
}

absl::StatusOr<std::shared_ptr<const Pass>> Gate::Admit(const Credentials& credentials, absl::Time now) const {
  if (!controlled_) return std::shared_ptr<const Pass>();
  if (IsSignedOut(credentials)) return absl::UnauthenticatedError("this session was signed out; sign in again");
  auto pass = std::make_shared<Pass>();
  pass->checked_by = policy_number_.load();
  absl::StatusOr<Grant> grant = policy()->Admit(credentials, now);
  if (!grant.ok() && !credentials.token_hash.empty()) {
    Refresh();  // the token may have been created a moment ago
    grant = policy()->Admit(credentials, now);
  }
  ASSIGN_OR_RETURN(pass->grant, std::move(grant));
  pass->credentials = credentials;
  return pass;
}

bool Gate::StillHolds(const Pass& pass, absl::Time now) const {
  if (now >= pass.grant.ends || IsSignedOut(pass.credentials)) return false;
  const OidcIdentity* const identity = pass.credentials.identity.get();
  if (identity != nullptr && identity->stale != nullptr && *identity->stale) return false;
  const uint64_t number = policy_number_;
  if (pass.checked_by == number) return true;
  const absl::StatusOr<Grant> grant = policy()->Admit(pass.credentials, now);
  if (!grant.ok() || grant->ends != pass.grant.ends || !grant->AllowsTheSame(pass.grant)) return false;
  pass.checked_by = number;
  return true;
}

}  // namespace penstock::broker
