#include "broker/api/tasks/block_screen.h"

#include <algorithm>
#include <memory>

#include "broker/api/tasks/task_filter.h"
#include "broker/api/tasks/task_reader.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

constexpr size_t kScreenBytesMax = 2 << 20;  // enough for 2 GiB of full blocks
constexpr size_t kBytesPerBlock = 64;
constexpr size_t kScreensMax = 4;

}  // namespace

bool BlockScreen::Excludes(TaskId task) const {
  const auto found = matching_slots_.find(BlockId(task.block()));
  return found != matching_slots_.end() && !std::ranges::binary_search(found->second, task.slot());
}

absl::StatusOr<size_t> BlockScreen::Add(BlockId id, const TaskFilter& filter, TaskReader& reader) {
  if (!filter.TestsInput() || bytes_ >= kScreenBytesMax || matching_slots_.contains(id)) return 0;
  ASSIGN_OR_RETURN(const BlockOutline* outline, reader.Block(id, filter.parts().payload));
  const uint32_t slot_count = outline->block->slot_count();
  if (slot_count == 1) return 0;
  std::vector<uint16_t> matching;
  for (uint32_t slot = 0; slot < slot_count; ++slot) {
    v1::Task task;
    ASSIGN_OR_RETURN(const bool found,
                     reader.ReadAsEnqueued(TaskId(reader.keys().partition(), id.value(), slot), filter.parts(), &task));
    if (!found || filter.FitsInput(task)) matching.push_back(static_cast<uint16_t>(slot));
  }
  bytes_ += kBytesPerBlock + matching.capacity() * sizeof(uint16_t);
  matching_slots_[id] = std::move(matching);
  return slot_count;
}

void RecentScreens::Keep(std::string next_page, BlockScreen screen) {
  MutexLock lock(mu_);
  if (screens_.size() == kScreensMax) screens_.pop_front();
  screens_.emplace_back(std::move(next_page), std::move(screen));
}

BlockScreen RecentScreens::Take(const std::string& page) {
  MutexLock lock(mu_);
  const auto found = std::ranges::find(screens_, page, &decltype(screens_)::value_type::first);
  if (found == screens_.end()) return {};
  BlockScreen screen = std::move(found->second);
  screens_.erase(found);
  return screen;
}

}  // namespace penstock::broker
