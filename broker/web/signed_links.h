#ifndef PENSTOCK_BROKER_WEB_SIGNED_LINKS_H_
#define PENSTOCK_BROKER_WEB_SIGNED_LINKS_H_

#include <string_view>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "broker/api/api.h"
#include "broker/api/tasks/result_links.h"

namespace penstock::broker::web {

struct VerifiedLink {
  absl::Duration TimeLeft() const { return ToDuration(content.end - signer->context.ReadingNow().now); }

  Api* signer = nullptr;  // each partition has its own key and its own time
  ResultLink content;
};

// Checks the signature, but not the expiry. NotFound: it is invalid. Unavailable: this broker still lacks a key.
absl::StatusOr<VerifiedLink> VerifyLink(Api& front, const LinkKind& kind, std::string_view token);

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_SIGNED_LINKS_H_
