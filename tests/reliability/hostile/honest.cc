#include "tests/reliability/hostile/honest.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <utility>
#include <vector>

#include "absl/time/clock.h"
#include "common/text.h"
#include "fmt/format.h"
#include "tests/support/tcp_client.h"

namespace penstock::hostile {
namespace {

// No call fails because a machine is slow: this is only there so that one that hangs ends.
constexpr absl::Duration kHangs = absl::Minutes(15);

void Check(const absl::Status& status) {
  if (status.ok()) return;
  fmt::print(stderr, "{}\n", ToStd(status.message()));
  std::exit(2);
}

}  // namespace

Served Measure(const std::function<std::string()>& ask, const std::function<bool(const Served&)>& enough) {
  Served served;
  std::vector<absl::Duration> times;
  const absl::Time begin = absl::Now();
  do {
    const absl::Time asked = absl::Now();
    std::string failure = ask();
    times.push_back(absl::Now() - asked);
    served.time = absl::Now() - begin;
    if (failure.empty()) {
      ++served.well;
    } else {
      ++served.failed;
      served.failure = std::move(failure);
    }
  } while (!enough(served));
  std::sort(times.begin(), times.end());
  served.longest = times.back();
  return served;
}

HonestClient::HonestClient(const std::string& broker) {
  ClientOptions client_options;
  client_options.broker = broker;
  client_options.timeout = kHangs;
  auto client = Client::Connect(client_options);
  Check(client.status());
  client_ = *std::move(client);
  WorkerOptions worker_options;
  worker_options.broker = broker;
  worker_options.queues = {"honest"};
  worker_ = std::make_unique<Worker>(worker_options);
  worker_->RegisterRaw("echo", [](TaskContext&, std::string_view text) { return Outcome::Done(std::string(text)); });
  Check(worker_->Start());
}

HonestClient::~HonestClient() { worker_->Stop(); }

std::string HonestClient::RoundTrip() {
  const auto id = client_->Enqueue("honest", "echo", std::string("hello"));
  if (!id.ok()) return "enqueue: " + id.status().ToString();
  const auto result = client_->Wait<std::string>(*id, kHangs);
  if (!result.ok()) return "wait: " + result.status().ToString();
  return *result == "hello" ? "" : "another result";
}

std::string Probe(int http_port) {
  // A broker with much to do may say of itself that it is not live: that is an answer, too.
  const std::string health = testing::HttpGet(http_port, "/healthz");
  if (!health.starts_with("HTTP/1.1 200 ") && !health.starts_with("HTTP/1.1 503 ")) {
    return fmt::format("/healthz is answered with \"{}\"", health);
  }
  const std::string metrics = testing::HttpGet(http_port, "/metrics");
  if (metrics.find("\npenstock_build_info{") == std::string::npos) {
    return fmt::format("/metrics is answered with {} bytes", metrics.size());
  }
  return "";
}

}  // namespace penstock::hostile
