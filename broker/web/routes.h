#ifndef PENSTOCK_BROKER_WEB_ROUTES_H_
#define PENSTOCK_BROKER_WEB_ROUTES_H_

#include <string_view>

namespace penstock::broker::web {

enum class Endpoint {
  kOther,
  kApi,
  kOpenApi,
  kResult,
  kLink,
  kStream,
  kSignedStream,
  kUpload,
  kFile,
  kSignedFile,
  kCallback,
  kSession,
  kSso,
  kSsoRedirect,
  kProbe,
  kDashboard
};

struct RouteMatch {
  Endpoint endpoint = Endpoint::kOther;
  std::string_view label = "other";  // for metrics
  std::string_view argument = {};  // the method's path, task ID, link, probe, issuer or file name; points into the path
  std::string_view task_file = {};  // with kFile: the name
};

// Matches with and without `prefix`, because a proxy may strip it. The prefix may itself look like a route ("/tasks").
RouteMatch MatchRoute(std::string_view path, std::string_view prefix);

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_ROUTES_H_
