#include "common/grpc/route.h"

#include <algorithm>

#include "common/clock.h"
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

Route::Attempt Route::Current() {
  MutexLock lock(mu_);
  const std::string& broker = search_.current();
  if (!ways_.contains(broker)) {
    const std::vector<std::string>& listed = search_.listed();
    std::erase_if(ways_, [&](const auto& way) { return std::count(listed.begin(), listed.end(), way.first) == 0; });
    ways_[broker] = std::make_shared<Way>(maker_->For(broker, search_.in_cluster()));
  }
  return {ways_[broker], search_.turn()};
}

Route::Next Route::OnFailure(const Attempt& attempt, const absl::Status& status) {
  const std::optional<std::string> leader = LeaderOf(status);
  MutexLock lock(mu_);
  return search_.OnFailure(attempt.turn, leader, ElapsedNow());
}

bool Route::in_cluster() const {
  MutexLock lock(mu_);
  return search_.in_cluster();
}

}  // namespace penstock
