#ifndef PENSTOCK_CLIENT_CLI_CALLS_H_
#define PENSTOCK_CLIENT_CLI_CALLS_H_

// The calls that most commands make.

#include <algorithm>
#include <string>

#include "absl/status/statusor.h"
#include "client/cli/arguments.h"
#include "client/cli/connection.h"
#include "client/cli/context.h"
#include "common/status.h"

namespace penstock::cli {

template <class Stub, class Request, class Response>
absl::StatusOr<Response> Call(CommandContext& context, Method<Stub, Request, Response> method, const Request& request) {
  ASSIGN_OR_RETURN(Connection * broker, context.Broker());
  return broker->Call(method, request);
}

// Most requests are about one thing, whose name or id is their first field.
inline void SetName(const std::string& name, google::protobuf::Message* request) {
  request->GetReflection()->SetString(request, request->GetDescriptor()->field(0), name);
}

// A call with nothing but a name.
template <class Stub, class Request, class Response>
absl::StatusOr<Response> Call(CommandContext& context, Method<Stub, Request, Response> method,
                              const std::string& name) {
  Request request;
  SetName(name, &request);
  return Call(context, method, request);
}

// Asks for page after page until there is no more or the limit is reached, lets `visit` see every item, and returns the
// token of what follows. No page is cut, so the token fits what was seen. `items`: of a page.
template <class Stub, class Request, class Response, class Item, class Visit>
absl::StatusOr<std::string> WalkPages(CommandContext& context, const PageOptions& options,
                                      Method<Stub, Request, Response> method, Request request,
                                      const google::protobuf::RepeatedPtrField<Item>& (Response::*items)() const,
                                      Visit visit) {
  constexpr int kPageMax = 1'000;
  request.set_page_token(options.page_token);
  int seen = 0;
  while (options.limit == 0 || seen < options.limit) {
    request.set_page_size(options.limit == 0 ? kPageMax : std::min(kPageMax, options.limit - seen));
    ASSIGN_OR_RETURN(const Response page, Call(context, method, request));
    for (const Item& item : (page.*items)()) visit(item);
    seen += (page.*items)().size();
    request.set_page_token(page.next_page_token());
    if (request.page_token().empty()) break;
  }
  return request.page_token();
}

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_CALLS_H_
