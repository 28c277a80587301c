#ifndef PENSTOCK_COMMON_GRPC_GRPC_THREADS_H_
#define PENSTOCK_COMMON_GRPC_GRPC_THREADS_H_

// The threads on which gRPC 1.51 calls back, for all channels and servers of the process, and three faults of theirs.

#include <functional>
#include <memory>

#include "grpcpp/channel.h"

namespace penstock {

// Calls back on one of them, soon.
void CallBackOnGrpcThread(std::function<void()> callback);

// Before the first callback call on a channel: gRPC ends its threads with the last channel that used them, and
// sometimes aborts doing so (a reference of the completion queue is dropped twice). This makes a channel that stays.
void KeepGrpcCallbacks();

// KeepGrpcAwake looks after this channel, too, once the machine's clock was set.
void CorrectTimersOf(const std::shared_ptr<grpc::Channel>& channel);

// Every 500 ms, by whoever waits for callbacks: a thread that had none for a second sleeps for 100 ms, and what comes
// meanwhile waits. This gives it one, but not more often than needed, nor before KeepGrpcCallbacks. It also puts gRPC's
// timers right after the machine's clock was set. Any thread.
void KeepGrpcAwake();

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_GRPC_THREADS_H_
