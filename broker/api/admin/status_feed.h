#ifndef PENSTOCK_BROKER_API_ADMIN_STATUS_FEED_H_
#define PENSTOCK_BROKER_API_ADMIN_STATUS_FEED_H_

#include <functional>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/api/ticket_table.h"
#include "broker/core/command.h"
#include "broker/core/effects.h"
#include "broker/engine/door.h"
#include "common/mutex.h"

namespace penstock::broker {

// Asks the core for its status on behalf of many, part after part: at most one question is under way, and whoever comes
// meanwhile shares the next. So an answer is never older than its question, and a hundred dashboards cost the core as
// much as one. What belongs to one part is of one moment. Any thread.
class StatusFeed {
 public:
  using Answer = absl::StatusOr<std::shared_ptr<const StatusReply>>;
  using Done = std::function<void(const Answer&)>;

  StatusFeed(CommandDoor& door, TicketTable& tickets) : door_(door), tickets_(tickets) {}

  // Calls `done` once, from the commit thread or, if the door refuses, from this one.
  void Get(Done done);
  // The same, but content with the answer to a question that was asked up to `max_age` before `now` (elapsed time).
  void GetRecent(absl::Duration max_age, absl::Duration now, Done done);

 private:
  void AskNow(StatusCommand command);
  void OnReply(Reply reply);
  void Finish(const Answer& answer);

  CommandDoor& door_;
  TicketTable& tickets_;
  Mutex mu_;
  bool asking_ ABSL_GUARDED_BY(mu_) = false;
  StatusReply parts_;                               // of the question under way; only its replies touch it
  size_t last_queue_count_ = 0;                     // the capacity to reserve for the next answer
  std::vector<Done> asked_ ABSL_GUARDED_BY(mu_);    // wait for the question under way
  std::vector<Done> waiting_ ABSL_GUARDED_BY(mu_);  // wait for the next
  // Of GetRecent: its last question, and the answer or those who wait for it.
  absl::Duration recent_asked_ ABSL_GUARDED_BY(mu_) = -absl::InfiniteDuration();
  std::shared_ptr<const StatusReply> recent_ ABSL_GUARDED_BY(mu_);
  std::vector<Done> wait_for_recent_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ADMIN_STATUS_FEED_H_
