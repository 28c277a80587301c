#include "common/grpc/route.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "common/clock.h"
#include "common/grpc/forwarding_metadata.h"
#include "common/grpc/grpc_time.h"
#include "common/grpc/status_grpc.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/version.h"
#include "penstock/v1/admin_service.grpc.pb.h"

namespace penstock {

Way::Way(std::shared_ptr<ChannelMaker> maker)
    : maker_(std::move(maker)),
      channel_(maker_->Make()),
      monitor_(maker_->UsesSystemResolver() ? std::make_unique<AddressMonitor>(channel_, maker_->host()) : nullptr) {
  OnReceived();
}

void Way::OnReceived() { received_micros_ = absl::ToInt64Microseconds(ElapsedNow()); }

void Way::OnTimeout(absl::Duration began) {
  // A timeout after a shorter silence says nothing about the connection.
  constexpr absl::Duration kSuspiciousSilence = absl::Milliseconds(500);
  const bool silent = absl::Microseconds(received_micros_.load()) <= std::min(began, ElapsedNow() - kSuspiciousSilence);
  if (silent && channel_->GetState(/*try_to_connect=*/false) == GRPC_CHANNEL_READY) Retire();
}

grpc::Status Way::CheckProtocol(grpc::ClientContext* context) {
  v1::GetProtocolResponse response;
  const grpc::Status status = stub<v1::AdminService::Stub>().GetProtocol(context, v1::GetProtocolRequest(), &response);
  return OnProtocol(status, response.protocol());
}

grpc::Status Way::OnProtocol(const grpc::Status& status, uint32_t protocol) {
  // If a proxy ends the call with OK trailers but no response, gRPC reports OK, or UNIMPLEMENTED in its synchronous
  // API.
  if (status.ok() ? protocol == 0 : status.error_message() == "No message returned for unary request") {
    return {grpc::StatusCode::UNAVAILABLE, "the call ended without a response"};
  }
  if (!status.ok() && status.error_code() != grpc::StatusCode::UNIMPLEMENTED) return status;
  if (!status.ok() || protocol < kProtocol) return ToGrpc(BrokerIsOlder(broker()));
  protocol_checked_ = true;
  return status;
}

bool Way::AwaitAttempt(absl::Duration time) const {
  constexpr absl::Duration kPoll = absl::Milliseconds(200);
  const absl::Duration deadline = ElapsedNow() + time;
  grpc_connectivity_state state = channel_->GetState(/*try_to_connect=*/true);
  while ((state == GRPC_CHANNEL_IDLE || state == GRPC_CHANNEL_CONNECTING) && !moved() && ElapsedNow() < deadline) {
    const bool changed = channel_->WaitForStateChange(state, GrpcDeadline(std::min(deadline - ElapsedNow(), kPoll)));
    // After a timeout gRPC starts the next attempt at once, so the failure state is easily missed.
    const bool ended = changed && state == GRPC_CHANNEL_CONNECTING;
    state = channel_->GetState(/*try_to_connect=*/true);
    if (ended) break;
  }
  return state == GRPC_CHANNEL_READY;
}

absl::StatusOr<std::shared_ptr<Route>> Route::Open(ChannelOptions options) {
  ASSIGN_OR_RETURN(std::vector<std::string> brokers, SplitBrokers(options.broker));
  ASSIGN_OR_RETURN(std::shared_ptr<ChannelMaker> maker, ChannelMaker::Open(std::move(options)));
  for (const std::string& broker : brokers) {
    if (!maker->ExposesTokenTo(broker)) continue;
    return absl::InvalidArgumentError("the access token would be sent to " + broker +
                                      " in plaintext; set PENSTOCK_TLS=1 to use TLS, or PENSTOCK_TLS=0 if the network "
                                      "is trusted");
  }
  return std::shared_ptr<Route>(new Route(std::move(maker), std::move(brokers)));
}

std::shared_ptr<Route> Route::Another() const {
  MutexLock lock(mu_);
  return std::shared_ptr<Route>(new Route(maker_, search_.listed()));
}

void Route::OpenWay::RefreshIfDue() {
  if (refresh.IsDue(way->channel())) *this = {way->Reconnect(), DnsRefresh(way->broker()), connect_timeout};
}

void Route::DropOutdatedWays(const std::string& broker) {
  const auto open = ways_.find(broker);
  if (open != ways_.end()) {
    const grpc_connectivity_state state = open->second.way->channel().GetState(/*try_to_connect=*/false);
    const bool moved = open->second.way->moved();
    if (!moved && state == GRPC_CHANNEL_READY) return;
    open->second.way->RequireProtocolCheck();
    if (moved || open->second.connect_timeout != connect_timeout_.value()) ways_.erase(open);
  }
  connect_timeout_.OnAttempt(ElapsedNow());
  if (std::shared_ptr<ChannelMaker> renewed = maker_->WithRenewedTls()) {
    maker_ = std::move(renewed);
    ways_.clear();
  }
}

void Route::RetireAfterFreeze() {
  constexpr absl::Duration kFrozenAfter = absl::Seconds(11);  // just over the keepalive period
  const absl::Time now = WallNow();
  if (now - std::exchange(last_tick_, now).value_or(now) <= kFrozenAfter) return;
  for (const auto& [broker, open] : ways_) open.way->Retire();
}

void Route::Tick() {
  MutexLock lock(mu_);
  RetireAfterFreeze();
}

Route::Attempt Route::Current() {
  MutexLock lock(mu_);
  if (last_tick_) RetireAfterFreeze();
  std::erase_if(ways_, [](const auto& entry) { return entry.second.way->retired(); });
  const std::string& broker = search_.current();
  DropOutdatedWays(broker);
  if (!ways_.contains(broker)) {
    const std::vector<std::string>& listed = search_.listed();
    std::erase_if(ways_, [&](const auto& way) { return std::count(listed.begin(), listed.end(), way.first) == 0; });
    const absl::Duration timeout = connect_timeout_.value();
    auto way = std::make_shared<Way>(maker_->For(broker, search_.in_cluster(), timeout));
    ways_.emplace(broker, OpenWay{std::move(way), DnsRefresh(broker), timeout});
  }
  OpenWay& open = ways_.at(broker);
  open.RefreshIfDue();
  if (open.way->monitor() != nullptr) open.way->monitor()->MarkUsed();
  return {open.way, search_.turn()};
}

Route::Next Route::OnFailure(const Attempt& attempt, const absl::Status& status) {
  attempt->RequireProtocolCheck();
  const std::optional<std::string> leader = LeaderOf(status);
  const grpc_connectivity_state state = attempt->channel().GetState(/*try_to_connect=*/false);
  const bool connect_failed = state == GRPC_CHANNEL_TRANSIENT_FAILURE || state == GRPC_CHANNEL_CONNECTING;
  MutexLock lock(mu_);
  Next next = search_.OnFailure(attempt.turn, leader, ElapsedNow(), connect_failed);
  if (maker_->ExposesTokenTo(search_.current())) {
    // The named leader counts as unreachable, so that a follower forwards.
    next = search_.OnFailure(search_.turn(), std::nullopt, ElapsedNow(), /*connect_failed=*/true);
  }
  if (connect_failed && DnsRefresh(attempt->broker()).uses_dns())
    next.pause_max = std::min(next.pause_max, DnsRefresh::kInterval);
  if (attempt->moved()) next.pause_max = std::min(next.pause_max, absl::Milliseconds(50));
  const auto open = ways_.find(attempt->broker());
  if (open == ways_.end() || open->second.way != attempt.way) return next;
  const std::vector<std::string>& listed = search_.listed();
  if (!connect_failed) {
    connect_timeout_.StartRound();
  } else if (search_.in_cluster() && open->second.connect_timeout == connect_timeout_.value() &&
             std::count(listed.begin(), listed.end(), attempt->broker()) > 0) {
    connect_timeout_.OnFailure(attempt->broker(), listed.size(), ElapsedNow());
  }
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
  attempt->OnReceived();
  const auto& metadata = context.GetServerInitialMetadata();
  const std::optional<std::string> leader = FindMetadata(metadata, kLeaderKey);
  MutexLock lock(mu_);
  if (attempt->channel().GetState(/*try_to_connect=*/false) == GRPC_CHANNEL_READY) connect_timeout_.OnSuccess();
  if (metadata.contains(kForwardedKey)) search_.OnStreamForwarded(ElapsedNow());
  if (leader) search_.OnLeaderHint(attempt.turn, *leader, ElapsedNow());
}

bool Route::connects_slowly() const {
  MutexLock lock(mu_);
  return connect_timeout_.value() > ConnectTimeout::kInitial;
}

std::string Route::Token() const {
  MutexLock lock(mu_);
  return maker_->Token();
}

bool Route::in_cluster() const {
  MutexLock lock(mu_);
  return search_.in_cluster();
}

}  // namespace penstock
