#ifndef PENSTOCK_BROKER_API_ACCESS_PRODUCER_CHECK_H_
#define PENSTOCK_BROKER_API_ACCESS_PRODUCER_CHECK_H_

#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "broker/api/api_context.h"

namespace penstock::broker {

// Whether `principal` enqueued the task (broker/core/tenancy/producers.h). Calls `done` once, from any thread.
void IsProducerOf(ApiContext& context, const std::string& task_id, const std::string& principal,
                  const std::function<void(const absl::StatusOr<bool>&)>& done);
// Like IsProducerOf, for code that already runs in the read pool.
absl::StatusOr<bool> ReadIsProducer(const TaskReader& reader, TaskId task, const std::string& principal);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_PRODUCER_CHECK_H_
