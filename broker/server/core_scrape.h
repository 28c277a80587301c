#ifndef PENSTOCK_BROKER_SERVER_CORE_SCRAPE_H_
#define PENSTOCK_BROKER_SERVER_CORE_SCRAPE_H_

#include "broker/api/api.h"
#include "broker/server/broker_metrics.h"

namespace penstock::broker {

// Reads the status, the schedules and the totals by type from the core, and blocks for up to 2 s. If the core rejects
// a request or responds too late, sets `incomplete` and leaves the remaining values absent.
void ScrapeCore(Api& api, MetricsSnapshot* snapshot);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_CORE_SCRAPE_H_
