#include "broker/core/flows/map_progress.h"

#include <cstdint>

namespace penstock::broker::flows {

void UpdateMapProgress(records::JournalRecord* journal, Time now) {
  records::JournalRecord::MapProgress progress;
  for (const StepRecord& step : journal->steps()) {
    if (!IsMap(step) || !IsRunning(step) || step.children() == 0) continue;
    progress.set_step(progress.children() == 0 ? step.name() : "");
    progress.set_children(progress.children() + step.children());
    progress.set_ended(progress.ended() + step.completed() + step.failed());
    progress.set_growing(progress.growing() || !step.sealed());
  }
  if (progress.children() == 0) return journal->clear_map_progress();
  progress.set_time(now);
  *journal->mutable_map_progress() = progress;
}

bool PassedProgressMark(const StepRecord& step) {
  constexpr uint64_t kMarks = 200;
  const uint64_t ended = uint64_t{step.completed()} + step.failed();
  if (!IsMap(step) || !IsRunning(step) || ended == 0 || step.children() == 0) return false;
  return ended * kMarks / step.children() != (ended - 1) * kMarks / step.children();
}

}  // namespace penstock::broker::flows
