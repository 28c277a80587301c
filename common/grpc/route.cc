#include "common/grpc/route.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "common/clock.h"
#include "common/grpc/forwarding_metadata.h"
#include "common/grpc/grpc_time.h"
#include "common/status.h"
#include "common/status_details.h"

namespace penstock {

bool Way::AwaitAttempt(absl::Duration time) const {
  const gpr_timespec deadline = GrpcDeadline(time);
  grpc_connectivity_state state = channel_->GetState(/*try_to_connect=*/true);
  while ((state == GRPC_CHANNEL_IDLE || state == GRPC_CHANNEL_CONNECTING) &&
         channel_->WaitForStateChange(state, deadline)) {
    state = channel_->GetState(/*try_to_connect=*/true);
  }
  return state == GRPC_CHANNEL_READY;
}

absl::StatusOr<std::shared_ptr<Route>> Route::Open(ChannelOptions options) {
  ASSIGN_OR_RETURN(std::vector<std::string> brokers, SplitBrokers(options.broker));
  ASSIGN_OR_RETURN(std::shared_ptr<ChannelMaker> maker, ChannelMaker::Open(std::move(options)));
  return std::shared_ptr<Route>(new Route(std::move(maker), std::move(brokers)));
}

std::shared_ptr<Route> Route::Another() const {
  MutexLock lock(mu_);
  return std::shared_ptr<Route>(new Route(maker_, search_.listed()));
}

void Route::OpenWay::RefreshIfDue() {
  if (refresh.IsDue(way->channel())) *this = {way->Reconnect(), DnsRefresh(way->broker())};
}

Route::Attempt Route::Current() {
  MutexLock lock(mu_);
  const std::string& broker = search_.current();
  if (!ways_.contains(broker)) {
    const std::vector<std::string>& listed = search_.listed();
    std::erase_if(ways_, [&](const auto& way) { return std::count(listed.begin(), listed.end(), way.first) == 0; });
    ways_.emplace(broker,
                  OpenWay{std::make_shared<Way>(maker_->For(broker, search_.in_cluster())), DnsRefresh(broker)});
  }
  OpenWay& open = ways_.at(broker);
  open.RefreshIfDue();
  return {open.way, search_.turn()};
}

Route::Next Route::OnFailure(const Attempt& attempt, const absl::Status& status) {
  const std::optional<std::string> leader = LeaderOf(status);
  const grpc_connectivity_state state = attempt->channel().GetState(/*try_to_connect=*/false);
  const bool connect_failed = state == GRPC_CHANNEL_TRANSIENT_FAILURE || state == GRPC_CHANNEL_CONNECTING;
  MutexLock lock(mu_);
  Next next = search_.OnFailure(attempt.turn, leader, ElapsedNow(), connect_failed);
  if (connect_failed && DnsRefresh(attempt->broker()).uses_dns())
    next.pause_max = std::min(next.pause_max, DnsRefresh::kInterval);
  const auto open = ways_.find(attempt->broker());
  if (open == ways_.end() || open->second.way != attempt.way) return next;
  if (leader) {
    // A load balancer may send a new connection to another broker.
    ways_.erase(open);
  } else {
    open->second.RefreshIfDue();
  }
  return next;
}

void Route::PrepareStream(grpc::ClientContext* context) const {
  MutexLock lock(mu_);
  if (!search_.behind_balancer()) {
    const std::vector<std::string> unreachable = search_.UnreachableLeaders(ElapsedNow());
    if (unreachable.empty()) return;
    const std::string list = absl::StrJoin(unreachable, ",");
    if (IsValidMetadata(list)) context->AddMetadata(kUnreachableKey, list);
  }
  context->AddMetadata(kForwardKey, "1");
}

void Route::OnResponse(const Attempt& attempt, const grpc::ClientContext& context) {
  const auto& metadata = context.GetServerInitialMetadata();
  const std::optional<std::string> leader = FindMetadata(metadata, kLeaderKey);
  MutexLock lock(mu_);
  if (metadata.contains(kForwardedKey)) search_.OnStreamForwarded(ElapsedNow());
  if (leader) search_.OnLeaderHint(attempt.turn, *leader, ElapsedNow());
}

bool Route::in_cluster() const {
  MutexLock lock(mu_);
  return search_.in_cluster();
}

}  // namespace penstock
