#ifndef PENSTOCK_BROKER_API_TASKS_HEADER_UPDATE_H_
#define PENSTOCK_BROKER_API_TASKS_HEADER_UPDATE_H_

// Both functions require a request that changes headers.

#include <cstddef>
#include <string_view>

#include "absl/status/status.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker {

// Starts the path of one header in an update mask.
inline constexpr std::string_view kHeaderPathPrefix = "headers.";

void UpdateHeaders(const v1::UpdateTaskRequest& request, v1::TaskSpec* stored);

// Counts the headers that the request removes only by omitting them.
size_t CountDroppedHeaders(const v1::UpdateTaskRequest& request, const v1::TaskSpec& stored);

// An update may repeat or remove one of kReservedHeaders, but not add or change one.
absl::Status CheckReservedHeaders(const v1::TaskSpec& given, const v1::TaskSpec& stored);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_TASKS_HEADER_UPDATE_H_
