// Fetches a greeting twice, and again after invalidating it. Needs a broker and hello_worker.
//
//   cache_example 127.0.0.1:7420

#include <iostream>

#include "client/client.h"

namespace {

absl::Status PrintGreeting(penstock::Client& client, const penstock::NewTask& task) {
  const auto fetched = client.Fetch(task, absl::Minutes(1));
  if (!fetched.ok()) return fetched.status();
  const std::optional<penstock::CacheInfo>& cache = fetched->cache;
  const bool hit = cache && cache->status == penstock::CacheInfo::Status::kHit;
  std::cout << (hit ? "cached: " : "computed: ") << fetched->result << std::endl;
  return absl::OkStatus();
}

}  // namespace

int main(int argc, char** argv) {
  penstock::NewTask task{.queue = "hello", .type = "hello.greet", .payload = "Ann"};
  task.options.cache = penstock::CacheOptions{.ttl = absl::Minutes(10), .stale_if_error = absl::Hours(1)};

  const auto client = penstock::Client::Connect(argc > 1 ? argv[1] : "127.0.0.1:7420");
  absl::Status status = client.status();
  if (status.ok()) status = PrintGreeting(**client, task);
  if (status.ok()) status = PrintGreeting(**client, task);
  if (status.ok()) status = (*client)->InvalidateCacheFor(task).status();
  if (status.ok()) status = PrintGreeting(**client, task);
  if (!status.ok()) std::cerr << status.message() << std::endl;
  return status.ok() ? 0 : 1;
}
