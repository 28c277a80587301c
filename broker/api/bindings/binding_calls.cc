#include "broker/api/bindings/binding_calls.h"

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "broker/api/bindings/topic.h"
#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/internal/v1/bindings.pb.h"
#include "penstock/v1/broadcast_service.pb.h"

namespace penstock::broker::bindings {
namespace {

constexpr char kBindingKind = static_cast<char>(ApiRecord::kBinding);
constexpr size_t kMaxBindings = 100'000;
constexpr size_t kMaxRoutingKeyBytes = 1'024;
constexpr int kBindingsPerPage = 1'000;

// The comma sorts before every character of a name.
template <class Binding>
std::string BindingId(const Binding& binding) {
  return fmt::format("{},{},{}", binding.exchange(), binding.queue(), binding.routing_key());
}

absl::Status CheckBinding(const v1::Binding& binding, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath("binding.exchange"), binding.exchange(), limits.name));
  RETURN_IF_ERROR(CheckName(FieldPath("binding.queue"), binding.queue(), limits.name));
  return CheckSize(FieldPath("binding.routing_key"), binding.routing_key(), 0, kMaxRoutingKeyBytes);
}

// An empty body deletes the record.
void WriteBinding(Api& api, const v1::Binding& binding, std::string body, Call& call) {
  const size_t bytes = kSmallCommandBytes + 2 * binding.ByteSizeLong();
  Ask(
      api.context.door, api.context.tickets,
      PutRecordsCommand{{}, ApiRecord::kBinding, {{BindingId(binding), std::move(body)}}}, bytes,
      [&call](const Reply& reply) { call.End(reply.status); }, call.Patience());
}

// Concurrent calls may exceed the limit slightly.
absl::Status CheckRoomForBinding(const TaskReader& reader, const v1::Binding& binding) {
  const Keys& keys = reader.keys();
  const std::string key = keys.OfApi(ApiRecord::kBinding, BindingId(binding));
  if (reader.store().Get(Family::kMeta, key).ok()) return absl::OkStatus();
  size_t count = 0;
  RETURN_IF_ERROR(reader.store().Scan(Family::kMeta, keys.First(kBindingKind), keys.Past(kBindingKind),
                                      [&count](std::string_view, std::string_view) { return ++count < kMaxBindings; }));
  if (count < kMaxBindings) return absl::OkStatus();
  return absl::ResourceExhaustedError(
      fmt::format("the limit of {} bindings has been reached; remove some with UnbindQueue", kMaxBindings));
}

void BindQueue(Api& api, const v1::BindQueueRequest& request, v1::BindQueueResponse*, Call& call) {
  const v1::Binding& binding = request.binding();
  if (const absl::Status valid = CheckBinding(binding, api.context.limits); !valid.ok()) return call.End(valid);
  const absl::Status reading = api.context.Read([&api, &binding, &call](std::unique_ptr<TaskReader> reader) {
    const absl::Status room = reader == nullptr ? StoppingError() : CheckRoomForBinding(*reader, binding);
    if (!room.ok()) return call.End(room);
    records::BindingRecord record;
    record.set_exchange(binding.exchange());
    record.set_queue(binding.queue());
    record.set_routing_key(binding.routing_key());
    record.set_topic(binding.topic());
    WriteBinding(api, binding, record.SerializeAsString(), call);
  });
  if (!reading.ok()) call.End(reading);
}

void UnbindQueue(Api& api, const v1::UnbindQueueRequest& request, v1::UnbindQueueResponse*, Call& call) {
  const absl::Status valid = CheckBinding(request.binding(), api.context.limits);
  valid.ok() ? WriteBinding(api, request.binding(), "", call) : call.End(valid);
}

bool IsListed(const records::BindingRecord& record, const v1::ListBindingsRequest& request) {
  if (!request.has_routing_key()) return true;
  return record.topic() ? TopicMatches(record.routing_key(), request.routing_key())
                        : record.routing_key() == request.routing_key();
}

// `pass` is null without access control.
absl::Status ReadBindings(const TaskReader& reader, const Pass* pass, const v1::ListBindingsRequest& request,
                          v1::ListBindingsResponse* response) {
  const Keys& keys = reader.keys();
  const std::string& exchange = request.exchange();
  std::string begin = keys.OfApi(ApiRecord::kBinding, exchange);
  const std::string end = exchange.empty() ? keys.Past(kBindingKind) : begin + static_cast<char>(',' + 1);
  begin = std::clamp(keys.OfApi(ApiRecord::kBinding, request.page_token()), begin, end);
  absl::Status opened;
  RETURN_IF_ERROR(reader.store().Scan(Family::kMeta, begin, end, [&](std::string_view key, std::string_view value) {
    const auto record = OpenRecord<records::BindingRecord>(key, value);
    opened = record.status();
    if (!record.ok() || !IsListed(*record, request)) return record.ok();
    if (pass != nullptr && !HasAnyRight(pass->grant, record->queue())) {
      response->set_withheld(!exchange.empty());
      return true;
    }
    if (response->bindings_size() == kBindingsPerPage) {
      response->set_next_page_token(BindingId(*record));
      return false;
    }
    v1::Binding& binding = *response->add_bindings();
    binding.set_exchange(record->exchange());
    binding.set_queue(record->queue());
    binding.set_routing_key(record->routing_key());
    binding.set_topic(record->topic());
    return true;
  }));
  return opened;
}

void ListBindings(Api& api, const v1::ListBindingsRequest& request, v1::ListBindingsResponse* response, Call& call) {
  absl::Status valid = CheckSize(FieldPath("routing_key"), request.routing_key(), 0, kMaxRoutingKeyBytes);
  if (!request.exchange().empty()) {
    valid.Update(CheckName(FieldPath("exchange"), request.exchange(), api.context.limits.name));
  }
  if (!valid.ok()) return call.End(valid);
  ReadThenEnd(api, call, [&request, response, pass = call.pass()](const TaskReader* reader) {
    return ReadBindings(*reader, pass.get(), request, response);
  });
}

// Without the permission for the exchange, any team could make the sends of another team fail.
constexpr auto kClaimBinding = [](const auto& request, Claim* claim) {
  claim->queues = {request.binding().queue(), request.binding().exchange()};
};

// Producers have only the submit permission.
void ClaimListBindings(const v1::ListBindingsRequest&, Claim* claim) { claim->any_right = true; }

}  // namespace

std::vector<Method> BindingMethods() {
  // Every worker binds its queues when it starts.
  return {
      Unaudited(Unary(kChanges, Right::kWork, scope::Of<kClaimBinding>(), route::FirstPartition(), BindQueue)),
      Unary(kChanges, Right::kWork, scope::Of<kClaimBinding>(), route::FirstPartition(), UnbindQueue),
      Unary(kAsks, Right::kRead, scope::Of<ClaimListBindings, ScopeRule::Visibility::kFilteredByHandler>(),
            route::FirstPartition(), ListBindings),
  };
}

}  // namespace penstock::broker::bindings
