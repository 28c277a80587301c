#ifndef PENSTOCK_BROKER_CORE_UIDS_COMMANDS_H_
#define PENSTOCK_BROKER_CORE_UIDS_COMMANDS_H_

// The commands behind penstock.internal.v1.UidService, which describes them.

#include <memory>

#include "broker/model/types.h"

namespace penstock::internal::v1 {
class UidQuery;
class UidRecords;
class UpdateUidsRequest;
}  // namespace penstock::internal::v1

namespace penstock::broker::uids {

// With `wait`, the reply has no value, and is delayed until a uid is known. After an UnwatchCommand, there is none.
struct FindCommand {
  Ticket ticket;
  std::shared_ptr<const ::penstock::internal::v1::UidQuery> query;
  bool wait = false;
  static bool read_only() { return true; }
};

struct UpdateCommand {
  Ticket ticket;
  std::shared_ptr<const ::penstock::internal::v1::UpdateUidsRequest> request;
  static bool read_only() { return false; }
};

struct RecordsReply {
  std::shared_ptr<const ::penstock::internal::v1::UidRecords> records;
};

}  // namespace penstock::broker::uids

#endif  // PENSTOCK_BROKER_CORE_UIDS_COMMANDS_H_
