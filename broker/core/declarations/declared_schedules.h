#ifndef PENSTOCK_BROKER_CORE_DECLARATIONS_DECLARED_SCHEDULES_H_
#define PENSTOCK_BROKER_CORE_DECLARATIONS_DECLARED_SCHEDULES_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "broker/core/admin/schedules.h"
#include "broker/core/dispatch/sessions.h"

namespace penstock::broker::declarations {

// Suspends a schedule that outlives its declaration in the workers' code, and resumes it when it is declared again. Its
// workers may just be down, so a schedule that no connected worker declares is suspended only with one of these signs:
//  - A worker that is newer than its last declarer handles its task.
//  - A worker declares a twin, which has another name but the same timing and task.
class DeclaredSchedules {
 public:
  DeclaredSchedules(CoreContext& context, Sessions& sessions, Schedules& schedules)
      : context_(context), sessions_(sessions), schedules_(schedules) {}

  void AddWorker(const OpenSessionCommand& hello, SessionNumber worker);
  // A schedule has changed, or a worker has left.
  void CheckSoon();
  // Needs no deadline, because the heartbeats of workers cause steps, and nothing changes without workers.
  void Tick() {
    if (context_.now.elapsed >= next_check_) Check();
  }

 private:
  // What workers with the same code have in common. Each list is sorted.
  struct Code {
    std::vector<std::string> schedules;
    std::vector<std::string> queues;
    std::vector<std::string> types;

    friend auto operator<=>(const Code&, const Code&) = default;
  };
  using Pools = std::map<Code, std::set<SessionNumber>>;
  using Pool = Pools::value_type;
  // What the connected workers declare.
  struct Declared {
    absl::flat_hash_set<const ScheduleView*> schedules;
    absl::flat_hash_set<uint64_t> fingerprints;  // of those that have a next tick
  };

  void Check();
  // Also tells each schedule who declares it.
  Declared CollectDeclared();
  // With access control, a worker does not affect the schedules of other queues.
  bool MayDeclare(const Pool& pool, const ScheduleView& schedule) const;
  // For a workflow graph, handling one of its steps suffices.
  bool HasNewerHandler(const ScheduleView& schedule) const;
  bool HasHandlerAfter(SessionNumber worker, std::string_view queue, std::string_view type) const;

  CoreContext& context_;
  Sessions& sessions_;
  Schedules& schedules_;
  Pools pools_;
  Span last_check_ = 0;  // elapsed time
  Span next_check_ = 0;
};

}  // namespace penstock::broker::declarations

#endif  // PENSTOCK_BROKER_CORE_DECLARATIONS_DECLARED_SCHEDULES_H_
