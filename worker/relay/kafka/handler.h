#ifndef PENSTOCK_WORKER_RELAY_KAFKA_HANDLER_H_
#define PENSTOCK_WORKER_RELAY_KAFKA_HANDLER_H_

#include <string>
#include <vector>

#include "worker/handler.h"
#include "worker/relay/kafka/config.h"

namespace penstock::relay::kafka {

// Publishes each task as a record, and completes it when all in-sync replicas have the record. Connects on first use.
RawBatchHandler MakeHandler(const TopicOptions& options, const std::vector<std::string>& headers);

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_HANDLER_H_
