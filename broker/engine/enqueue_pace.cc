#include "broker/engine/enqueue_pace.h"

#include <algorithm>

namespace penstock::broker {
namespace {

// A commit that takes longer waits for the disk, and not for a processor.
constexpr absl::Duration kFastCommit = absl::Milliseconds(2);
// What the last turn or commit counts for.
constexpr double kNewest = 1.0 / 64;

}  // namespace

void EnqueuePace::OnTurn(bool with_workers) { with_workers_ += ((with_workers ? 1 : 0) - with_workers_) * kNewest; }

void EnqueuePace::OnCommits(int count, absl::Duration took) {
  if (count > 0) commit_ += (took / count - commit_) * std::min(1.0, count * kNewest);
}

int EnqueuePace::tasks() const {
  if (with_workers_ < 0.5) return kTasksMax;
  const double tasks = tasks_beside_workers_ * absl::FDivDuration(commit_, kFastCommit);
  return static_cast<int>(std::clamp<double>(tasks, tasks_beside_workers_, kTasksMax));
}

}  // namespace penstock::broker
