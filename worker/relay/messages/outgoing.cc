#include "worker/relay/messages/outgoing.h"

#include <algorithm>
#include <iterator>
#include <span>
#include <utility>

#include "fmt/format.h"
#include "worker/files/undeliverable.h"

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

RawBatchHandler RejectingFiles(std::string carrier, RawBatchHandler publish) {
  return [carrier = std::move(carrier), publish = std::move(publish)](std::span<const RawBatchTask> tasks) {
    const auto is_plain = [](const RawBatchTask& task) { return task.context.files().empty(); };
    if (std::all_of(tasks.begin(), tasks.end(), is_plain)) return publish(tasks);
    std::vector<RawBatchTask> plain;
    std::copy_if(tasks.begin(), tasks.end(), std::back_inserter(plain), is_plain);
    std::vector<Outcome> published;
    if (!plain.empty()) published = publish(plain);
    std::vector<Outcome> outcomes;
    size_t next = 0;
    for (const RawBatchTask& task : tasks) {
      outcomes.push_back(is_plain(task) ? std::move(published[next++]) : worker_files::RejectUndeliverable(carrier));
    }
    return outcomes;
  };
}

}  // namespace penstock::relay::messages
