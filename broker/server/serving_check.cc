#include "broker/server/serving_check.h"

#include <utility>

#include "common/status_details.h"

namespace penstock::broker {
namespace {

std::string WhyOutOfService(const ClusterView* view) {
  if (view == nullptr) return "the store is closed";
  // A corrupt broker leads only as a last resort.
  if (view->role == v1::ClusterBroker::ROLE_LEADS && view->cluster.data().corrupt()) return "";
  if (!view->problem.empty()) return view->problem;
  if (view->role == v1::ClusterBroker::ROLE_COPIES) return "the broker is copying the leader's store";
  if (view->role == v1::ClusterBroker::ROLE_WAITS) return "the broker has not joined the cluster yet";
  return "";
}

}  // namespace

std::string ServingCheck::Check(const std::shared_ptr<const ClusterView>& view, bool engine_runs, absl::Duration now) {
  if (std::string reason = WhyOutOfService(view.get()); !reason.empty()) {
    *this = ServingCheck();
    return reason;
  }
  // A member whose disk hangs publishes no new view.
  const bool is_fresh = std::exchange(last_view_, view) != view;
  const bool follows = !LeaderOf(view->refusal).value_or("").empty();
  if (is_fresh && (follows ? IsCaughtUp(*view, now) : engine_runs)) serving_until_ = now + kGrace;
  if (now < serving_until_) return "";
  return follows ? "the broker is behind the leader" : "there is no live leader";
}

bool ServingCheck::IsCaughtUp(const ClusterView& view, absl::Duration now) {
  const uint64_t committed = view.cluster.commit_sequence();
  const bool has_all = view.applied_sequence >= committed;
  if (!has_all && target_ && view.applied_sequence < *target_) return false;
  const bool in_time = target_ && now - target_seen_at_ <= kMaxLag;
  target_ = committed;
  target_seen_at_ = now;
  return has_all || in_time;
}

}  // namespace penstock::broker
