#ifndef PENSTOCK_WORKER_DAEMON_PUSH_URL_H_
#define PENSTOCK_WORKER_DAEMON_PUSH_URL_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace penstock::push {

// An HTTP or HTTPS URL. libcurl parses it, so the allow-list and the request cannot disagree about its parts.
struct Url {
  std::string text;  // normalized; its path and query may be secret
  std::string scheme;
  std::string host;  // lowercase; IPv6 in brackets
  std::string port;  // also if it is the default
  std::string path;  // without dot segments, and still percent-encoded
  std::string query;

  // The error does not repeat the URL.
  static absl::StatusOr<Url> Parse(std::string_view input);
  // Resolves a Location header, and drops its user name and password.
  absl::StatusOr<Url> Resolve(const std::string& reference) const;
  // For the Host header.
  std::string Authority() const { return port == (scheme == "https" ? "443" : "80") ? host : host + ":" + port; }
  // For messages.
  std::string Origin() const { return scheme + "://" + host + ":" + port; }
};

// An entry of an allow-list: a URL prefix whose host may be `*` or start with `*.`.
class UrlPattern {
 public:
  static absl::StatusOr<UrlPattern> Parse(std::string_view input);

  bool Matches(const Url& url) const;
  bool matches_any_host() const { return prefix_.host.empty(); }

 private:
  Url prefix_;  // with a wildcard, the host is what follows the `*`
  bool wildcard_ = false;
};

}  // namespace penstock::push

#endif  // PENSTOCK_WORKER_DAEMON_PUSH_URL_H_
