#ifndef PENSTOCK_WORKER_TYPED_HANDLERS_H_
#define PENSTOCK_WORKER_TYPED_HANDLERS_H_

// Adapts typed handlers to raw ones. Copies of a raw handler share the typed one, which may therefore be move-only.

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "client/typed/codec.h"
#include "client/typed/narrowing.h"
#include "worker/handler.h"

namespace penstock {
namespace internal {

absl::Status DecodeRequestMessage(const TaskContext& context, std::string_view payload, UnknownFields policy,
                                  google::protobuf::Message* request);
// Rejects the task, or only fails its attempt if an upgraded worker can decode the payload.
Outcome RejectPayload(const absl::Status& error);
// Rejects the task if its result could not be encoded, because a retry would repeat finished work.
Outcome CompleteWith(absl::StatusOr<StepValue>&& result);
Outcome WrongBatchSize(size_t outcomes, size_t tasks);

template <class Request>
absl::StatusOr<Request> DecodeRequest(const TaskContext& context, std::string_view payload,
                                      [[maybe_unused]] UnknownFields policy) {
  if constexpr (FullMessage<Request>) {
    Request request;
    if (absl::Status status = DecodeRequestMessage(context, payload, policy, &request); !status.ok()) return status;
    return request;
  } else if constexpr (requires(UnknownData * unknown) { ValueCodec<Request>::Decode(payload, payload, unknown); }) {
    UnknownData unknown;
    absl::StatusOr<Request> request = ValueCodec<Request>::Decode(payload, context.content_type(), &unknown);
    if (!request.ok()) return request;
    if (absl::Status status = CheckUnknownData(context, policy, unknown); !status.ok()) return status;
    return request;
  } else {
    absl::StatusOr<Request> request = DecodeValue<Request>(payload, context.content_type());
    if constexpr (JsonDocument<Request>) {
      if (request.ok() && request->is_null()) *request = Request::object();
    }
    return request;
  }
}

// Only for decltype.
template <class Returned, class Context, class Parameter>
std::remove_cvref_t<Parameter> RequestParameterOf(const std::function<Returned(Context, Parameter)>&);

template <class Handler, class Request>
concept TruncatesRequest = std::is_arithmetic_v<Request> && requires(Handler handler) {
  requires Truncates<Request, decltype(internal::RequestParameterOf(std::function{handler}))>;
};

template <class Returned, class Response>
constexpr bool IsHandlerResult() {
  if constexpr (std::is_void_v<Response>) {
    return std::is_void_v<Returned> || std::is_same_v<Returned, absl::Status> || std::is_same_v<Returned, Outcome>;
  } else {
    return std::is_convertible_v<Returned, OutcomeOr<Response>> &&
           !Truncates<typename steps::BodyResult<Returned>::Type, Response>;
  }
}

template <class Response, class Returned>
Outcome ToHandlerOutcome(Returned returned, [[maybe_unused]] std::string_view content_type) {
  if constexpr (std::is_same_v<Returned, Outcome>) {
    return returned;
  } else if constexpr (std::is_void_v<Response>) {
    return returned.ok() ? Outcome::Done() : Outcome::FromStatus(returned);
  } else {
    OutcomeOr<Response> result = std::move(returned);
    return std::move(result).ToOutcome(
        [&](const Response& response) { return CompleteWith(penstock::EncodeValue(response, content_type)); });
  }
}

// `content_type` selects the format of a Protobuf result.
template <class Request, class Response, class Handler>
RawHandler AdaptHandler([[maybe_unused]] Handler handler, [[maybe_unused]] UnknownFields policy,
                        [[maybe_unused]] std::string content_type = {}) {
  if constexpr (!std::is_invocable_v<const Handler&, TaskContext&, const Request&> ||
                TruncatesRequest<Handler, Request>) {
    static_assert(sizeof(Handler) == 0,
                  "the handler must take (TaskContext&, const Request&), and must not be mutable");
    return {};
  } else if constexpr (!IsHandlerResult<std::invoke_result_t<const Handler&, TaskContext&, const Request&>,
                                        Response>()) {
    static_assert(sizeof(Handler) == 0, "the handler must return the task's Response, a status or an Outcome");
    return {};
  } else {
    return [handler = std::make_shared<const Handler>(std::move(handler)), policy,
            content_type = std::move(content_type)](TaskContext& context, std::string_view payload) -> Outcome {
      const absl::StatusOr<Request> request = DecodeRequest<Request>(context, payload, policy);
      if (!request.ok()) return RejectPayload(request.status());
      if constexpr (std::is_void_v<std::invoke_result_t<const Handler&, TaskContext&, const Request&>>) {
        (*handler)(context, *request);
        return Outcome::Done();
      } else {
        return ToHandlerOutcome<Response>((*handler)(context, *request), content_type);
      }
    };
  }
}

// Calls `handler` with the tasks for which `decode(task)` returns a request, and rejects the others. `finish` converts
// each of the handler's results to an outcome.
template <class Request, class Handler, class Decode, class Finish>
RawBatchHandler DecodeBatch(Handler handler, Decode decode, Finish finish) {
  return [handler = std::make_shared<const Handler>(std::move(handler)), decode = std::move(decode),
          finish = std::move(finish)](std::span<const RawBatchTask> tasks) {
    std::vector<absl::StatusOr<Request>> requests;
    std::vector<BatchTask<Request>> valid;
    requests.reserve(tasks.size());  // `valid` refers to its elements
    for (const RawBatchTask& task : tasks) {
      requests.push_back(decode(task));
      if (requests.back().ok()) valid.push_back({task.context, *requests.back()});
    }
    std::vector<Outcome> outcomes;
    outcomes.reserve(tasks.size());
    for (const auto& request : requests)
      outcomes.push_back(request.ok() ? Outcome::Release() : RejectPayload(request.status()));
    if (valid.empty()) return outcomes;
    auto results = (*handler)(std::span<const BatchTask<Request>>(valid));
    for (size_t i = 0, next = 0; i < tasks.size(); ++i) {
      if (!requests[i].ok()) continue;
      if (results.size() != valid.size()) {
        outcomes[i] = WrongBatchSize(results.size(), valid.size());
        continue;
      }
      auto&& result = results[next++];  // a proxy, in a vector<bool>
      outcomes[i] = finish(std::move(result));
    }
    return outcomes;
  };
}

template <class Handler, class Request, class Response>
concept BatchHandlerOf = requires(const Handler& handler, std::span<const BatchTask<Request>> tasks) {
  requires IsHandlerResult<std::remove_cvref_t<decltype(handler(tasks)[0])>, Response>();
};

template <class Request, class Response, class Handler>
RawBatchHandler AdaptBatchHandler([[maybe_unused]] Handler handler, [[maybe_unused]] UnknownFields policy,
                                  [[maybe_unused]] std::string content_type = {}) {
  if constexpr (BatchHandlerOf<Handler, Request, Response>) {
    return DecodeBatch<Request>(
        std::move(handler),
        [policy](const RawBatchTask& task) { return DecodeRequest<Request>(task.context, task.payload, policy); },
        [content_type = std::move(content_type)](auto result) {
          return ToHandlerOutcome<Response>(std::move(result), content_type);
        });
  } else {
    static_assert(sizeof(Handler) == 0,
                  "the batch handler must take std::span<const BatchTask<Request>> and return a vector of results");
    return {};
  }
}

}  // namespace internal

// Returns the raw handler that TaskDefinition::Handle registers.
template <class Request, class Response, class Handler>
RawHandler MakeHandler(const TaskDefinition<Request, Response>& definition, Handler handler,
                       const HandlerOptions& options = {}) {
  return internal::AdaptHandler<Request, Response>(std::move(handler), options.unknown_fields,
                                                   definition.options().content_type);
}

// Returns the raw handler that TaskDefinition::HandleBatch registers.
template <class Request, class Response, class Handler>
RawBatchHandler MakeBatchHandler(const TaskDefinition<Request, Response>& definition, Handler handler,
                                 const BatchOptions& options = {}) {
  return internal::AdaptBatchHandler<Request, Response>(std::move(handler), options.unknown_fields,
                                                        definition.options().content_type);
}

}  // namespace penstock

#endif  // PENSTOCK_WORKER_TYPED_HANDLERS_H_
