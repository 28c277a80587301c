#ifndef PENSTOCK_WORKER_HANDLER_RUN_H_
#define PENSTOCK_WORKER_HANDLER_RUN_H_

#include <cstddef>
#include <span>
#include <string_view>
#include <vector>

#include "worker/handler.h"

namespace penstock {

// Calls of handlers that end with an outcome, whatever the handler does: what it throws is a failed attempt.
Outcome RunHandler(const RawHandler& handler, TaskContext& context, std::string_view payload);

// One outcome for each task: what the handler throws, and a wrong number of outcomes, fail them all.
std::vector<Outcome> RunBatch(const RawBatchHandler& handler, std::span<const RawBatchTask> tasks);

// Why a task is rejected whose result exceeds the broker's limit.
HandlerError ResultTooLarge(size_t bytes, size_t bytes_max);

// `handler` inside `middleware`, the first outermost. The middleware sees an oversized result as a rejection.
RawHandler WrapHandler(RawHandler handler, const std::vector<Middleware>& middleware);

// `handler` with its tasks going through `middleware`, as Middleware says.
RawBatchHandler WrapBatch(RawBatchHandler handler, std::vector<Middleware> middleware);

}  // namespace penstock

#endif  // PENSTOCK_WORKER_HANDLER_RUN_H_
