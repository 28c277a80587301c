#ifndef PENSTOCK_TESTS_RELIABILITY_HOSTILE_HONEST_H_
#define PENSTOCK_TESTS_RELIABILITY_HOSTILE_HONEST_H_

// Who is to be served, whatever others do.

#include <functional>
#include <memory>
#include <string>

#include "absl/time/time.h"
#include "client/client.h"
#include "worker/worker.h"

namespace penstock::hostile {

// Of the answers in a stretch of time.
struct Served {
  int well = 0;
  int failed = 0;
  absl::Duration time;
  absl::Duration longest;
  std::string failure;  // the last one

  double a_second() const { return well / absl::ToDoubleSeconds(time); }
};

// Calls `ask`, which says why it failed, or nothing, until `enough` after one of them.
Served Measure(const std::function<std::string()>& ask, const std::function<bool(const Served&)>& enough);

// A service and its worker.
class HonestClient {
 public:
  explicit HonestClient(const std::string& broker);
  ~HonestClient();

  // Enqueues a task and waits for its result. Empty: it came.
  std::string RoundTrip();

 private:
  std::unique_ptr<Client> client_;
  std::unique_ptr<Worker> worker_;
};

// What an orchestrator and a scraper ask on the HTTP port, each once. Empty: both were answered.
std::string Probe(int http_port);

}  // namespace penstock::hostile

#endif  // PENSTOCK_TESTS_RELIABILITY_HOSTILE_HONEST_H_
