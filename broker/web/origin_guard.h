#ifndef PENSTOCK_BROKER_WEB_ORIGIN_GUARD_H_
#define PENSTOCK_BROKER_WEB_ORIGIN_GUARD_H_

#include <set>
#include <string>

#include "absl/status/status.h"
#include "broker/web/server/exchange.h"
#include "broker/web/web_options.h"

namespace penstock::broker {

// Keeps web pages from steering a broker that their reader's browser can reach: by a request from their own origin, or
// by a name of theirs that they point at the broker's address.
class OriginGuard {
 public:
  // REQUIRES: the options' origins are URLs.
  OriginGuard(const WebOptions& options, const WebUrl& url);

  // PermissionDenied names the option that would allow it.
  absl::Status CheckHost(const HttpRequest& request) const;
  // `navigable`: a link on another site may lead there.
  absl::Status CheckOrigin(const HttpRequest& request, bool navigable) const;
  // Whether it comes from another origin, which web.origins lets in.
  bool IsInvited(const HttpRequest& request) const;
  // Whether a script of another origin than the dashboard sent it.
  bool IsCrossOrigin(const HttpRequest& request) const;
  // Rejects a page that was loaded over HTTP from the host of an HTTPS web.url.
  absl::Status CheckScheme(const HttpRequest& request) const;

 private:
  bool IsOwnOrigin(const HttpRequest& request) const;

  const WebUrl url_;
  std::set<std::string> hosts_;  // patterns
  std::set<std::string> invited_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_ORIGIN_GUARD_H_
