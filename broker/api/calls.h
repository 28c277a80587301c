#ifndef PENSTOCK_BROKER_API_CALLS_H_
#define PENSTOCK_BROKER_API_CALLS_H_

// Building blocks of the method tables in *_calls.cc. A row declares everything about a method: its messages, whether
// it changes stored data, the required permission, its scope (access/scope.h), its route (route.h) and its handler.
//
// A handler validates the request, queries the core or the store, and ends the call. It never blocks. The call object
// lives until End, even if the caller has disconnected.

#include <memory>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/api/access/producer_audit.h"
#include "broker/api/access/route_owner.h"
#include "broker/api/access/scope.h"
#include "broker/api/methods.h"
#include "broker/api/route.h"
#include "broker/api/tasks/convert.h"
#include "google/protobuf/descriptor.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker {

std::vector<Method> TaskMethods();
// AdminService: the broker as a whole; queues, their keys and dead tasks, and workers; backups.
std::vector<Method> StatusMethods();
std::vector<Method> QueueMethods();
std::vector<Method> BackupMethods();
std::vector<Method> StorageMethods();
std::vector<Method> ScheduleMethods();
std::vector<Method> ThrottleMethods();
std::vector<Method> BulkMethods();
std::vector<Method> AccessMethods();
std::vector<Method> ClusterMethods();
std::vector<Method> StatsMethods();
std::vector<Method> WorkflowMethods();
std::vector<Method> PullMethods();
std::vector<Method> SourceMethods();

// Calls that have a file of their own.
void RerunTask(Api& api, const v1::RerunTaskRequest& request, v1::RerunTaskResponse* response, Call& call);
void UpdateTask(Api& api, const v1::UpdateTaskRequest& request, v1::UpdateTaskResponse* response, Call& call);
void WaitTask(Api& api, const v1::WaitTaskRequest& request, v1::WaitTaskResponse* response, Call& call);
void CreateResultLink(Api& api, const v1::CreateResultLinkRequest& request, v1::CreateResultLinkResponse* response,
                      Call& call);
absl::Status WatchTask(Api& api, const v1::WatchTaskRequest& request, const std::shared_ptr<OutStream>& stream);
absl::Status SubscribeTasks(Api& api, const v1::SubscribeTasksRequest& request,
                            const std::shared_ptr<OutStream>& stream);

// --- rows of a table ---

inline constexpr bool kAsks = false;
inline constexpr bool kChanges = true;

// The name of the method that takes such a request: a service stands in one file with its messages.
std::string_view MethodOf(const google::protobuf::Descriptor& request);

template <class Request, class Response>
Method BothWays(bool changes, Right right, auto scope, auto route) {
  return {MethodOf(*Request::descriptor()),
          changes,
          right,
          scope.template Rule<Request, Response>(),
          route.template Rule<Request, Response>(),
          /*audited=*/changes,
          /*shared=*/false,
          &Request::default_instance(),
          &Response::default_instance()};
}

template <class Request, class Response>
Method Stream(bool changes, Right right, auto scope, auto route,
              absl::Status (*open)(Api& api, const Request& request, const std::shared_ptr<OutStream>& stream)) {
  Method method = BothWays<Request, Response>(changes, right, scope, route);
  method.open = [open](Api& api, const google::protobuf::Message& request, const std::shared_ptr<OutStream>& stream) {
    return open(api, static_cast<const Request&>(request), stream);
  };
  return method;
}

template <class Request, class Response, class Run>
Method Row(bool changes, Right right, auto scope, auto route, Run run) {
  using google::protobuf::Message;
  Method method = BothWays<Request, Response>(changes, right, scope, route);
  method.run = [run](Api& api, const Message& request, Message* response, Call& call) {
    run(api, static_cast<const Request&>(request), static_cast<Response*>(response), call);
  };
  return method;
}
template <class Request, class Response>
Method Unary(bool changes, Right right, auto scope, auto route,
             void (*run)(Api& api, const Request& request, Response* response, Call& call)) {
  return Row<Request, Response>(changes, right, scope, route, run);
}

