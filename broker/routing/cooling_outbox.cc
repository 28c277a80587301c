#include "broker/routing/cooling_outbox.h"

#include <algorithm>
#include <utility>

namespace penstock::broker {

void CoolingOutbox::Add(const Cooling& cooling, Time now) {
  Entry& entry = waiting_[cooling.what];
  entry = cooling.left == 0 ? Entry{true, 0} : Entry{entry.resumed, std::max(entry.until, now + cooling.left)};
}

std::vector<Cooling> CoolingOutbox::Take(Time now) {
  std::vector<Cooling> coolings;
  if (!under_way_.empty()) return coolings;
  while (!waiting_.empty() && coolings.size() < kAtOnce) {
    auto node = waiting_.extract(waiting_.begin());
    const Entry& entry = node.mapped();
    if (entry.resumed) coolings.push_back({node.key(), 0});
    if (entry.until > now) coolings.push_back({node.key(), entry.until - now});
    if (entry.resumed || entry.until > now) under_way_.insert(std::move(node));
  }
  return coolings;
}

void CoolingOutbox::Sent(bool arrived) {
  if (!arrived) {
    for (const auto& [what, older] : under_way_) {
      Entry& entry = waiting_[what];
      if (!entry.resumed) entry = {older.resumed, std::max(older.until, entry.until)};
    }
  }
  under_way_.clear();
}

}  // namespace penstock::broker
