#ifndef PENSTOCK_BROKER_API_ADMIN_QUEUE_FEED_H_
#define PENSTOCK_BROKER_API_ADMIN_QUEUE_FEED_H_

#include <atomic>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "broker/api/ticket_table.h"
#include "broker/core/effects.h"
#include "broker/engine/door.h"

namespace penstock::broker {

// Follows the changes to a partition's queues, also across failed commands and restarts of the engine. Thread-safe.
class QueueFeed {
 public:
  // Deletions come first, and have names. It must not block.
  using Receive = std::function<void(const std::vector<QueueSample>& changes)>;

  QueueFeed(CommandDoor& door, TicketTable& tickets, Receive receive)
      : door_(door), tickets_(tickets), receive_(std::move(receive)) {}

  // Requests the changes since the last successful poll, unless a poll is in flight. Does not wait.
  void Poll();

 private:
  void Request(QueueId after);
  void OnReply(Reply reply);
  std::vector<QueueSample> TakeChanges();

  CommandDoor& door_;
  TicketTable& tickets_;
  const Receive receive_;
  std::atomic<bool> polling_ = false;

  // Only the poll in flight uses these.
  bool needs_restart_ = true;
  bool restarted_ = false;
  std::vector<QueueSample> samples_;
  absl::flat_hash_map<QueueId, std::string> names_;  // of the queues that the receiver knows
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ADMIN_QUEUE_FEED_H_
