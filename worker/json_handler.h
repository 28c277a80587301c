#ifndef PENSTOCK_WORKER_JSON_HANDLER_H_
#define PENSTOCK_WORKER_JSON_HANDLER_H_

#include <string>
#include <utility>

#include "client/json.h"
#include "nlohmann/json.hpp"
#include "worker/worker.h"

namespace penstock {

// JSON in and out: `handler` is called with (TaskContext&, const nlohmann::json&) and returns
// absl::StatusOr<nlohmann::json> or OutcomeOr<nlohmann::json>. A payload that is no JSON is rejected with the parser's
// message. Empty and null payloads arrive as an empty object. In a header of its own, so that only who uses it needs
// the library.
template <class Handler>
void RegisterJson(Worker& worker, std::string type, Handler handler, HandlerOptions options = {}) {
  worker.Register<nlohmann::json, nlohmann::json>(std::move(type), std::move(handler), options);
}

// Several tasks at once: `handler` is called with std::span<const BatchTask<nlohmann::json>> and returns a
// std::vector of absl::StatusOr<nlohmann::json> or of OutcomeOr<nlohmann::json>, one for each task, in their order. A
// payload that is no JSON is rejected by itself; the handler sees the others.
template <class Handler>
void RegisterBatchJson(Worker& worker, std::string type, Handler handler, BatchOptions options = {}) {
  worker.RegisterBatch<nlohmann::json, nlohmann::json>(std::move(type), std::move(handler), options);
}

}  // namespace penstock

#endif  // PENSTOCK_WORKER_JSON_HANDLER_H_
