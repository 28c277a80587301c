#ifndef PENSTOCK_CLIENT_MANY_TYPES_H_
#define PENSTOCK_CLIENT_MANY_TYPES_H_

#include <cstddef>
#include <functional>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/task.h"

namespace penstock {

// Returns the next task, or std::nullopt after the last one. An error ends Client::EnqueueAll.
using TaskGenerator = std::function<absl::StatusOr<std::optional<NewTask>>()>;

struct [[nodiscard]] EnqueueAllResult {
  // An error concerns the task at position stored.size().
  absl::Status status = {};
  // The first tasks, in order. All of them if the status is OK.
  std::vector<EnqueueResult> stored = {};
  // How many of the following tasks may be stored, because the broker did not respond. No later task is stored.
  size_t unknown = 0;

  bool ok() const { return status.ok(); }
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_MANY_TYPES_H_
