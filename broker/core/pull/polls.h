#ifndef PENSTOCK_BROKER_CORE_PULL_POLLS_H_
#define PENSTOCK_BROKER_CORE_PULL_POLLS_H_

#include <compare>
#include <cstdint>
#include <map>
#include <utility>

#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "broker/core/dispatch/dispatcher.h"
#include "broker/core/pull/leases.h"

namespace penstock::broker::pull {

// The waiting polls, and the pollers that represent them to the dispatcher. See README.md.
class Polls {
 public:
  Polls(CoreContext& context, Sessions& sessions, Dispatcher& dispatcher, Leases& leases)
      : context_(context), sessions_(sessions), dispatcher_(dispatcher), leases_(leases) {}

  // After the sessions have been restored.
  void Restore();
  void Apply(PollCommand& command);
  // Sends an empty reply, even if the poll is unknown, so that the API can always free its ticket.
  void Withdraw(Ticket ticket);
  // Precedes the report. Ends the polls that may now have a free slot for a throttled task, so that they are repeated.
  void NoteFreedSlots(const ReportCommand& report);
  // Called by the dispatcher to fill the poller's next poll. False: nothing changed.
  bool Serve(Session* session);
  // After the dispatcher: answers the polls whose wait is over, and removes idle pollers.
  void Tick(bool dispatch_done);
  // In elapsed time.
  Span next_deadline() const;

 private:
  // Polls with a free slot go first, and then the oldest; tickets grow with time.
  struct Place {
    bool only_prefetches = false;
    Ticket ticket;
    friend auto operator<=>(const Place&, const Place&) = default;
  };
  struct Poller {
    Session* session = nullptr;
    bool stored = false;
    absl::btree_set<Place> line;                     // the polls to serve
    absl::flat_hash_map<uint64_t, Ticket> requests;  // of the waiting polls that have one
  };
  struct Waiting {
    PollRequest poll;
    Poller* poller = nullptr;
    Span deadline = 0;  // elapsed; 0: the poll does not wait

    Place place() const { return {poll.free_slots == 0, poll.ticket}; }
  };
  using Pollers = std::map<PollerIdentity, Poller>;

  absl::Status Add(PollCommand& command);
  absl::StatusOr<Poller*> PollerFor(const PollerIdentity& identity);
  Poller* Register(const PollerIdentity& identity, Session* session);
  void ScheduleIdleCheck(const Session& session, Span active);
  void RemoveIfIdle(SessionNumber number);
  void LeaveLine(const Waiting& waiting);
  void Publish(const Poller& poller);
  void Answer(Ticket ticket, absl::StatusOr<PollReply> reply);

  CoreContext& context_;
  Sessions& sessions_;
  Dispatcher& dispatcher_;
  Leases& leases_;
  Pollers pollers_;
  absl::flat_hash_map<SessionNumber, Pollers::iterator> by_number_;
  absl::btree_set<std::pair<Span, SessionNumber>> idle_checks_;
  absl::flat_hash_map<Ticket, Waiting> waiting_;
  absl::btree_set<std::pair<Span, Ticket>> deadlines_;
  tenancy::SharedLimit poll_limit_{context_, context_.options.max_polls};
  tenancy::SharedLimit poller_limit_{context_, context_.options.max_polls};
};

}  // namespace penstock::broker::pull

#endif  // PENSTOCK_BROKER_CORE_PULL_POLLS_H_
