#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_PRODUCER_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_PRODUCER_H_

#include "penstock/v1/task_service.pb.h"
#include "tests/simulation/mixed/context.h"

namespace penstock::broker::mixed {

// Enqueues random tasks until the faults end. Some come from a source whose cursor is its position.
class Producer {
 public:
  explicit Producer(Context& context) : context_(context), variety_(context.random.OneIn(2) ? 6 : 1'000) {}

  void Tick();
  bool finished() const { return finished_; }

 private:
  void Enqueue(const std::shared_ptr<cursors::Cursor>& cursor);
  void Send(const v1::EnqueueRequest& request, const std::shared_ptr<cursors::Cursor>& cursor);
  void ReadSource();

  Context& context_;
  // The number of different tasks. With few, the same combinations meet again and again.
  const uint64_t variety_;
  bool finished_ = false;
};

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_PRODUCER_H_
