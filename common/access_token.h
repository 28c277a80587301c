#ifndef PENSTOCK_COMMON_ACCESS_TOKEN_H_
#define PENSTOCK_COMMON_ACCESS_TOKEN_H_

#include <functional>
#include <string>
#include <type_traits>
#include <utility>

#include "absl/status/statusor.h"

namespace penstock {

// An access token, or a function that returns the current one. With a function, the string is empty.
//
// The function runs on a background thread, one invocation at a time, and its value is reused until it nears its
// expiry. An error or an exception fails the waiting calls with Unauthenticated. Destroying the client or worker waits
// for an invocation in progress.
class AccessToken : public std::string {
 public:
  using Function = std::function<absl::StatusOr<std::string>()>;

  AccessToken() = default;

  template <class Text, std::enable_if_t<std::is_constructible_v<std::string, Text>, int> = 0>
  AccessToken(Text text) : std::string(std::move(text)) {}  // NOLINT(google-explicit-constructor)

  template <class Callable, std::enable_if_t<std::is_invocable_v<Callable&>, bool> = true>
  AccessToken(Callable function) : function_(std::move(function)) {}  // NOLINT(google-explicit-constructor)

  // Null for a fixed token.
  const Function& function() const { return function_; }

 private:
  Function function_;
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_ACCESS_TOKEN_H_
