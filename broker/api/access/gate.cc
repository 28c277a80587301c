#include "broker/api/access/gate.h"

#include <utility>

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

absl::StatusOr<std::shared_ptr<const Pass>> Gate::Admit(const Credentials& credentials, absl::Time now) const {
  if (!controlled_) return std::shared_ptr<const Pass>();
  auto pass = std::make_shared<Pass>();
  pass->checked_by = policy_number_.load();
  ASSIGN_OR_RETURN(pass->grant, policy()->Admit(credentials, now));
  pass->credentials = credentials;
  return pass;
}

bool Gate::StillHolds(const Pass& pass, absl::Time now) const {
  if (now >= pass.grant.ends) return false;
  const uint64_t number = policy_number_;
  if (pass.checked_by == number) return true;
  const absl::StatusOr<Grant> grant = policy()->Admit(pass.credentials, now);
  if (!grant.ok() || grant->ends != pass.grant.ends || !grant->AllowsTheSame(pass.grant)) return false;
  pass.checked_by = number;
  return true;
}

}  // namespace penstock::broker
