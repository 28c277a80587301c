// Tests a delayed greeting without a broker process, and without waiting.

#include "greet.h"

#include <penstock/worker/testing/test_queue.h>

#include <iostream>

int main() {
  const auto queue = penstock::TestQueue::Create().value();
  penstock::Worker worker({.queues = {kGreet.queue()}});
  kGreet.Handle(worker, Greet);
  const auto id = kGreet.Enqueue(queue->client(), "Bob", {.delay = absl::Hours(1)}).value();
  const absl::Status idle = queue->RunUntilIdle(worker);
  const auto greeting = idle.ok() ? kGreet.ResultOf(queue->client().GetTask(id)) : idle;
  std::cout << greeting.value_or(greeting.status().ToString()) << "\n";
  return greeting.value_or("") == "Hello, Bob" ? 0 : 1;
}
