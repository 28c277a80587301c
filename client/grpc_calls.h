#ifndef PENSTOCK_CLIENT_GRPC_CALLS_H_
#define PENSTOCK_CLIENT_GRPC_CALLS_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "client/backoff.h"
#include "client/client.h"
#include "common/grpc/route.h"
#include "common/mutex.h"
#include "common/status.h"
#include "penstock/v1/admin_service.grpc.pb.h"
#include "penstock/v1/bulk_service.grpc.pb.h"
#include "penstock/v1/schedule_service.grpc.pb.h"
#include "penstock/v1/task_service.grpc.pb.h"
#include "penstock/v1/throttle_service.grpc.pb.h"

namespace penstock {

// Calls to a broker that block until it has answered, and are made again while it is away or busy, as the client's
// options say. Any thread.
class GrpcCalls {
 public:
  // What a call does when the broker goes away under it. One that must not be done twice gives up.
  enum class IfAway { kRepeat, kGiveUp };

  GrpcCalls(const ClientOptions& options, std::shared_ptr<Route> route) : options_(options), route_(std::move(route)) {}

  const ClientOptions& options() const { return options_; }

  // calls.Ask(&v1::AdminService::Stub::GetQueue, request): the response, or an error.
  template <class Stub, class Request, class Response>
  absl::StatusOr<Response> Ask(grpc::Status (Stub::*method)(grpc::ClientContext*, const Request&, Response*),
                               const Request& request, IfAway if_away = IfAway::kRepeat,
                               absl::Duration timeout = absl::ZeroDuration()) {
    Response response;
    RETURN_IF_ERROR(Call(
        [&](Way& way, grpc::ClientContext* context) { return (way.stub<Stub>().*method)(context, request, &response); },
        if_away, timeout));
    return response;
  }
  // The same with a request that only says what it is about, in its first field: calls.Ask(&Stub::GetQueue, name)
  template <class Stub, class Request, class Response>
  absl::StatusOr<Response> Ask(grpc::Status (Stub::*method)(grpc::ClientContext*, const Request&, Response*),
                               const std::string& about, IfAway if_away = IfAway::kRepeat) {
    Request request;
    request.GetReflection()->SetString(&request, Request::descriptor()->field(0), about);
    return Ask(method, request, if_away);
  }

  // All that a list has, which comes in pages. `items` are those of a page.
  template <class Stub, class Request, class Response, class Item, class Info>
  absl::StatusOr<std::vector<Info>> AskForAll(
      grpc::Status (Stub::*method)(grpc::ClientContext*, const Request&, Response*),
      const google::protobuf::RepeatedPtrField<Item>& (Response::*items)() const, Info (*to_info)(const Item&)) {
    std::vector<Info> all;
    Request request;
    request.set_page_size(1'000);  // the most that the API answers
    do {
      ASSIGN_OR_RETURN(const Response page, Ask(method, request));
      for (const Item& item : (page.*items)()) all.push_back(to_info(item));
      request.set_page_token(page.next_page_token());
    } while (!request.page_token().empty());
    return all;
  }

  // Runs `rpc` once per attempt. A `timeout` of 0 means the client's.
  absl::Status Call(absl::FunctionRef<grpc::Status(Way&, grpc::ClientContext*)> rpc, IfAway if_away,
                    absl::Duration timeout = absl::ZeroDuration());

 private:
  // A broker to which there is a connection. Finds out meanwhile why there is none: gRPC does not say why a call waited
  // in vain.
  absl::StatusOr<Route::Attempt> AwaitConnection(absl::Duration deadline);
  // Waits for the pause, and then until the budget has a repetition. False: that would be too late.
  bool PauseBeforeRepetition(absl::Duration pause, absl::Duration deadline);

  const ClientOptions options_;
  const std::shared_ptr<Route> route_;
  Mutex mu_;
  RetryBudget budget_ ABSL_GUARDED_BY(mu_);
};

// Those of a client that talks to a broker. The calls live longer.
std::unique_ptr<BulkClient> MakeGrpcBulk(GrpcCalls& calls);
std::unique_ptr<QueueClient> MakeGrpcQueues(GrpcCalls& calls);
std::unique_ptr<ScheduleClient> MakeGrpcSchedules(GrpcCalls& calls);
std::unique_ptr<ThrottleClient> MakeGrpcThrottles(GrpcCalls& calls);

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_GRPC_CALLS_H_
