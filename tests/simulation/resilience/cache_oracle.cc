#include "tests/simulation/resilience/cache_oracle.h"

#include <algorithm>

#include "fmt/format.h"

namespace penstock::broker::resilience {

CacheOracle::Timeline& CacheOracle::Note(TaskId task) {
  return tasks_.try_emplace(task, Timeline{.seen = world_.loop().now()}).first->second;
}

void CacheOracle::Expect(bool condition, TaskId task, std::string_view problem) {
  if (!condition) world_.OnProblem("result cache", fmt::format("task {} {}", task.ToString(), problem));
}

void CacheOracle::OnOutcomeSent(TaskId task, OutcomeKind kind) {
  Timeline& times = Note(task);
  const Span now = world_.loop().now();
  if (kind == OutcomeKind::kCompleted) times.completion_sent = std::min(times.completion_sent, now);
  if (kind == OutcomeKind::kRejected) times.rejection_sent = std::min(times.rejection_sent, now);
}

void CacheOracle::EndInvalidation(Span sent, bool acknowledged) {
  const Span now = world_.loop().now();
  invalidations_.End(now);
  for (auto& [task, times] : tasks_) {
    if (acknowledged && times.seen < sent) times.invalidated = std::min(times.invalidated, now);
  }
}

void CacheOracle::CheckResult(Span sent, const result_cache::CachedResult& cached, Span max_age) {
  const Timeline& times = Note(cached.task);
  Expect(times.completion_sent != kNever, cached.task, "was served, but has not completed under this key");
  Expect(cached.result == cached.task.ToString(), cached.task, "was served with a wrong result");
  Expect(sent - max_age < times.completion_accepted, cached.task, "was served after its time limit");
  if (world_.up_since() > times.completion_accepted) world_.Cover(Point::kResultAfterRestart);
}

void CacheOracle::OnLookup(Span sent, TaskId task, const result_cache::LookupReply& reply) {
  using result_cache::LookupStatus;
  const Span now = world_.loop().now();
  const bool hit = reply.status == LookupStatus::kHit;
  if (reply.cached) {
    world_.Cover(hit ? Point::kLookupHit : Point::kLookupStale);
    CheckResult(sent, *reply.cached, hit ? ttl_ : 2 * ttl_);
  }
  const TaskId pending = reply.cached ? reply.refresh : task;
  for (const auto& [known, times] : tasks_) {
    const bool fresh = times.completion_accepted < sent && now - ttl_ < times.completion_sent;
    if (times.invalidated < sent) {
      if (fresh) world_.Cover(Point::kLookupInvalidated);
      Expect(known != task && known != pending, known, "was served or joined after an invalidation");
    }
    if (times.lookup_answered >= sent || !invalidations_.NoneSince(times.lookup_sent)) continue;
    if (fresh) Expect(hit && known == task, known, "has a fresh result that was not served");
    if (times.completion_sent == kNever && times.rejection_sent == kNever) {
      world_.Cover(Point::kLookupJoined);
      Expect(known == pending, known, "is unfinished, but was not joined");
    }
  }
  if (pending.empty()) return;
  if (Timeline& times = Note(pending); times.lookup_sent == kNever) {
    times.lookup_sent = sent;
    times.lookup_answered = now;
  }
}

}  // namespace penstock::broker::resilience
