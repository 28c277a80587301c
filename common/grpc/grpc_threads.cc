#include "common/grpc/grpc_threads.h"

#include <algorithm>
#include <atomic>
#include <memory>
#include <utility>
#include <vector>

#include "common/clock.h"
#include "common/mutex.h"
#include "grpcpp/create_channel.h"
#include "grpcpp/generic/generic_stub.h"

// Wakes the thread of gRPC's timers to look again at what is due. Exported by Debian's library, if not in its headers;
// null with a gRPC that has none.
void grpc_kick_poller() __attribute__((weak));

namespace penstock {
namespace {

// Between two callbacks that keep a thread awake.
constexpr int64_t kPauseMicros = 400'000;
// When there was the last of them, by ElapsedNow.
std::atomic<int64_t> g_awake_at = 0;
std::atomic<bool> g_uses_callbacks = false;
// What the wall clock shows beyond the elapsed time changes by more than this only if somebody sets it.
constexpr absl::Duration kStep = absl::Milliseconds(5);

struct Call {
  grpc::ClientContext context;
  grpc::ByteBuffer request;
  grpc::ByteBuffer response;
};

absl::Duration WallOffset() {
  while (true) {
    const absl::Duration before = ElapsedNow();
    const absl::Time wall = WallNow();
    const absl::Duration after = ElapsedNow();
    // Otherwise this thread had to wait between the two, which looks like a clock that was set.
    if (after - before < kStep / 5) return wall - absl::UnixEpoch() - after;
  }
}

// gRPC's threads for timers sleep until a time of the wall clock, although they count elapsed time. When that clock is
// set back by a minute, no deadline, alarm or pause of gRPC's ends for a minute. One thread can be woken to look again.
// The other keeps the pauses before channels connect anew, and these can be ended.
struct Timers {
  Mutex mu;
  std::vector<std::weak_ptr<grpc::Channel>> channels ABSL_GUARDED_BY(mu);
  absl::Duration offset ABSL_GUARDED_BY(mu) = WallOffset();
  absl::Duration late_until ABSL_GUARDED_BY(mu) = -absl::InfiniteDuration();
};

Timers& TheTimers() {
  static Timers& timers = *new Timers;
  return timers;
}

void CorrectTimers() {
  Timers& timers = TheTimers();
  const absl::Duration now = ElapsedNow();
  const absl::Duration offset = WallOffset();
  std::vector<std::shared_ptr<grpc::Channel>> waiting;
  {
    MutexLock lock(timers.mu);
    const absl::Duration back = std::exchange(timers.offset, offset) - offset;
    if (back > kStep) {
      timers.late_until = std::max(timers.late_until, now) + back;
      if (grpc_kick_poller != nullptr) grpc_kick_poller();
    }
    if (now > timers.late_until) return;
    for (const auto& channel : timers.channels) waiting.push_back(channel.lock());
  }
  for (const auto& channel : waiting) {
    if (channel != nullptr && channel->GetState(false) == GRPC_CHANNEL_TRANSIENT_FAILURE) {
      grpc::experimental::ChannelResetConnectionBackoff(channel.get());
    }
  }
}

}  // namespace

void CallBackOnGrpcThread(std::function<void()> callback) {
  // Without credentials every call fails at once; its end is what is wanted. Never freed: see KeepGrpcCallbacks.
  static auto* const stub = new grpc::GenericStub(grpc::CreateChannel("nowhere", nullptr));
  auto call = std::make_shared<Call>();
  const grpc::Slice nothing;
  call->request = grpc::ByteBuffer(&nothing, 1);
  Call& parts = *call;
  stub->UnaryCall(&parts.context, "/nowhere", {}, &parts.request, &parts.response,
                  [call = std::move(call), callback = std::move(callback)](const grpc::Status&) { callback(); });
}

void KeepGrpcCallbacks() {
  // Whoever comes second waits for the first.
  [[maybe_unused]] static const bool kept = [] {
    CallBackOnGrpcThread([] {});
    g_uses_callbacks = true;
    return true;
  }();
}

void CorrectTimersOf(const std::shared_ptr<grpc::Channel>& channel) {
  Timers& timers = TheTimers();
  MutexLock lock(timers.mu);
  std::erase_if(timers.channels, [](const auto& other) { return other.expired(); });
  timers.channels.push_back(channel);
}

void KeepGrpcAwake() {
  int64_t before = g_awake_at.load(std::memory_order_relaxed);
  const int64_t now = absl::ToInt64Microseconds(ElapsedNow());
  if (now - before < kPauseMicros || !g_awake_at.compare_exchange_strong(before, now)) return;
  CorrectTimers();
  if (g_uses_callbacks) CallBackOnGrpcThread([] {});
}

}  // namespace penstock
