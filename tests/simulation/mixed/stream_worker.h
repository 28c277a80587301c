#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_STREAM_WORKER_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_STREAM_WORKER_H_

#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "tests/simulation/mixed/context.h"
#include "tests/simulation/sim_stream_client.h"

namespace penstock::broker::mixed {

// A worker with a session. It takes every task, and crashes, hangs, stalls, disconnects and shuts down at random.
class StreamWorker final : public SimStreamClient {
 public:
  StreamWorker(Context& context, std::string name) : context_(context), name_(std::move(name)) {}

  void Tick();

  const std::string& name() const override { return name_; }
  Span lease() const override { return 5 * kSecond; }
  void Arrive(Ticket stream, SessionMessage message) override;
  void OnCut(Ticket stream) override;

 private:
  void Connect();
  void Disconnect();
  void Crash();
  void Receive(const SessionMessage& message);
  // These two act as the broker's end of the stream under a send budget.
  void Flush();
  void PostToCore(const Command& command);
  void Run(const Delivery& delivery);
  void Send(SessionInput input);

  Context& context_;
  const std::string name_;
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
