// greet_worker BROKER: runs the tasks of greet_enqueue until SIGTERM.

#include <iostream>

#include "greet.h"

int main(int argc, char** argv) {
  if (argc != 2) {
    std::cerr << "usage: greet_worker BROKER\n";
    return 64;
  }
  penstock::Worker worker({.broker = argv[1], .queues = {kGreet.queue()}});
  kGreet.Handle(worker, Greet);
  if (const absl::Status status = worker.Run(); !status.ok()) {
    std::cerr << status.message() << "\n";
    return 1;
  }
}
