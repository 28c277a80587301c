#ifndef PENSTOCK_CLIENT_TASK_STREAMS_H_
#define PENSTOCK_CLIENT_TASK_STREAMS_H_

#include <memory>
#include <string>

#include "client/client.h"
#include "client/client_options.h"
#include "common/grpc/route.h"

namespace penstock {

// Client::Watch and Client::Subscribe: what they return is the handle.
std::shared_ptr<void> WatchTask(const ClientOptions& options, std::shared_ptr<Route> route, const TaskRef& task,
                                WatchCallback changed);
std::shared_ptr<void> SubscribeTasks(const ClientOptions& options, std::shared_ptr<Route> route,
                                     const std::string& queue, const SubscribeOptions& subscribe,
                                     SubscribeCallback told);

// Client::Stream.
absl::Status StreamTaskOutput(const ClientOptions& options, std::shared_ptr<Route> route, const TaskRef& task,
                              const TaskStreamCallback& visit, const TaskStreamOptions& stream_options);

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_TASK_STREAMS_H_
