#include "broker/rpc/grpc_process.h"

#include <stdlib.h>

#include <algorithm>

#include "common/cgroup/limits.h"
#include "common/grpc/grpc_threads.h"
#include "grpc/support/cpu.h"
#include "grpcpp/version_info.h"

namespace penstock::broker {

int GrpcProcess::ThreadsOfGrpc() { return static_cast<int>(std::clamp(gpr_cpu_num_cores() / 2, 2U, 16U)); }

int GrpcProcess::ThreadsWanted() { return std::clamp(cgroup::ProcessLimits().cpus / 2, 1, ThreadsOfGrpc()); }

GrpcProcess::GrpcProcess() {
  // Later versions run callbacks in the EventEngine's pool, which replaces blocked threads, and lack the experiment.
  constexpr bool kOwnCallbackPool = GRPC_CPP_VERSION_MINOR < 68;
  // The experiment "tcp_read_chunks", on by default, reads in blocks of 8 and 64 KiB, whatever the server's arguments
  // say. A GRPC_EXPERIMENTS of the user's own goes before this.
  if (kOwnCallbackPool) setenv("GRPC_EXPERIMENTS", "-tcp_read_chunks", /*overwrite=*/0);
  KeepGrpcCallbacks();
  const int spare = kOwnCallbackPool ? ThreadsOfGrpc() - ThreadsWanted() : 0;
  for (int i = 0; i < spare; ++i) CallBackOnGrpcThread([this] { KeepThread(); });
  {
    MutexLock lock(mu_);
    while (kept_ < spare) changed_.Wait(mu_);
  }
  waker_ = std::thread([this] { KeepAwake(); });
}

GrpcProcess::~GrpcProcess() {
  {
    MutexLock lock(mu_);
    ending_ = true;
  }
  changed_.SignalAll();
  waker_.join();
  MutexLock lock(mu_);
  while (kept_ > 0) changed_.Wait(mu_);
}

void GrpcProcess::KeepThread() {
  MutexLock lock(mu_);
  ++kept_;
  changed_.SignalAll();
  while (!ending_) changed_.Wait(mu_);
  --kept_;
  changed_.SignalAll();
}

void GrpcProcess::KeepAwake() {
  while (true) {
    {
      MutexLock lock(mu_);
      if (!ending_) changed_.WaitFor(mu_, absl::Milliseconds(500));
      if (ending_) return;
    }
    KeepGrpcAwake();
  }
}

}  // namespace penstock::broker
