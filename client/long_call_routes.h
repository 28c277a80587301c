#ifndef PENSTOCK_CLIENT_LONG_CALL_ROUTES_H_
#define PENSTOCK_CLIENT_LONG_CALL_ROUTES_H_

#include <memory>
#include <utility>
#include <vector>

#include "common/grpc/route.h"
#include "common/mutex.h"

namespace penstock {

// Spreads waits, watches, subscriptions and output streams over connections. A broker allows 1,000 calls on each, and
// any further call would wait for one of them to end. Thread-safe.
class LongCallRoutes {
 public:
  // The first calls share the connections of `route`.
  explicit LongCallRoutes(std::shared_ptr<Route> route) { Add(std::move(route)); }

  // The call counts until the returned pointer is destroyed, which may be after the pool.
  std::shared_ptr<Route> Acquire() {
    constexpr int kCallsPerRoute = 500;  // leaves room for all short calls
    MutexLock lock(mu_);
    for (const Counted& route : routes_) {
      if (route.use_count() <= kCallsPerRoute) return {route, route->get()};
    }
    const Counted& added = Add((*routes_.front())->Another());
    return {added, added->get()};
  }

 private:
  using Counted = std::shared_ptr<std::shared_ptr<Route>>;  // shared by the pool and the route's long calls only

  const Counted& Add(std::shared_ptr<Route> route) {
    return routes_.emplace_back(std::make_shared<std::shared_ptr<Route>>(std::move(route)));
  }

  Mutex mu_;
  std::vector<Counted> routes_;
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_LONG_CALL_ROUTES_H_
