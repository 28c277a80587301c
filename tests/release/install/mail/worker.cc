// Registers a handler, and is told that it has no queue.

#include <penstock/worker/worker.h>

#include <iostream>

int main() {
  penstock::Worker worker({.broker = "127.0.0.1:1", .queues = {}});
  worker.RegisterRaw("mail.send", [](penstock::TaskContext&, std::string_view) { return penstock::Outcome::Done(); });
  const absl::Status status = worker.Start();
  std::cout << status << "\n";
  return status.code() == absl::StatusCode::kInvalidArgument ? 0 : 1;
}
