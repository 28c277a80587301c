#ifndef PENSTOCK_BROKER_SERVER_DEMAND_ROUTE_H_
#define PENSTOCK_BROKER_SERVER_DEMAND_ROUTE_H_

#include "broker/api/api.h"
#include "broker/monitoring/http_server.h"

namespace penstock::broker::demand {

// Serves /demand (docs/operations/autoscaling.md) by calling GetDemand on the leaders of the queues' partitions.
// `api` belongs to partition 0 and outlives the HTTP server.
HttpHandler MakeRoute(Api& api);

}  // namespace penstock::broker::demand

#endif  // PENSTOCK_BROKER_SERVER_DEMAND_ROUTE_H_
