#ifndef PENSTOCK_BROKER_API_OUTPUT_OUTPUT_CALLS_H_
#define PENSTOCK_BROKER_API_OUTPUT_OUTPUT_CALLS_H_

#include <vector>

#include "broker/api/methods.h"

namespace penstock::broker::output {

// The rows of OutputService.
std::vector<Method> OutputMethods();

}  // namespace penstock::broker::output

#endif  // PENSTOCK_BROKER_API_OUTPUT_OUTPUT_CALLS_H_
