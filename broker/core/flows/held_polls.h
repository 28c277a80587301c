#ifndef PENSTOCK_BROKER_CORE_FLOWS_HELD_POLLS_H_
#define PENSTOCK_BROKER_CORE_FLOWS_HELD_POLLS_H_

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "broker/core/flows/env.h"

namespace penstock::broker {
class Sessions;
struct Session;
}  // namespace penstock::broker

namespace penstock::broker::flows {

// Delays the response to a poll with `hold`, so that a handler continues after a short wait without a replay. Nothing
// is stored: a worker that gets no outcome suspends the task. See README.md.
class HeldPolls {
 public:
  explicit HeldPolls(Env& env) : env_(env) {}

  // These two send the response to a step call, now or later.
  void Respond(const GetStepsCommand& command, const absl::StatusOr<v1::ReadStepsResponse>& response);
  void Respond(const ApplyStepCommand& command, const absl::StatusOr<v1::ApplyStepResponse>& response);
  // The task's journal or lease may have changed.
  void Recheck(TaskId task) {
    if (polls_.contains(task)) changed_.insert(task);
  }
  // Follows the dispatcher in each batch, because only the tasks that it leaves need a worker's slot.
  void Tick(Sessions& sessions) {
    if (!polls_.empty() || !responses_.empty()) Advance(sessions);
  }
  Time next_due() const { return !changed_.empty() ? 0 : wakes_.empty() ? kNever : wakes_.begin()->first; }
  // Ends all holds in the next Tick, and all later ones.
  void Stop() { stopped_ = true; }

 private:
  struct HeldPoll {
    ApplyStepCommand command;
    SessionNumber session;
    Time deadline = 0;
    Time wake = 0;         // its entry in wakes_
    std::string response;  // without an outcome
  };

  void Advance(Sessions& sessions);
  // Whether the worker has a slot that no task needs. `session` may be null.
  bool HasSpareSlot(const Session* session) const;
  bool HasRoom(SessionNumber session) const;
  // False: the poll must be answered now.
  bool Hold(const ApplyStepCommand& command, const v1::ApplyStepResponse& response, Time deadline);
  void Repeat(TaskId task);
  HeldPoll Remove(TaskId task);
  // Responds without an outcome.
  void Release(TaskId task);
  // `with_history`: Tick adds StepHistory.can_hold to the response.
  void Send(Ticket ticket, TaskId task, std::string response, bool with_history);
  void OfferHolds(Sessions& sessions);

  Env& env_;
  absl::btree_map<TaskId, HeldPoll> polls_;
  absl::btree_map<SessionNumber, absl::btree_set<TaskId>> by_session_;
  absl::btree_set<std::pair<Time, TaskId>> wakes_;
  absl::btree_set<TaskId> changed_;
  // The responses of this batch that have a history, by their positions in Effects::replies.
  std::vector<std::pair<size_t, TaskId>> responses_;
  bool stopped_ = false;
};

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_HELD_POLLS_H_
