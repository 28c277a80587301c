#include "broker/rpc/grpc_process.h"

#include <functional>
#include <set>
#include <thread>
#include <utility>

#include "common/grpc/grpc_threads.h"
#include "common/mutex.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

class Callbacks {
 public:
  ~Callbacks() { AwaitAll(); }

  void Add(std::function<void()> callback) {
    {
      MutexLock lock(mu_);
      ++open_;
    }
    CallBackOnGrpcThread([this, callback = std::move(callback)] {
      callback();
      MutexLock lock(mu_);
      --open_;
      changed_.SignalAll();
    });
  }
  void AwaitAll() {
    MutexLock lock(mu_);
    while (open_ > 0) changed_.Wait(mu_);
  }

 private:
  Mutex mu_;
  CondVar changed_;
  int open_ ABSL_GUARDED_BY(mu_) = 0;
};

// Only so many threads can be in them at once: each waits for that many others.
void MeetIn(Callbacks& callbacks, int threads) {
  Mutex mu;
  CondVar changed;
  int met = 0;
  for (int i = 0; i < threads; ++i) {
    callbacks.Add([&] {
      MutexLock lock(mu);
      ++met;
      changed.SignalAll();
      while (met < threads) changed.Wait(mu);
    });
  }
  callbacks.AwaitAll();
  EXPECT_EQ(met, threads);
}

TEST(GrpcProcessTest, CallbacksComeOnNoMoreThreadsThanWanted) {
  Callbacks callbacks;
  Mutex mu;
  std::set<std::thread::id> threads;
  {
    const GrpcProcess process;
    MeetIn(callbacks, GrpcProcess::ThreadsWanted());
    for (int i = 0; i < 1'000; ++i) {
      callbacks.Add([&] {
        MutexLock lock(mu);
        threads.insert(std::this_thread::get_id());
      });
    }
    callbacks.AwaitAll();
  }
  EXPECT_GE(threads.size(), 1U);
  EXPECT_LE(threads.size(), static_cast<size_t>(GrpcProcess::ThreadsWanted()));
}

TEST(GrpcProcessTest, GivesTheThreadsBack) {
  Callbacks callbacks;
  { const GrpcProcess process; }
  MeetIn(callbacks, GrpcProcess::ThreadsOfGrpc());
}

}  // namespace
}  // namespace penstock::broker
