#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_STREAM_WORKER_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_STREAM_WORKER_H_

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "tests/simulation/mixed/context.h"
#include "tests/simulation/sim_stream_client.h"

namespace penstock::broker::mixed {

// A worker with a session. It handles every type, and crashes, hangs, stalls, disconnects and drains at random.
class StreamWorker final : public SimStreamClient {
 public:
  // `retires`: after a deploy, it restarts as a retiring worker of its old release.
  StreamWorker(Context& context, std::string name, bool retires = false)
      : context_(context), name_(std::move(name)), retires_(retires) {}

  void Tick();

  const std::string& name() const override { return name_; }
  Span lease() const override { return 5 * kSecond; }
  void Arrive(Ticket stream, SessionMessage message) override;
  void OnCut(Ticket stream) override;

 private:
  void Connect();
  void Disconnect();
  void Crash();
  WorkerProcess NextProcess();
  void Receive(const SessionMessage& message);
  // These two act as the broker's end of the stream under a send budget.
  void Flush();
  void PostToCore(const Command& command);
  void Run(const Delivery& delivery);
  void Send(SessionInput input);

  Context& context_;
  const std::string name_;
  const bool retires_;
  std::shared_ptr<WorkerProcess> process_ = std::make_shared<WorkerProcess>(WorkerProcess{context_.release});
  Ticket stream_;
  std::string session_;
  std::map<FencingToken, TaskId> running_;
  std::map<FencingToken, TaskId> stuck_;  // handlers that outlast their outcome
  std::set<FencingToken> hung_;           // handlers that run until the broker takes their task back
  struct SentOutcome {
    uint64_t frame = 0;
    std::function<void()> accepted;
  };
  std::map<FencingToken, SentOutcome> unacknowledged_;  // of this stream
  struct Outbox {
    std::deque<SessionMessage> messages;
    uint64_t received = 0;
    uint64_t released = 0;
    bool stalled = false;
  };
  Outbox outbox_;
};

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_STREAM_WORKER_H_
