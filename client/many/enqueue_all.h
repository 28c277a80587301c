#ifndef PENSTOCK_CLIENT_MANY_ENQUEUE_ALL_H_
#define PENSTOCK_CLIENT_MANY_ENQUEUE_ALL_H_

#include <vector>

#include "absl/functional/function_ref.h"
#include "client/client.h"
#include "client/middleware/apply.h"

namespace penstock::many_tasks {

// Stores all of the tasks or none, without middleware, and waits for the response.
using AtomicEnqueue = absl::FunctionRef<absl::StatusOr<std::vector<EnqueueResult>>(std::vector<NewTask>)>;

// Client::EnqueueAll. `client` uploads the files.
EnqueueAllResult EnqueueAll(Client& client, enqueue_chain::Chain middleware, const TaskGenerator& next,
                            AtomicEnqueue enqueue);

}  // namespace penstock::many_tasks

#endif  // PENSTOCK_CLIENT_MANY_ENQUEUE_ALL_H_
