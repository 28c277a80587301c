// greet_enqueue BROKER NAME: enqueues a task and prints its result.

#include <iostream>

#include "greet.h"

int main(int argc, char** argv) {
  if (argc != 3) {
    std::cerr << "usage: greet_enqueue BROKER NAME\n";
    return 64;
  }
  const auto client = penstock::Client::Connect(argv[1]);
  const auto greeting = client.ok() ? kGreet.Fetch(**client, argv[2], absl::Minutes(5)) : client.status();
  if (!greeting.ok()) {
    std::cerr << greeting.status().message() << "\n";
    return 1;
  }
  std::cout << *greeting << "\n";
}
