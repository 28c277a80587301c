#ifndef PENSTOCK_BROKER_CORE_DECLARATIONS_DECLARED_SCHEDULES_H_
#define PENSTOCK_BROKER_CORE_DECLARATIONS_DECLARED_SCHEDULES_H_

#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/functional/function_ref.h"
#include "broker/core/admin/schedules.h"
#include "broker/core/dispatch/sessions.h"

namespace penstock::broker::declarations {

// Suspends a schedule that outlives its declaration in the workers' code, and resumes it when it is declared again. Its
// workers may just be down, so a schedule that no connected worker declares is suspended only if it is replaced, or has
// been abandoned for five minutes.
class DeclaredSchedules {
 public:
  DeclaredSchedules(CoreContext& context, Sessions& sessions, Schedules& schedules)
      : context_(context), sessions_(sessions), schedules_(schedules) {}

  void AddWorker(const OpenSessionCommand& hello, SessionNumber worker);
  // A schedule has changed, or a worker has left.
  void CheckSoon();
  // Needs no deadline, because the heartbeats of workers cause steps, and nothing changes without workers.
  void Tick() {
    if (context_.now.elapsed >= next_check_ || context_.now.follows_skip) Check();
  }

 private:
  // What workers with the same code have in common. Each list is sorted.
  struct Code {
    std::vector<std::string> schedules;
    std::vector<std::string> queues;
    std::vector<std::string> types;
    std::vector<std::string> queues_without_administer;

    friend auto operator<=>(const Code&, const Code&) = default;
  };
  using Pools = std::map<Code, std::set<SessionNumber>>;
  using Pool = Pools::value_type;
  using PoolTest = absl::FunctionRef<bool(const Pool& pool, bool has_queue, bool has_type)>;

  void Check();
  // Also tells each schedule who declares it, if anyone does.
  absl::flat_hash_set<const ScheduleView*> CollectDeclared();
  // With access control, a worker does not affect the schedules of other queues.
  bool MayDeclare(const Pool& pool, const ScheduleView& schedule) const;
  // Tests each pool against the schedule's task, or against each step of its workflow graph.
  bool AnyPool(const ScheduleView& schedule, PoolTest test) const;
  // A worker that is newer than its last declarer handles its task.
  bool IsReplaced(const ScheduleView& schedule) const;
  // Any worker handles its task, as after a rollback. Or its last task is unfinished, and a worker seems to have
  // dropped the handler or moved it to another queue. That task still starts workers that have scaled to zero.
  bool IsAbandoned(const ScheduleView& schedule) const;

  CoreContext& context_;
  Sessions& sessions_;
  Schedules& schedules_;
  Pools pools_;
  absl::flat_hash_map<std::string, Time> abandoned_since_;  // by schedule
  Span last_check_ = 0;                                     // elapsed time
  Span next_check_ = 0;
};

}  // namespace penstock::broker::declarations

#endif  // PENSTOCK_BROKER_CORE_DECLARATIONS_DECLARED_SCHEDULES_H_
