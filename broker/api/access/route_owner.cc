#include "broker/api/access/route_owner.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "broker/api/access/claims.h"
#include "broker/api/workflows/permissions.h"
#include "broker/model/schedule.h"
#include "broker/model/workflow.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {
namespace {

RouteOwner ToRouteOwner(const Gate& gate, const Pass& pass) {
  RouteOwner owner = {pass.grant.name};
  const OidcIdentity* identity = pass.credentials.identity.get();
  if (identity == nullptr) return owner;
  const std::shared_ptr<const AccessPolicy> policy = gate.policy();
  for (const std::string& group : identity->groups) {
    std::string principal = identity->GroupPrincipal(group);
    if (policy->HasRulesFor(principal)) owner.push_back(std::move(principal));
  }
  return owner;
}

}  // namespace

void SetRouteOwner(const Gate& gate, const Pass* pass, QueueCommand* command) {
  const bool configures = command->verb == QueueVerb::kCreate || command->verb == QueueVerb::kUpdate;
  if (pass != nullptr && configures) command->route_owner = ToRouteOwner(gate, *pass);
}

void SetRouteOwner(const Gate& gate, const Pass* pass, ScheduleCommand* command) {
  if (pass == nullptr || command->change == nullptr) return;
  ScheduleChange change = *command->change;
  v1::TaskSpec spec;
  if (!change.task || change.task->labels != flows::kGraphLabel || !spec.ParseFromString(change.task->spec)) return;
  Claim claim;
  workflows::ClaimGraph(spec, &claim);
  if (claim.extra.empty()) return;
  change.task->owner = ToRouteOwner(gate, *pass);
  change.task->permissions.assign(claim.extra.begin(), claim.extra.end());
  command->change = std::make_shared<const ScheduleChange>(std::move(change));
}

absl::Status CheckRouteOwner(const AccessPolicy& policy, const RouteOwner& owner, const RoutePermissions& needed) {
  for (const auto& permission : needed) {
    const auto has_it = [&](const std::string& principal) {
      return policy.GrantOf(principal).Allows(permission.first, permission.second);
    };
    if (std::none_of(owner.begin(), owner.end(), has_it)) {
      return policy.GrantOf(owner.front()).Check(permission.first, permission.second);
    }
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker
