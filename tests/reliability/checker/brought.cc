#include <algorithm>

#include "tests/reliability/checker/rules.h"

namespace penstock::histcheck {

void CheckBrought(Index* index) {
  Index& in = *index;
  for (const Enqueue& enqueue : in.enqueues) {
    const Event& asked = *enqueue.asked;
    if (asked.task == 0) continue;
    const Task& parent = in.tasks[asked.task];
    const auto lease = std::find_if(parent.leases.begin(), parent.leases.end(),
                                    [&](const Lease& one) { return one.deliver->token == asked.token; });
    if (lease == parent.leases.end() || lease->answer == nullptr || parent.shaky) continue;
    const Phase phase = lease->answer->phase;
    // One that was sent again may have counted before, and be forgotten.
    if (enqueue.seen && (phase == Phase::kFail || (phase == Phase::kStale && !lease->answer->dup))) {
      in.Report("brought", "a task was enqueued by a completion that did not count", {&asked, lease->answer});
    }
    // Nobody was told its id: whoever completed it was given it before.
    if (phase == Phase::kOk && !enqueue.seen && in.drained != nullptr && !in.Forgetful() && !in.MayEndUnseen(asked)) {
      in.Report("brought", "a task of an accepted completion is not there", {&asked, lease->answer});
    }
  }
}

void CheckHalves(Index* index) {
  Index& in = *index;
  if (in.drained == nullptr || in.Forgetful()) return;
  for (const auto& [call, enqueues] : in.calls) {
    const auto there = std::find_if(enqueues.begin(), enqueues.end(), [](const Enqueue* one) { return one->seen; });
    if (there == enqueues.end()) continue;
    for (const Enqueue* enqueue : enqueues) {
      const Event& asked = *enqueue->asked;
      // Of those with an answer other rules say more.
      const bool unknown = enqueue->answer == nullptr || enqueue->answer->phase == Phase::kUnknown;
      if (enqueue->seen || !unknown || asked.task != 0 || in.MayEndUnseen(asked)) continue;
      in.Report("half", "a task of a call is there, and another is not", {(*there)->asked, &asked, enqueue->answer});
    }
  }
}

}  // namespace penstock::histcheck
