#include "client/middleware/apply.h"

#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::enqueue_chain {

absl::Status Apply(Chain chain, NewTask& task) {
  for (const EnqueueMiddleware& middleware : chain) {
    if (!middleware) return InvalidField("enqueue_middleware", "must not contain an empty function");
    RETURN_IF_ERROR(middleware(task));
  }
  return absl::OkStatus();
}

absl::Status ApplyToAll(Chain chain, std::span<NewTask> tasks) {
  for (size_t i = 0; i < tasks.size(); ++i) {
    if (const absl::Status status = Apply(chain, tasks[i]); !status.ok()) {
      return Annotate(status, fmt::format("tasks[{}]", i));
    }
  }
  return absl::OkStatus();
}

}  // namespace penstock::enqueue_chain
