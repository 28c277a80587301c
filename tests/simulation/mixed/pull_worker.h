#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_PULL_WORKER_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_PULL_WORKER_H_

#include "tests/simulation/mixed/context.h"

namespace penstock::broker::mixed {

// A worker of the pull API, or an SQS consumer. It lets some leases expire, and uses old receipts.
class PullWorker {
 public:
  PullWorker(Context& context, bool sqs) : context_(context), sqs_(sqs) {}

  void Poll();

 private:
  void ReturnUnstarted(const Delivery& delivery);
  void Run(const Delivery& delivery);
  void Consume(const Delivery& delivery);

  Context& context_;
  const bool sqs_;
};

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_PULL_WORKER_H_
