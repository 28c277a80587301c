#include "worker/relay/messages/outgoing.h"

#include <algorithm>

#include "fmt/format.h"

namespace penstock::relay::messages {

std::string MessageIdOf(const TaskContext& task) {
  return fmt::format("{}-{}", task.id().ToString(), absl::ToUnixMillis(task.stable_create_time()));
}

Headers OutgoingHeaders(const TaskContext& task, const std::vector<std::string>& listed) {
  std::map<std::string, std::string> headers = {{"penstock-message-id", MessageIdOf(task)},
                                                {"penstock-task-id", task.id().ToString()},
                                                {"penstock-queue", task.queue()},
                                                {"penstock-type", task.type()}};
  for (const auto& [name, value] : task.headers()) {
    if (name == "traceparent" || name == "tracestate" ||
        std::find(listed.begin(), listed.end(), name) != listed.end()) {
      headers.emplace(name, value);
    }
  }
  return Headers(headers.begin(), headers.end());
}

}  // namespace penstock::relay::messages