// For the way of every task, which is no matter for the audit.
inline Method Unaudited(Method method) {
  method.audited = false;
  return method;
}

// For one that pages poll, and that neither waits nor looks at its caller (shared_answers.h).
inline Method Shared(Method method) {
  method.shared = true;
  return method;
}

// For a method that waits up to ApiLimits::wait_max for an event.
inline Method LongPoll(Method method) {
  method.long_poll = true;
  return method;
}

// --- what the core is asked ---

// Posts the command that the request becomes (ToCommand, convert*.h), and calls `on_reply` with its reply. A refusal
// ends the call at once.
template <class Request, class OnReply>
void AskCore(Api& api, Call& call, const Request& request, OnReply on_reply) {
  ApiContext& context = api.context;
  const auto ask = [&](auto command, size_t bytes) {
    if constexpr (requires { command.principal; }) command.principal = PrincipalOf(call.pass());
    if constexpr (std::is_same_v<decltype(command), CancelTaskCommand>) command.by_key = call.by_key();
    if constexpr (requires { SetRouteOwner(api.gate, nullptr, &command); }) {
      SetRouteOwner(api.gate, call.pass().get(), &command);
    }
    std::function<void(Reply)> done = std::move(on_reply);
    if constexpr (std::is_same_v<decltype(command), EnqueueCommand>) done = AfterAudit(api, call, std::move(done));
    Ask(context.door, context.tickets, std::move(command), bytes, std::move(done), call.Patience());
  };
  if constexpr (requires { ToCommand(request, context.limits, context.WallNow()); }) {
    auto sized = ToCommand(request, context.limits, context.WallNow());
    return sized.ok() ? ask(std::move(sized->command), sized->bytes) : call.End(sized.status());
  } else {
    auto command = ToCommand(request, context.limits);
    return command.ok() ? ask(*std::move(command), kSmallCommandBytes) : call.End(command.status());
  }
}

// Calls `answer` with the value of the reply; `answer` ends the call.
template <class Value, class Request, class Answer>
void AskThen(Api& api, Call& call, const Request& request, Answer answer) {
  AskCore(api, call, request, [&call, answer = std::move(answer)](Reply reply) {
    auto* value = std::get_if<Value>(&reply.value);
    if (reply.status.ok() && value == nullptr)
      reply.status = absl::InternalError("internal error: unexpected response from the broker core");
    if (!reply.status.ok()) return call.End(reply.status);
    answer(std::move(*value));
  });
}

// A method that the core answers with a value, of which `fill` makes the response.
template <class Request, class Response, class Value>
Method ByCore(bool changes, Right right, auto scope, auto route,
              void (*fill)(const Api& api, const Value& value, Response* response)) {
  return Row<Request, Response>(changes, right, scope, route,
                                [fill](Api& api, const Request& request, Response* response, Call& call) {
                                  AskThen<Value>(api, call, request, [&api, &call, response, fill](const Value& value) {
                                    fill(api, value, response);
                                    call.End(absl::OkStatus());
                                  });
                                });
}
// One that has nothing to answer but its status.
template <class Request, class Response>
Method ByCore(bool changes, Right right, auto scope, auto route) {
  return Row<Request, Response>(changes, right, scope, route,
                                [](Api& api, const Request& request, Response*, Call& call) {
                                  AskCore(api, call, request, [&call](const Reply& reply) { call.End(reply.status); });
                                });
}

// --- what is read ---

// Calls `read` in the pool with a reader of the store as it then is, and ends the call with what it returns.
template <class Read>
void ReadThenEnd(Api& api, Call& call, Read read) {
  const absl::Status status = api.context.Read([&call, read = std::move(read)](std::unique_ptr<TaskReader> reader) {
    // Only a few reads run at a time: none for callers who are gone.
    if (call.IsGone()) return call.End(CallerIsGone());
    call.End(reader == nullptr ? StoppingError() : read(reader.get()));
  });
  if (!status.ok()) call.End(status);
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_CALLS_H_
