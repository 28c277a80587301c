#ifndef PENSTOCK_TESTS_UNIT_BROKER_API_CONVERT_INPUTS_H_
#define PENSTOCK_TESTS_UNIT_BROKER_API_CONVERT_INPUTS_H_

#include "broker/api/api_limits.h"
#include "broker/model/types.h"

namespace penstock::broker {

// What requests are read with.
inline const ApiLimits kLimits;
inline constexpr Time kNow = 1'800'000'000 * kSecond;  // 2027-01-15 08:00:00 UTC

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_UNIT_BROKER_API_CONVERT_INPUTS_H_
