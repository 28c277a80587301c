#ifndef PENSTOCK_COMMON_GRPC_TOKEN_FUNCTION_H_
#define PENSTOCK_COMMON_GRPC_TOKEN_FUNCTION_H_

#include <memory>

#include "common/access_token.h"
#include "grpcpp/support/client_interceptor.h"

namespace penstock {

// Gives calls the token of an application's function. A call that has to wait for it is held back inside gRPC, so an
// asynchronous caller is not blocked, and deadlines and cancellation apply. Thread-safe.
class TokenFunction {
 public:
  explicit TokenFunction(AccessToken::Function function);
  // Waits for an invocation in progress.
  ~TokenFunction();
  TokenFunction(const TokenFunction&) = delete;
  TokenFunction& operator=(const TokenFunction&) = delete;

  // Returns the interceptor that holds the call back, which gRPC owns. Null: the call has a recent token.
  grpc::experimental::Interceptor* Authorize(grpc::experimental::ClientRpcInfo& call);

 private:
  class State;
  class HeldCall;

  const std::shared_ptr<State> state_;  // shared with the background threads
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_TOKEN_FUNCTION_H_
