#ifndef PENSTOCK_BROKER_CORE_DECLARATIONS_DECLARED_SCHEDULES_H_
#define PENSTOCK_BROKER_CORE_DECLARATIONS_DECLARED_SCHEDULES_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "broker/core/admin/schedules.h"
#include "broker/core/dispatch/sessions.h"

namespace penstock::broker::declarations {

// Warns about a schedule that outlives its declaration in the workers' code. Its workers may just be down, so a
// schedule that no connected worker declares gets a warning only with one of these signs:
//  - A newer worker resembles the last one that declared it.
//  - A worker declares a twin, which has another name but the same timing and task. This also finds the schedules of
//    libraries that did not report their declarations.
class DeclaredSchedules {
 public:
  DeclaredSchedules(CoreContext& context, Sessions& sessions, Enqueuer& enqueuer, Schedules& schedules)
      : context_(context), sessions_(sessions), enqueuer_(enqueuer), schedules_(schedules) {}

  // REQUIRES: the queues are restored.
  void Restore();
  void AddWorker(const OpenSessionCommand& hello, SessionWelcome* welcome);
  // A schedule has changed, or a worker has left.
  void CheckSoon();
  // Needs no deadline, because each tick of a schedule causes a step.
  void Tick() {
    if (context_.now.elapsed >= next_check_) Check(nullptr);
  }

 private:
  // What workers with the same code have in common. Each list is sorted.
  struct Code {
    std::vector<std::string> schedules;
    std::vector<std::string> queues;
    std::vector<uint32_t> queue_hashes;
    std::vector<uint32_t> type_hashes;

    friend auto operator<=>(const Code&, const Code&) = default;
  };
  using Pools = std::map<Code, std::set<SessionNumber>>;
  using Pool = Pools::value_type;
  struct Survey;

  // `welcome` is null, or receives the warnings that concern its worker.
  void Check(SessionWelcome* welcome);
  // Also stores the declarer of each declared schedule.
  Survey TakeSurvey(SessionNumber newcomer);
  // With access control, a worker neither affects nor learns about the schedules of other queues.
  bool MaySee(const Pool& pool, const ScheduleView& schedule) const;
  bool ReplacesDeclarer(const Pool& pool, const ScheduleView& schedule) const;
  void WarnNewcomer(const Survey& survey, const ScheduleView& schedule, uint64_t fingerprint, SessionWelcome* welcome);

  CoreContext& context_;
  Sessions& sessions_;
  Enqueuer& enqueuer_;
  Schedules& schedules_;
  Pools pools_;
  std::set<std::pair<std::string, std::string>> warned_;  // queue and schedule
  Span last_check_ = 0;                                   // elapsed time
  Span next_check_ = 0;
};

}  // namespace penstock::broker::declarations

#endif  // PENSTOCK_BROKER_CORE_DECLARATIONS_DECLARED_SCHEDULES_H_
