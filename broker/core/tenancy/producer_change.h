#ifndef PENSTOCK_BROKER_CORE_TENANCY_PRODUCER_CHANGE_H_
#define PENSTOCK_BROKER_CORE_TENANCY_PRODUCER_CHANGE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "broker/model/types.h"

namespace penstock::broker::tenancy {

// What a producer did to an existing task or cursor, for the audit log. The core reports it only with an access file.
struct ProducerChange {
  enum class Kind : uint8_t { kSignal, kReplace, kAdvanceCursor };

  Kind kind = Kind::kSignal;
  std::string queue;
  TaskId task;        // empty for a cursor
  std::string name;   // of the signal or cursor
  std::string owner;  // the principal to which the task or cursor belonged; empty: none
};

using ProducerChanges = std::vector<ProducerChange>;

}  // namespace penstock::broker::tenancy

#endif  // PENSTOCK_BROKER_CORE_TENANCY_PRODUCER_CHANGE_H_
