// A producer or a worker that uses the C++ library.

#include <string>
#include <string_view>
#include <utility>

#include "client/client.h"
#include "common/lock_checks.h"
#include "tests/bench/processes/load/load.h"
#include "worker/worker.h"

int main(int argc, char** argv) {
  using penstock::bench_load::Require;
  Require(argc == 3, "usage: penstock_load produce|work PORT");
  penstock::TurnOffLockChecks();
  const std::string address = std::string("127.0.0.1:") + argv[2];
  if (std::string_view(argv[1]) == "produce") {
    const auto client = penstock::Client::Connect(address).value();
    penstock::bench_load::Produce([&](std::string payload) {
      const absl::Status status = client->Enqueue("bench", "work", std::move(payload)).status();
      Require(status.ok(), status.ToString());
    });
    return 0;
  }
  penstock::bench_load::Recorder recorder;
  penstock::Worker worker({.broker = address, .queues = {"bench"}, .concurrency = 1, .prefetch = 0});
  worker.RegisterRaw("work", [&](penstock::TaskContext&, std::string_view payload) {
    recorder.Record(payload);
    return penstock::Outcome::Done();
  });
  const absl::Status started = worker.Start();
  Require(started.ok(), started.ToString());
  recorder.Serve();
}
