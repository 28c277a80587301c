#include "broker/core/state/lane_head.h"

namespace penstock::broker {
namespace {

// Lanes whose timers stay in memory.
constexpr size_t kKeptMax = 4'096;

}  // namespace

// Here, where the head is known.
Lane::Lane() = default;
Lane::~Lane() = default;

LaneRest& Lane::MakeRest() {
  if (rest == nullptr) rest = std::make_unique<LaneRest>();
  return *rest;
}

void Lane::SetHold(const KeyHold& hold) {
  if (hold.task.empty() && rest == nullptr) return;
  MakeRest().hold = hold;
  rest->later_holds = nullptr;
  if (*rest == LaneRest()) rest = nullptr;
}

std::vector<KeyHold> Lane::CopyHolds() const {
  std::vector<KeyHold> holds;
  while (const KeyHold* held = hold_at(holds.size())) holds.push_back(*held);
  return holds;
}

void Lane::PutHold(const KeyHold& hold) {
  KeyHold& first = MakeRest().hold;
  if (first.task.empty() || first.task == hold.task) {
    first = hold;
    return;
  }
  if (!has_several_holds()) rest->later_holds = std::make_unique<std::vector<KeyHold>>();
  for (KeyHold& later : *rest->later_holds) {
    if (later.task != hold.task) continue;
    later = hold;
    return;
  }
  rest->later_holds->push_back(hold);
}

void Lane::RemoveHold(TaskId task) {
  if (!has_several_holds()) return SetHold(KeyHold());
  std::vector<KeyHold>& later = *rest->later_holds;
  if (rest->hold.task == task) {
    rest->hold = later.front();
    later.erase(later.begin());
  } else {
    std::erase_if(later, [task](const KeyHold& held) { return held.task == task; });
  }
  if (later.empty()) rest->later_holds = nullptr;
}

void LaneHeads::Rest() {
  for (LaneId id : used_) {
    Lane* lane = state_.FindLane(id);
    if (lane == nullptr || lane->head == nullptr) continue;
    LaneHead& head = *lane->head;
    head.used = false;
    head.block = nullptr;
    if (head.timers == nullptr) {
      lane->head = nullptr;
    } else if (!head.kept) {
      head.kept = true;
      kept_.push_back(id);
    }
  }
  used_.clear();
  for (; kept_.size() > kKeptMax; kept_.pop_front()) {
    if (Lane* lane = state_.FindLane(kept_.front())) lane->head = nullptr;
  }
}

}  // namespace penstock::broker
