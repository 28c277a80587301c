#include "common/grpc/draining_channel.h"

#include <atomic>
#include <utility>

#include "common/grpc/grpc_time.h"
#include "common/mutex.h"
#include "grpc/grpc.h"
#include "grpc/support/sync.h"
#include "grpcpp/alarm.h"
#include "grpcpp/grpcpp.h"

// ChannelArguments::SetSocketMutator is public, but gRPC's installed headers leave its type incomplete. This is its
// layout in 1.51, the only version with which it is used.
struct grpc_socket_mutator {  // NOLINT(readability-identifier-naming)
  struct Functions {
    bool (*accept_socket)(int fd, grpc_socket_mutator* self);
    int (*compare)(grpc_socket_mutator* left, grpc_socket_mutator* right);
    void (*destroy)(grpc_socket_mutator* self);
    void (*unused)();
  };
  const Functions* functions;
  gpr_refcount references;
};

namespace penstock {
namespace {

constexpr absl::Duration kCallCheckInterval = absl::Seconds(1);

// Fails new connection attempts once it is closed. gRPC owns it.
struct SocketGate : grpc_socket_mutator {
  static bool Accept(int, grpc_socket_mutator* self) { return !*static_cast<SocketGate*>(self)->closed; }
  static int Compare(grpc_socket_mutator* left, grpc_socket_mutator* right) { return (left > right) - (left < right); }
  static void Destroy(grpc_socket_mutator* self) { delete static_cast<SocketGate*>(self); }
  static constexpr Functions kFunctions = {Accept, Compare, Destroy, nullptr};

  SocketGate() : grpc_socket_mutator{&kFunctions, {}} { gpr_ref_init(&references, 1); }

  const std::shared_ptr<std::atomic<bool>> closed = std::make_shared<std::atomic<bool>>(false);
};

// Owns a channel from its creation until it is safe to destroy, and then deletes itself.
class ChannelOwner {
 public:
  ChannelOwner(std::shared_ptr<grpc::Channel> channel, const SocketGate& gate, absl::Duration longest_attempt)
      : channel_(std::move(channel)), gate_closed_(gate.closed), longest_attempt_(longest_attempt) {}

  void Drain() {
    if (ScheduleNextCheck()) return;
    delete this;
  }

 private:
  bool ScheduleNextCheck() {
    MutexLock lock(mu_);
    const grpc_connectivity_state state = channel_->GetState(/*try_to_connect=*/false);
    // A channel in TRANSIENT_FAILURE keeps that state during its further attempts.
    if (*gate_closed_ || (state != GRPC_CHANNEL_CONNECTING && state != GRPC_CHANNEL_TRANSIENT_FAILURE)) return false;
    // gRPC must not shut down on its own thread, possibly during exit, when the last channel is destroyed there.
    [[maybe_unused]] static const bool kept = (grpc_init(), true);
    *gate_closed_ = channel_.use_count() == 1;  // Each call's context has a reference.
    alarm_ = std::make_unique<grpc::Alarm>();
    alarm_->Set(GrpcDeadline(*gate_closed_ ? longest_attempt_ : kCallCheckInterval), [this](bool) { Drain(); });
    return true;
  }

  const std::shared_ptr<grpc::Channel> channel_;
  const std::shared_ptr<std::atomic<bool>> gate_closed_;
  const absl::Duration longest_attempt_;
  Mutex mu_;
  std::unique_ptr<grpc::Alarm> alarm_ ABSL_GUARDED_BY(mu_);
};

}  // namespace

std::shared_ptr<grpc::Channel> CreateDrainingChannel(grpc::ChannelArguments arguments, absl::Duration longest_attempt,
                                                     ChannelFactory create) {
  if (!grpc::Version().starts_with("1.51.")) return create(arguments);
  auto* const gate = new SocketGate;
  arguments.SetSocketMutator(gate);
  const std::shared_ptr<grpc::Channel> channel = create(arguments);
  auto* const owner = new ChannelOwner(channel, *gate, longest_attempt);
  return {channel.get(), [owner](grpc::Channel*) { owner->Drain(); }};
}

}  // namespace penstock
