#include "broker/api/broadcast/broadcast_calls.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "broker/api/broadcast/channels.h"
#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "common/mutex.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/broadcast_service.pb.h"

namespace penstock::broker::broadcast {
namespace {

constexpr size_t kMaxMessagesPerCall = 1'000;
constexpr size_t kMaxKeyBytes = 256;
constexpr size_t kMaxEpochBytes = 64;

absl::Status CheckChannel(const std::string& channel, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath("channel"), channel, limits.name));
  return CheckPartition(FieldPath("channel"), channel, limits);
}

absl::Status Publish(Api& api, const v1::PublishBroadcastRequest& request) {
  const ApiLimits& limits = api.context.limits;
  RETURN_IF_ERROR(CheckChannel(request.channel(), limits));
  Span retention = kMinute;
  RETURN_IF_ERROR(
      ReadSpan(FieldPath("retention"), request.has_retention(), request.retention(), kSecond, 24 * kHour, &retention));
  const FieldPath list("messages");
  if (request.messages().empty()) return BadField(list, "is required");
  RETURN_IF_ERROR(CheckCount(list, static_cast<size_t>(request.messages_size()), kMaxMessagesPerCall));
  Items items;
  for (int i = 0; i < request.messages_size(); ++i) {
    const FieldPath at = list.At(i);
    const v1::BroadcastMessage& message = request.messages(i);
    RETURN_IF_ERROR(CheckSize(FieldPath(at, "key"), message.key(), 0, kMaxKeyBytes));
    RETURN_IF_ERROR(CheckSize(FieldPath(at, "data"), message.data(), 0, limits.message / 2));
    items.push_back(std::make_shared<const Item>(Item{message.key(), message.data()}));
  }
  api.broadcasts->Publish(request.channel(), items, api.context.clock.Read().elapsed + ToDuration(retention));
  return absl::OkStatus();
}

void PublishBroadcast(Api& api, const v1::PublishBroadcastRequest& request, v1::PublishBroadcastResponse*, Call& call) {
  call.End(Publish(api, request));
}

absl::StatusOr<Query> ToQuery(const Api& api, const v1::ReadBroadcastRequest& request) {
  RETURN_IF_ERROR(CheckChannel(request.channel(), api.context.limits));
  RETURN_IF_ERROR(CheckSize(FieldPath("key_prefix"), request.key_prefix(), 0, kMaxKeyBytes));
  const std::string& text = request.cursor();
  if (text.empty()) return Query{request.channel(), request.key_prefix(), api.broadcasts->Newest()};
  const size_t dot = text.find('.');
  uint64_t sequence = 0;
  if (dot > kMaxEpochBytes || !absl::SimpleAtoi(text.substr(dot + 1), &sequence)) {
    return BadField(FieldPath("cursor"), "is invalid; use the cursor that ReadBroadcast returned");
  }
  return Query{request.channel(), request.key_prefix(), {text.substr(0, dot), sequence}};
}

void Respond(const Api& api, const Query& query, v1::ReadBroadcastResponse* response, Call& call) {
  const Page page = api.broadcasts->Read(query, api.context.limits.message / 4);
  for (const auto& item : page.items) {
    v1::BroadcastMessage* message = response->add_messages();
    message->set_key(item->key);
    message->set_data(item->data);
  }
  response->set_cursor(fmt::format("{}.{}", page.next.epoch, page.next.sequence));
  response->set_missed(page.missed);
  call.End(absl::OkStatus());
}

// Owned by its watcher in Channels.
class WaitingRead final : public OpenCall, public std::enable_shared_from_this<WaitingRead> {
 public:
  WaitingRead(Api& api, Query query, v1::ReadBroadcastResponse* response, Call& call)
      : api_(api), query_(std::move(query)), response_(response), call_(call) {}

  void Start(absl::Duration wait) {
    call_.WakeAfter(wait, [weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->End(absl::OkStatus());
    });
    api_.calls.Add(shared_from_this(), call_.pass());
    const absl::Status watching =
        api_.broadcasts->Watch(&query_, [self = shared_from_this()] { self->End(absl::OkStatus()); });
    if (!watching.ok()) End(watching);
    std::optional<absl::Status> early_end;
    {
      const MutexLock lock(mu_);
      started_ = true;
      early_end = end_;
    }
    if (early_end) Finish(*early_end);
  }

  void Stop(const absl::Status& why) override { End(why); }

 private:
  // The first call counts. It takes effect once Start no longer needs call_.
  void End(const absl::Status& status) {
    {
      const MutexLock lock(mu_);
      if (end_) return;
      end_ = status;
      if (!started_) return;
    }
    Finish(status);
  }

  void Finish(const absl::Status& status) {
    api_.broadcasts->Unwatch(&query_);
    api_.calls.Remove(this);
    if (!status.ok()) return call_.End(status);
    Respond(api_, query_, response_, call_);
  }

  Api& api_;
  const Query query_;
  v1::ReadBroadcastResponse* const response_;
  Call& call_;

  Mutex mu_;
  bool started_ ABSL_GUARDED_BY(mu_) = false;
  std::optional<absl::Status> end_ ABSL_GUARDED_BY(mu_);
};

void ReadBroadcast(Api& api, const v1::ReadBroadcastRequest& request, v1::ReadBroadcastResponse* response, Call& call) {
  absl::StatusOr<Query> query = ToQuery(api, request);
  if (!query.ok()) return call.End(query.status());
  const absl::StatusOr<Span> wanted = CheckSpan(FieldPath("wait"), request.wait(), 0, api.context.limits.wait_max);
  if (!wanted.ok()) return call.End(wanted.status());
  const absl::Duration patience = call.Patience();
  const absl::Duration wait = std::min(ToDuration(*wanted), std::max(patience - absl::Seconds(1), patience / 2));
  if (wait <= absl::ZeroDuration()) return Respond(api, *query, response, call);
  std::make_shared<WaitingRead>(api, *std::move(query), response, call)->Start(wait);
}

constexpr auto kClaimChannel = [](const auto& request, Claim* claim) { claim->queues = {request.channel()}; };

}  // namespace

std::vector<Method> BroadcastMethods() {
  // Publishing needs the work permission too, because messages control workers.
  return {
      Unaudited(Unary(kChanges, Right::kWork, scope::Of<kClaimChannel>(), route::ByQueue(), PublishBroadcast)),
      LongPoll(Unary(kAsks, Right::kWork, scope::Of<kClaimChannel>(), route::ByQueue(), ReadBroadcast)),
  };
}

}  // namespace penstock::broker::broadcast
