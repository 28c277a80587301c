#ifndef PENSTOCK_TESTS_SIMULATION_RESILIENCE_CACHE_ORACLE_H_
#define PENSTOCK_TESTS_SIMULATION_RESILIENCE_CACHE_ORACLE_H_

#include <map>
#include <string_view>

#include "tests/simulation/resilience/observations.h"
#include "tests/simulation/sim_world.h"

namespace penstock::broker::resilience {

// Checks the lookups of one cache key: callers share one task, and get its result for as long as the policy says, but
// never after an invalidation. The result of a task is its ID, and stale_while_revalidate equals the TTL.
class CacheOracle {
 public:
  CacheOracle(SimWorld& world, Span ttl) : world_(world), ttl_(ttl) {}

  void OnLookup(Span sent, TaskId task, const result_cache::LookupReply& reply);
  void OnOutcomeSent(TaskId task, OutcomeKind kind);
  void OnCompletionAccepted(TaskId task) { Note(task).completion_accepted = world_.loop().now(); }
  void BeginInvalidation() { invalidations_.Begin(); }
  void EndInvalidation(Span sent, bool acknowledged);

 private:
  // When each event first happened.
  struct Timeline {
    Span seen = kNever;
    Span lookup_sent = kNever;  // of a lookup that named the task as the key's pending one
    Span lookup_answered = kNever;
    Span rejection_sent = kNever;
    Span completion_sent = kNever;
    Span completion_accepted = kNever;
    Span invalidated = kNever;
  };

  Timeline& Note(TaskId task);
  void CheckResult(Span sent, const result_cache::CachedResult& cached, Span max_age);
  void Expect(bool condition, TaskId task, std::string_view problem);

  SimWorld& world_;
  const Span ttl_;
  Interference invalidations_;
  std::map<TaskId, Timeline> tasks_;
};

}  // namespace penstock::broker::resilience

#endif  // PENSTOCK_TESTS_SIMULATION_RESILIENCE_CACHE_ORACLE_H_
