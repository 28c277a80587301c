#ifndef PENSTOCK_WORKER_JSON_HANDLER_H_
#define PENSTOCK_WORKER_JSON_HANDLER_H_

#include <string>
#include <string_view>
#include <utility>

#include "nlohmann/json.hpp"
#include "worker/json_codec.h"
#include "worker/worker.h"

namespace penstock {

// An empty value is null.
template <>
struct StepCodec<nlohmann::json> {
  static absl::StatusOr<StepValue> Encode(const nlohmann::json& value) {
    const Outcome encoded = internal::EncodeJsonResult(value);
    if (encoded.kind() != Outcome::Kind::kDone) return absl::InvalidArgumentError(encoded.error().message);
    return StepValue{encoded.result(), encoded.content_type()};
  }
  static absl::StatusOr<nlohmann::json> Decode(const StepValue& value) {
    nlohmann::json decoded;
    const std::string problem = internal::DecodeJson(value.data, "value", &decoded);
    if (!problem.empty()) return absl::InvalidArgumentError(problem);
    return decoded;
  }
};

// JSON in and out: `handler` is called with (TaskContext&, const nlohmann::json&) and returns
// absl::StatusOr<nlohmann::json> or OutcomeOr<nlohmann::json>. A payload that is no JSON is rejected with the parser's
// message. Empty and null payloads arrive as an empty object. In a header of its own, so that only who uses it needs
// the library.
template <class Handler>
void RegisterJson(Worker& worker, std::string type, Handler handler, HandlerOptions options = {}) {
  worker.RegisterRaw(
      std::move(type),
      [handler = std::move(handler)](TaskContext& context, std::string_view payload) -> Outcome {
        nlohmann::json request;
        if (std::string problem = internal::DecodeJsonPayload(payload, &request); !problem.empty()) {
          return Outcome::Reject({"payload", std::move(problem), ""});
        }
        OutcomeOr<nlohmann::json> response = handler(context, std::as_const(request));
        return std::move(response).ToOutcome(&internal::EncodeJsonResult);
      },
      options);
}

// Several tasks at once: `handler` is called with std::span<const BatchTask<nlohmann::json>> and returns a
// std::vector of absl::StatusOr<nlohmann::json> or of OutcomeOr<nlohmann::json>, one for each task, in their order. A
// payload that is no JSON is rejected by itself; the handler sees the others.
template <class Handler>
void RegisterBatchJson(Worker& worker, std::string type, Handler handler, BatchOptions options = {}) {
  worker.RegisterRawBatch(std::move(type),
                          Worker::BatchOf<nlohmann::json, nlohmann::json>(
                              std::move(handler), &internal::DecodeJsonPayload, &internal::EncodeJsonResult),
                          options);
}

}  // namespace penstock

#endif  // PENSTOCK_WORKER_JSON_HANDLER_H_
