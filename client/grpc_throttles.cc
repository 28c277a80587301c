#include <utility>

#include "client/breaker_proto.h"
#include "client/grpc_calls.h"
#include "client/merge_mask.h"
#include "client/proto_time.h"

namespace penstock {
namespace {

void Fill(const ThrottleRate& rate, v1::ThrottleRate* out) {
  out->set_tasks(rate.tasks);
  if (rate.tasks == 0) return;  // none any more
  SetProto(rate.period, out->mutable_period());
  out->set_burst(rate.burst);
}

ThrottleInfo ToThrottleInfo(const v1::Throttle& throttle) {
  ThrottleInfo info;
  info.name = throttle.name();
  info.queues.assign(throttle.queues().begin(), throttle.queues().end());
  info.types.assign(throttle.types().begin(), throttle.types().end());
  info.groups.assign(throttle.groups().begin(), throttle.groups().end());
  info.keys.assign(throttle.keys().begin(), throttle.keys().end());
  info.per = static_cast<ThrottlePer>(throttle.per());
  if (throttle.has_max_running()) info.max_running = throttle.max_running();
  if (throttle.has_rate()) {
    info.rate = {throttle.rate().tasks(), FromProto(throttle.rate().period()), throttle.rate().burst()};
  }
  if (throttle.has_circuit_breaker()) info.circuit_breaker = ToCircuitBreaker(throttle.circuit_breaker());
  info.open_circuits = throttle.open_circuits();
  info.note = throttle.note();
  info.unit = throttle.unit();
  info.running = throttle.running();
  info.waiting_meters = throttle.waiting_meters();
  for (const v1::ThrottleMeter& from : throttle.meters()) {
    ThrottleMeter& meter = info.meters.emplace_back();
    meter.scope = from.scope();
    meter.running = from.running();
    meter.available = from.available();
    meter.state = static_cast<MeterState>(from.state());
    if (from.has_open_time()) meter.open_time = FromProto(from.open_time());
    meter.waiting = from.waiting();
    meter.circuit = static_cast<CircuitState>(from.circuit());
    meter.failures = from.failures();
    meter.throttled_tasks = from.throttled_tasks();
  }
  info.more_meters = throttle.more_meters();
  info.throttled_tasks = throttle.throttled_tasks();
  info.more_throttled_tasks = throttle.more_throttled_tasks();
  return info;
}

class GrpcThrottles final : public ThrottleClient {
 public:
  explicit GrpcThrottles(GrpcCalls& calls) : calls_(calls) {}

  absl::StatusOr<ThrottleInfo> Create(NewThrottle throttle) override {
    v1::CreateThrottleRequest request;
    v1::Throttle* out = request.mutable_throttle();
    out->set_name(throttle.name);
    out->mutable_queues()->Assign(throttle.queues.begin(), throttle.queues.end());
    out->mutable_types()->Assign(throttle.types.begin(), throttle.types.end());
    out->mutable_groups()->Assign(throttle.groups.begin(), throttle.groups.end());
    out->mutable_keys()->Assign(throttle.keys.begin(), throttle.keys.end());
    out->set_per(static_cast<v1::ThrottlePer>(throttle.per));
    if (throttle.max_running) out->set_max_running(*throttle.max_running);
    if (throttle.rate) Fill(*throttle.rate, out->mutable_rate());
    if (throttle.circuit_breaker) *out->mutable_circuit_breaker() = ToBreakerProto(*throttle.circuit_breaker);
    out->set_note(throttle.note);
    out->set_unit(throttle.unit);
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::CreateThrottle, request));
    return ToThrottleInfo(response.throttle());
  }

  absl::StatusOr<ThrottleInfo> Update(const std::string& name, ThrottleChange change) override {
    v1::UpdateThrottleRequest request;
    request.set_name(name);
    // Whether there are none from now on, which the API wants to be told.
    const auto fill = [](const std::optional<std::vector<std::string>>& names, auto* out) {
      if (names) out->Assign(names->begin(), names->end());
      return names && names->empty();
    };
    request.set_all_queues(fill(change.queues, request.mutable_queues()));
    request.set_all_types(fill(change.types, request.mutable_types()));
    request.set_all_groups(fill(change.groups, request.mutable_groups()));
    request.set_all_keys(fill(change.keys, request.mutable_keys()));
    if (change.per) request.set_per(static_cast<v1::ThrottlePer>(*change.per));
    if (change.max_running) request.set_max_running(*change.max_running);
    request.set_no_max_running(change.no_max_running);
    if (change.rate) Fill(*change.rate, request.mutable_rate());
    request.set_no_rate(change.no_rate);
    if (change.circuit_breaker) *request.mutable_circuit_breaker() = ToBreakerProto(*change.circuit_breaker);
    request.set_no_circuit_breaker(change.no_circuit_breaker);
    if (change.unit) request.set_unit(*change.unit);
    if (change.note) request.set_note(*change.note);
    *request.mutable_update_mask() = MergeMask({"circuit_breaker"}, change.reset);
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::UpdateThrottle, request));
    return ToThrottleInfo(response.throttle());
  }

  absl::StatusOr<ThrottleInfo> Get(const std::string& name) override {
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::GetThrottle, name));
    return ToThrottleInfo(response.throttle());
  }

  absl::StatusOr<std::vector<ThrottleInfo>> List() override {
    return calls_.AskForAll(&Stub::ListThrottles, &v1::ListThrottlesResponse::throttles, ToThrottleInfo);
  }

  absl::Status Delete(const std::string& name) override { return calls_.Ask(&Stub::DeleteThrottle, name).status(); }

 private:
  using Stub = v1::ThrottleService::Stub;

  GrpcCalls& calls_;
};

}  // namespace

std::unique_ptr<ThrottleClient> MakeGrpcThrottles(GrpcCalls& calls) { return std::make_unique<GrpcThrottles>(calls); }

}  // namespace penstock
