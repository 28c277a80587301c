#ifndef PENSTOCK_BROKER_ROUTING_COOLING_OUTBOX_H_
#define PENSTOCK_BROKER_ROUTING_COOLING_OUTBOX_H_

#include <cstddef>
#include <map>
#include <vector>

#include "broker/model/cooling.h"

namespace penstock::broker {

// The coolings that one partition is still to get. It has one entry for a type, group or key, however often that is
// cooled while the partition has no leader. Times are elapsed ones.
class CoolingOutbox {
 public:
  static constexpr size_t kAtOnce = 1'000;

  void Add(const Cooling& cooling, Time now);
  // What to send, to be followed by Sent. Empty: nothing is left, or the last are still under way.
  std::vector<Cooling> Take(Time now);
  // What has not arrived is taken again, as is what has changed meanwhile.
  void Sent(bool arrived);
  bool empty() const { return waiting_.empty() && under_way_.empty(); }

 private:
  struct Entry {
    bool resumed = false;  // first
    Time until = 0;
  };

  std::map<CooledThing, Entry> waiting_;
  std::map<CooledThing, Entry> under_way_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ROUTING_COOLING_OUTBOX_H_
