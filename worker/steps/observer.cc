#include "worker/steps/observer.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace penstock::steps {
namespace {

// How long the other threads wait for one that does not block.
constexpr absl::Duration kReactionMax = absl::Seconds(2);

std::vector<ThreadSample> SampleThreads(const std::vector<pid_t>& ids) {
  std::vector<ThreadSample> samples;
  for (const pid_t id : ids) samples.push_back(SampleThread(id));
  return samples;
}

Activity Classify(Journal& journal, pid_t id, Activity activity) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  Participant& thread = journal.threads.at(id);
  const absl::Duration now = ElapsedNow();
  thread.running_since =
      activity == Activity::kRunning ? std::min(thread.running_since, now) : absl::InfiniteDuration();
  if (now > thread.running_since + kReactionMax) return Activity::kPaused;
  if (activity == Activity::kGone && !thread.managed) journal.threads.erase(id);
  return activity;
}

NativeWaits CombineWaits(const std::vector<ThreadSample>& samples) {
  NativeWaits all;
  for (const ThreadSample& sample : samples) {
    all.deadline = std::min(all.deadline, sample.waits.deadline);
    all.opaque |= sample.waits.opaque || sample.activity == Activity::kRunning;
    all.locking |= sample.waits.locking;
  }
  return all;
}

}  // namespace

Activity HandlerObserver::Observe(Journal& journal) {
  waits_ = {};
  std::vector<pid_t> ids;
  for (const auto& [id, thread] : journal.threads) {
    if (thread.place == Participant::Place::kTransit) return Activity::kRunning;
    if (thread.place == Participant::Place::kHandler) ids.push_back(id);
  }
  if (ids.empty() && !journal.native) return Activity::kWaiting;

  const uint64_t version = journal.version;
  const std::vector<ThreadSample> samples = Unlocked(journal.mu, [&] { return SampleThreads(ids); });
  if (journal.version != version) return Activity::kRunning;
  Activity highest = Activity::kWaiting;
  for (size_t i = 0; i < ids.size(); ++i) highest = std::max(highest, Classify(journal, ids[i], samples[i].activity));
  if (highest == Activity::kRunning) return highest;
  waits_ = CombineWaits(samples);

  if (std::exchange(blocked_version_, version) != version) blocked_at_ = ElapsedNow();
  // The first threads are older than the journal.
  const absl::Duration since = journal.seen_at - (journal.seen == 0 ? kReactionMax : absl::ZeroDuration());
  // The second pass detects a thread that another one woke during the first.
  const bool stable =
      Unlocked(journal.mu, [&] { return !IsThreadStarting(since, blocked_at_) && SampleThreads(ids) == samples; });
  if (journal.version != version) return Activity::kRunning;
  if (stable) return highest;
  return ElapsedNow() > blocked_at_ + kReactionMax ? Activity::kPaused : Activity::kRunning;
}

}  // namespace penstock::steps
