#ifndef PENSTOCK_WORKER_RELAY_RELAY_H_
#define PENSTOCK_WORKER_RELAY_RELAY_H_

#include <deque>
#include <functional>
#include <memory>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "worker/relay/options.h"

namespace penstock::relay {

// Runs two threads per source, and one worker for all handlers. Call Init, Start and Stop in this order, from one
// thread. The accessors are thread-safe after Init.
class Relay {
 public:
  explicit Relay(const RelayOptions& options) : options_(options) {}

  absl::Status Init();
  // `request_exit` is called from another thread if the handlers fail, or if they were drained and there is no source.
  void Start(std::function<void()> request_exit);
  // Waits for the batches in flight. Returns the error that ended the handlers, if any.
  absl::Status Stop();

  const std::deque<SourceContext>& sources() const { return sources_; }
  // Null without handlers.
  const Worker* worker() const { return worker_.get(); }

 private:
  const RelayOptions& options_;
  std::unique_ptr<Client> client_;
  std::deque<SourceContext> sources_;
  std::unique_ptr<Worker> worker_;
  absl::Status worker_status_;  // read after the threads have ended
  std::vector<std::thread> threads_;
};

}  // namespace penstock::relay

#endif  // PENSTOCK_WORKER_RELAY_RELAY_H_
