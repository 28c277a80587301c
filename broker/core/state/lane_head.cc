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
  if (*rest == LaneRest()) rest = nullptr;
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
