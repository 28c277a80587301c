#ifndef PENSTOCK_TESTS_LANGUAGES_DRIVER_OUTPUT_H_
#define PENSTOCK_TESTS_LANGUAGES_DRIVER_OUTPUT_H_

#include <functional>
#include <stop_token>

#include "tests/languages/driver_json.h"

namespace penstock::languages {

// The requests `emit`, `report_cost` and `stream` of README.md.
absl::Status EmitValues(const Json& order, TaskContext& context);
absl::Status ReportCosts(const Json& costs, TaskContext& context);
void FollowStream(Client& client, TaskId id, const Json& request, const std::stop_token& stop,
                  const std::function<void(const Json&)>& write);

}  // namespace penstock::languages

#endif  // PENSTOCK_TESTS_LANGUAGES_DRIVER_OUTPUT_H_
