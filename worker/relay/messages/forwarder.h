#ifndef PENSTOCK_WORKER_RELAY_MESSAGES_FORWARDER_H_
#define PENSTOCK_WORKER_RELAY_MESSAGES_FORWARDER_H_

#include <cstddef>
#include <functional>
#include <span>
#include <vector>

#include "absl/status/status.h"
#include "worker/relay/messages/mapping.h"
#include "worker/relay/messages/message.h"
#include "worker/relay/source.h"

namespace penstock::relay::messages {

// Enqueues a source's messages in order. It splits batches that the broker does not accept, reports invalid messages,
// and waits while the queue is full or the broker is down. Used by the source's thread.
class Forwarder {
 public:
  struct Callbacks {
    // Enqueues `tasks`, which may be empty, and moves the source past the messages from `begin` to before `end`.
    // Aborted ends Forward. After other errors it is called again with the same `begin`.
    std::function<absl::Status(size_t begin, size_t end, std::vector<NewTask> tasks)> commit = {};
    // Called regularly while the source has to wait. An error ends Forward.
    std::function<absl::Status()> keep_alive = {};
    // Optional. Saves a copy of a rejected message. Must be idempotent.
    std::function<absl::Status(size_t index)> set_aside = {};
  };

  Forwarder(SourceContext& context, const Mapping& mapping) : context_(context), mapping_(mapping) {}

  // Returns OK when all messages are committed, or when the relay is stopping.
  absl::Status Forward(std::span<Message> batch, const Callbacks& callbacks);
  // Until it is OK again, Forward reports this error instead of reporting that the source is up.
  void SetProblem(const absl::Status& problem) { problem_ = problem; }

 private:
  static constexpr size_t kTasksMax = 4'096;

  absl::Status Submit(std::span<Message> batch, size_t begin, size_t end, const Callbacks& callbacks);
  void ReportHealth();
  void ReportWaiting(const absl::Status& cause);

  SourceContext& context_;
  const Mapping& mapping_;
  absl::Status problem_;
  size_t limit_ = kTasksMax;  // messages per commit
  absl::Duration log_pause_at_ = -absl::InfiniteDuration();
};

}  // namespace penstock::relay::messages

#endif  // PENSTOCK_WORKER_RELAY_MESSAGES_FORWARDER_H_
