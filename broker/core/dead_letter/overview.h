#ifndef PENSTOCK_BROKER_CORE_DEAD_LETTER_OVERVIEW_H_
#define PENSTOCK_BROKER_CORE_DEAD_LETTER_OVERVIEW_H_

// Dead-letter queues and their tasks, as operators see them.

#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "broker/core/dispatch/dispatcher.h"
#include "broker/core/effects.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker::dead_letter {

// The queue from which an unfinished task was dead-lettered, or "".
std::string SourceOf(const Lifecycle::StoredTask& task);

class Overview {
 public:
  Overview(CoreState& state, Lifecycle& lifecycle, Dispatcher& dispatcher)
      : state_(state), lifecycle_(lifecycle), dispatcher_(dispatcher) {}

  // Call it before changing a dead_letter_queue setting or deleting a queue.
  void Invalidate() { sources_.reset(); }
  // If the queue is a dead-letter queue, counts its dead letters, and removes their types from the unhandled ones.
  void Describe(const QueueState& queue, QueueView* view);

 private:
  using Sources = absl::flat_hash_map<std::string, std::vector<std::string>>;  // by target
  // The available tasks that were enqueued directly.
  struct OwnTasks {
    uint64_t count = 0;
    std::vector<std::string> types;
    bool all_types_known = true;
  };

  const Sources& sources();
  OwnTasks FindOwnTasks(const QueueState& queue);

  CoreState& state_;
  Lifecycle& lifecycle_;
  Dispatcher& dispatcher_;
  std::optional<Sources> sources_;
};

}  // namespace penstock::broker::dead_letter

#endif  // PENSTOCK_BROKER_CORE_DEAD_LETTER_OVERVIEW_H_
