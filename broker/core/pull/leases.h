#ifndef PENSTOCK_BROKER_CORE_PULL_LEASES_H_
#define PENSTOCK_BROKER_CORE_PULL_LEASES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/core/dispatch/sessions.h"
#include "broker/core/pull/commands.h"

namespace penstock::broker::pull {

// What remains of a PollCommand once its poller is known.
struct PollRequest {
  Ticket ticket;
  uint32_t max_tasks = 1;
  size_t max_bytes = 0;
  Span duration = 0;
  uint64_t request = 0;
  uint32_t free_slots = 0;
  std::vector<std::string> queue_order = {};
};

// Starts, extends and ends pull leases. See README.md.
class Leases {
 public:
  Leases(CoreContext& context, Lifecycle& lifecycle, Sessions& sessions)
      : context_(context), lifecycle_(lifecycle), sessions_(sessions) {}

  // How many of `wanted` tasks the poller may lease now. ResourceExhausted: none.
  absl::StatusOr<uint32_t> Room(const Session& poller, uint32_t wanted);
  // Turns the leases that the dispatcher has just made into pull leases.
  PollReply Begin(const Session& poller, const PollRequest& poll, std::vector<Delivery> deliveries);
  // Renews and returns the remaining leases of an earlier poll with the same request ID.
  absl::StatusOr<PollReply> Replay(const Session& poller, const PollRequest& poll);

  void Apply(const AbandonCommand& command);
  void Apply(const ReportCommand& command);
  void Apply(const ReceiptsCommand& command);
  // Applies end_pull_leases: requeues the leased tasks, so that the command deletes them with the waiting ones.
  void Prepare(const QueueCommand& command);
  // Cancels the task now if it has a pull lease and its cancellation was already requested. False: nothing changed.
  bool EnforceCancellation(TaskId task);
  // Executes RetryTaskCommand for a running task. FailedPrecondition unless `force` can end its lease.
  absl::Status Revoke(Lease* lease, bool force);

  // Expires a bounded number of leases. False: more are due.
  bool Tick();
  Time next_deadline() const { return table().next_deadline(); }

 private:
  // A partition holds the leases of this many full queues.
  static constexpr uint64_t kFullQueues = 4;

  const LeaseTable& table() const { return context_.state.pull_leases(); }
  // The poller that holds the lease, which is noted as active; null if there is none.
  Session* Touch(const Lease& lease);
  // The poller that holds exactly this lease in `queue` (which may be null). Otherwise adds a refusal.
  Session* HolderOf(const QueueState* queue, TaskId task, FencingToken token, SessionMessage* message);
  // Returns the new deadline.
  Time Renew(Lease* lease, LeaseTerms terms, Span duration);
  void Finish(Session* poller, TaskOutcome outcome, SessionMessage* message);
  // Extends a lease that is due, if its worker may still be reconnecting. False: nothing changed.
  bool GrantRestartGrace(Lease* lease);
  void Expire(Lease* lease);
  void Recall(TaskId task);
  absl::StatusOr<ReceiptResult> ApplyReceipt(QueueId queue, bool fenced, const ReceiptsCommand::Entry& entry);
  absl::StatusOr<ReceiptResult> ApplyToWaiting(QueueId queue, bool fenced, const ReceiptsCommand::Entry& entry);
  // For a task that is finished or has left `queue`, possibly because the timeout of this receipt used up its attempts.
  absl::StatusOr<ReceiptResult> ApplyToExhausted(QueueId queue, bool fenced, const ReceiptsCommand::Entry& entry,
                                                 const Lifecycle::StoredTask& task);

  CoreContext& context_;
  Lifecycle& lifecycle_;
  Sessions& sessions_;
  Time grace_start_ = 0;  // the first tick after a restart or a stall
  Span wall_lead_ = 0;    // partition time minus elapsed time, at the last tick
  tenancy::SharedLimit total_limit_{context_, uint64_t{context_.options.max_pull_leases} * kFullQueues};
};

}  // namespace penstock::broker::pull

#endif  // PENSTOCK_BROKER_CORE_PULL_LEASES_H_
