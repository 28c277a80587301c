#include "broker/web/signed_links.h"

#include <cstddef>
#include <cstdint>

#include "broker/api/router.h"

namespace penstock::broker::web {

absl::StatusOr<VerifiedLink> VerifyLink(Api& front, const LinkKind& kind, std::string_view token) {
  bool lacks_key = false;
  for (size_t partition = 0; partition < front.context.limits.placement.partitions(); ++partition) {
    Api& api = partition == 0 ? front : front.router->api(static_cast<uint8_t>(partition));
    lacks_key |= front.router != nullptr && !api.signing_key.stored();
    if (const auto content = ReadLink(api.signing_key, kind, token)) return VerifiedLink{&api, *content};
  }
  if (lacks_key) return absl::UnavailableError("this link cannot be verified yet; retry later");
  return absl::NotFoundError("this link is invalid; check that it was copied in full");
}

}  // namespace penstock::broker::web
