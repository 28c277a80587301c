#ifndef PENSTOCK_BROKER_CORE_PULL_COMMANDS_H_
#define PENSTOCK_BROKER_CORE_PULL_COMMANDS_H_

// The commands of the pull API and of SQS consumers. Their replies are in effects.h.

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "broker/model/queue_metadata.h"
#include "broker/model/types.h"

namespace penstock::broker {
struct SessionInput;
}  // namespace penstock::broker

namespace penstock::broker::pull {

inline constexpr Span kMaxVisibility = 12 * kHour;

// Polls with the same identity appear as one worker.
struct PollerIdentity {
  std::string worker_name;
  std::vector<std::string> queues;  // sorted
  std::vector<std::string> types;   // sorted; empty: any type
  std::map<std::string, std::string> labels;
  bool durable_steps = false;
  // SQS rules: the queue must exist, a poll takes up to 10 tasks per FIFO key, kMaxVisibility replaces the run timeout,
  // and attempts are unlimited without a dead-letter queue.
  bool sqs = false;

  friend auto operator<=>(const PollerIdentity&, const PollerIdentity&) = default;
};

// Answered by a PollReply as soon as a task is leased, or an empty one after `wait`. Post it with
// api/pull/poll_call.h. ResourceExhausted: limits.polls or limits.pull_leases.
struct PollCommand {
  Ticket ticket;
  PollerIdentity poller;
  uint32_t max_tasks = 1;
  size_t max_bytes = 1 << 20;  // no task is added once the specs and checkpoints reach this size
  Span wait = 0;
  Span duration = 30 * kSecond;
  // A hash of the request ID; 0: none. A retry gets the leases of the first poll that are still held.
  uint64_t request = 0;
  uint32_t prefetch = 0;                      // how many of max_tasks have no free slot
  uint32_t concurrency = 0;                   // 0: not declared
  std::vector<std::string> queue_order = {};  // empty: the queues share the worker's time
  // SQS only: a pure function that the core calls first, to set `wait` and `duration` from the queue's attributes.
  std::function<void(const QueueMetadata& queue, PollCommand* command)> apply_defaults = nullptr;
  static bool read_only() { return false; }
};

// The caller of a poll has disconnected. `tasks`, which it never received, are requeued without using an attempt.
// Without tasks, the poll stops waiting and its ticket gets an empty PollReply.
struct AbandonCommand {
  Ticket poll;
  std::vector<TaskId> tasks;
  static bool read_only() { return false; }
};

struct Progress {
  double percent = 0;
  std::string text;
  std::optional<std::string> checkpoint = std::nullopt;
  std::string follow_ups = {};  // as in TaskCheckpoint
};

struct Extension {
  TaskId task;
  FencingToken token;
  Span duration = 0;  // from now
  std::optional<Progress> progress = std::nullopt;
};

// Extend and Finish. Answered by a ReportReply.
struct ReportCommand {
  Ticket ticket;
  std::string queue;
  std::vector<Extension> extensions;
  std::shared_ptr<SessionInput> input;  // only its log reports and outcomes; null: none
  static bool read_only() { return false; }
};

// SQS's DeleteMessage and ChangeMessageVisibility. Answered by a ReceiptsReply. NotFound: no such queue.
struct ReceiptsCommand {
  struct Entry {
    TaskId task;
    FencingToken token;
    std::optional<Span> visibility = std::nullopt;  // from now; absent: complete the task
    uint64_t id_salt = 0;                           // as in LeasedTask
  };
  Ticket ticket;
  std::string queue;
  // If false, an old receipt also applies while the task waits again or has a later SQS lease, and the latest
  // one still deletes a task that its timeout has dead-lettered.
  bool fenced = false;
  std::vector<Entry> entries;
  static bool read_only() { return false; }
};

enum class ReceiptResult : uint8_t {
  kApplied,
  kGone,     // the task is finished, purged, unknown or in another queue
  kStale,    // the receipt is fenced and has expired, or a native worker holds the task
  kTooLong,  // the visibility would end more than kMaxVisibility after the receive
  kForeign,  // another store issued the receipt
};

}  // namespace penstock::broker::pull

#endif  // PENSTOCK_BROKER_CORE_PULL_COMMANDS_H_
