#ifndef PENSTOCK_BROKER_CLUSTER_PIPE_H_
#define PENSTOCK_BROKER_CLUSTER_PIPE_H_

#include <deque>
#include <functional>
#include <utility>

#include "absl/time/time.h"
#include "common/mutex.h"

namespace penstock::broker {

// A link between brokers over which nothing has come for so long is asked whether it lives, and has as long to answer.
inline constexpr absl::Duration kLinkPing = absl::Seconds(2);

// The metadata that says which partition a call is about.
inline constexpr char kPartitionKey[] = "partition";
// What a broker tells a follower while the partition's store is closed.
inline constexpr char kNoMember[] = "its store is closed";

// One end of a stream both ways that never makes its sender wait; the protocol bounds what is under way. `Reactor` is
// gRPC's class for a client or a server.
template <class Reactor, class In, class Out>
class Pipe : public Reactor {
 public:
  // Any thread. What is sent after the end is lost.
  void Send(Out message) {
    MutexLock lock(mu_);
    if (closed_) return;
    waiting_.push_back(std::move(message));
    if (waiting_.size() == 1) this->StartWrite(&waiting_.front());
  }

  void OnWriteDone(bool ok) override {
    MutexLock lock(mu_);
    // A failed write stays in front, so that no other begins.
    if (!ok) return;
    waiting_.pop_front();
    if (!waiting_.empty() && !closed_) this->StartWrite(&waiting_.front());
  }

  void OnReadDone(bool ok) override {
    if (ok) {
      on_message_(std::exchange(in_, {}));
      return Read();
    }
    {
      MutexLock lock(mu_);
      closed_ = true;
    }
    Close();
  }

 protected:
  // `on_message` is called on a thread of gRPC.
  explicit Pipe(std::function<void(In)> on_message) : on_message_(std::move(on_message)) {}

  void Read() { this->StartRead(&in_); }
  // Nothing is read or written any more.
  virtual void Close() = 0;

 private:
  const std::function<void(In)> on_message_;
  In in_;
  Mutex mu_;
  bool closed_ ABSL_GUARDED_BY(mu_) = false;
  std::deque<Out> waiting_ ABSL_GUARDED_BY(mu_);  // the first is being written
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_PIPE_H_
