#ifndef PENSTOCK_BROKER_API_TASKS_HEADER_UPDATE_H_
#define PENSTOCK_BROKER_API_TASKS_HEADER_UPDATE_H_

#include "absl/status/status.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {

// An update may repeat or remove one of kReservedHeaders, but not add or change one.
absl::Status CheckReservedHeaders(const v1::TaskSpec& given, const v1::TaskSpec& stored);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_TASKS_HEADER_UPDATE_H_
