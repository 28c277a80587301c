#ifndef PENSTOCK_BROKER_API_BULK_KEY_ORDER_H_
#define PENSTOCK_BROKER_API_BULK_KEY_ORDER_H_

#include <cstdint>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "common/task_id.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {

// Keeps the tasks of each FIFO key in enqueue order while a job moves or reruns them.
class KeyOrder {
 public:
  // Sorts a page by ID if two of its tasks have the same key.
  static void Sort(std::vector<v1::Task>* page);
  // False if a later task of the key has already been added. Only recent keys are remembered.
  bool Add(TaskId id, const v1::Task& task);

 private:
  absl::flat_hash_map<uint64_t, TaskId> latest_;  // by the hash of the key
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_BULK_KEY_ORDER_H_
