// Enqueues an order whether or not the broker is up.
//
//   spool_example 127.0.0.1:7420 /var/spool/shop

#include <iostream>

#include "client/client.h"

namespace {

int Fail(const absl::Status& status) {
  std::cerr << status.message() << std::endl;
  return 1;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3) return Fail(absl::InvalidArgumentError("usage: spool_example BROKER DIRECTORY"));
  penstock::ClientOptions options;
  options.broker = argv[1];
  options.spool_dir = argv[2];
  const auto client = penstock::Client::Connect(options);
  if (!client.ok()) return Fail(client.status());

  const auto sent = (*client)->EnqueueOrSpool({.queue = "orders", .type = "order.ship", .payload = "42"});
  if (!sent.ok()) return Fail(sent.status());
  std::cout << (sent->has_value() ? "enqueued" : "spooled") << std::endl;

  // Files that remain are delivered by the next client that opens the directory.
  const auto flushed = (*client)->FlushSpool(absl::Seconds(30));
  if (!flushed.ok()) return Fail(flushed.status());
  std::cout << flushed->failed << " failed" << std::endl;
  return 0;
}
