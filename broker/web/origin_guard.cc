#include "broker/web/origin_guard.h"

#include <arpa/inet.h>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// Nobody else can point one of these at the broker.
bool IsAddressOrLocal(const std::string& host) {
  in6_addr address{};
  if (host.starts_with('[')) return inet_pton(AF_INET6, host.substr(1, host.size() - 2).c_str(), &address) == 1;
  return host == "localhost" || host.ends_with(".localhost") || inet_pton(AF_INET, host.c_str(), &address) == 1;
}

std::string Quoted(std::string_view text) { return "'" + absl::CHexEscape(ToAbsl(text.substr(0, 256))) + "'"; }

}  // namespace

OriginGuard::OriginGuard(const WebOptions& options, const WebUrl& url) : origin_(url.origin), hosts_({url.host}) {
  for (const std::string& host : options.hosts) hosts_.insert(HostOfAuthority(host));
  for (const std::string& origin : options.origins) invited_.insert(ParseWebUrl(origin)->origin);
}

absl::Status OriginGuard::CheckHost(const HttpRequest& request) const {
  const std::string host = HostOfAuthority(request.Header("host"));
  // No browser leaves the header out.
  if (request.Header("host").empty() || IsAddressOrLocal(host) || hosts_.contains(host)) return absl::OkStatus();
  return absl::PermissionDeniedError(
      fmt::format("{} is no name of this broker; if it shall be, put it into the option web.hosts", Quoted(host)));
}

absl::Status OriginGuard::CheckOrigin(const HttpRequest& request, bool navigable) const {
  const std::string_view origin = request.Header("origin");
  if (origin.empty()) {
    // Images, scripts and links name no origin.
    const std::string_view site = request.Header("sec-fetch-site");
    const bool visit = navigable && request.Header("sec-fetch-mode") == "navigate";
    if (visit || (site != "cross-site" && site != "same-site")) return absl::OkStatus();
    return absl::PermissionDeniedError("requests from pages of other sites are refused");
  }
  const size_t scheme_end = origin.find("://");
  const bool own = scheme_end != std::string_view::npos &&
                   absl::EqualsIgnoreCase(ToAbsl(origin.substr(scheme_end + 3)), ToAbsl(request.Header("host")));
  if (own || origin == origin_ || IsInvited(request)) return absl::OkStatus();
  return absl::PermissionDeniedError(
      fmt::format("requests from pages of {} are refused; behind a proxy set the option web.url, for a page of your "
                  "own web.origins",
                  Quoted(origin)));
}

}  // namespace penstock::broker
