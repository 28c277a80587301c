#include "broker/web/origin_guard.h"

#include <arpa/inet.h>

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "broker/web/connect_error.h"
#include "common/names.h"
#include "common/status.h"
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

OriginGuard::OriginGuard(const WebOptions& options, const WebUrl& url) : url_(url), hosts_({url.host}) {
  for (const std::string& host : options.hosts) hosts_.insert(HostOfAuthority(host));
  for (const std::string& origin : options.origins) invited_.insert(ParseWebUrl(origin)->origin);
}

absl::Status OriginGuard::CheckHost(const HttpRequest& request) const {
  const std::string host = HostOfAuthority(request.Header("host"));
  // No browser leaves the header out.
  if (request.Header("host").empty() || IsAddressOrLocal(host)) return absl::OkStatus();
  const auto matches = [&host](const std::string& pattern) { return FitsPattern(pattern, host); };
  if (std::any_of(hosts_.begin(), hosts_.end(), matches)) return absl::OkStatus();
  const std::string message = fmt::format("host {} is not allowed; add it to web.hosts", Quoted(host));
  return WithErrorReason(absl::PermissionDeniedError(message), "HOST_NOT_ALLOWED");
}

bool OriginGuard::IsOwnOrigin(const HttpRequest& request) const {
  const std::string_view origin = request.Header("origin");
  const size_t scheme_end = origin.find("://");
  return origin == url_.origin ||
         (scheme_end != std::string_view::npos &&
          absl::EqualsIgnoreCase(ToAbsl(origin.substr(scheme_end + 3)), ToAbsl(request.Header("host"))));
}

bool OriginGuard::IsInvited(const HttpRequest& request) const {
  return invited_.contains(std::string(request.Header("origin")));
}

bool OriginGuard::IsCrossOrigin(const HttpRequest& request) const {
  return !request.Header("origin").empty() && !IsOwnOrigin(request) &&
         request.Header("sec-fetch-site") != "same-origin";
}

absl::Status OriginGuard::CheckScheme(const HttpRequest& request) const {
  constexpr std::string_view kHttp = "http://";
  const std::string_view origin = request.Header("origin");
  if (!url_.origin.starts_with("https:") || !origin.starts_with(kHttp)) return absl::OkStatus();
  if (HostOfAuthority(origin.substr(kHttp.size())) != url_.host) return absl::OkStatus();
  return absl::PermissionDeniedError(fmt::format(
      "this page was loaded over HTTP, but web.url uses HTTPS; open {} or change web.url", url_.ToString()));
}

absl::Status OriginGuard::CheckOrigin(const HttpRequest& request, bool navigable) const {
  const std::string_view origin = request.Header("origin");
  if (origin.empty()) {
    // Images, scripts and links name no origin.
    const std::string_view site = request.Header("sec-fetch-site");
    const bool visit = navigable && request.Header("sec-fetch-mode") == "navigate";
    if (visit || (site != "cross-site" && site != "same-site")) return absl::OkStatus();
    return absl::PermissionDeniedError("cross-site requests are not allowed");
  }
  if (IsOwnOrigin(request) || IsInvited(request)) return absl::OkStatus();
  RETURN_IF_ERROR(CheckScheme(request));
  const std::string message = fmt::format(
      "origin {} is not allowed; set web.url if it is your reverse proxy, or add it to web.origins if it is your own "
      "application",
      Quoted(origin));
  return WithErrorReason(absl::PermissionDeniedError(message), "ORIGIN_NOT_ALLOWED");
}

}  // namespace penstock::broker
