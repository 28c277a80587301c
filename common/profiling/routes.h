#ifndef PENSTOCK_COMMON_PROFILING_ROUTES_H_
#define PENSTOCK_COMMON_PROFILING_ROUTES_H_

#include "common/http/metrics_server.h"

namespace penstock::profiling {

// Returns the routes under /debug/pprof/, which follow Go's net/http/pprof. If `enabled`, it starts heap sampling.
// Otherwise the routes respond with 404 and name the `option` that enables them.
BlockingHttpRoutes SetUpRoutes(bool enabled, std::string_view option);

}  // namespace penstock::profiling

#endif  // PENSTOCK_COMMON_PROFILING_ROUTES_H_
