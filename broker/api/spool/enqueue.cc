#include "broker/api/spool/enqueue.h"

#include <algorithm>
#include <string>
#include <variant>
#include <vector>

#include "broker/api/calls.h"
#include "broker/api/router.h"
#include "common/crypto/digest.h"
#include "common/http/listen_address.h"
#include "common/leader_search.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::spool {
namespace {

constexpr size_t kEndpointBytesCompared = 1'024;

std::vector<std::string> NormalizedAddresses(const std::string& endpoint) {
  const std::string text = endpoint.substr(0, kEndpointBytesCompared);
  std::vector<std::string> addresses = SplitBrokers(text).value_or(std::vector{text});
  for (std::string& address : addresses) {
    const absl::StatusOr<ListenAddress> parsed = ParseListenAddress(address);
    if (parsed.ok() && parsed->IsLoopback()) address = fmt::format("localhost:{}", parsed->port);
  }
  return addresses;
}

absl::Status CheckEndpoint(const std::string& spooled_for, const std::string& endpoint) {
  if (spooled_for.empty() || spooled_for == endpoint) return absl::OkStatus();
  const std::vector<std::string> intended = NormalizedAddresses(spooled_for);
  if (std::ranges::find_first_of(intended, NormalizedAddresses(endpoint)) != intended.end()) return absl::OkStatus();
  return absl::PermissionDeniedError(
      fmt::format("this in-memory broker would lose a task that was spooled for {}; deliver the file there, and give "
                  "tests their own spool directory",
                  spooled_for.substr(0, kEndpointBytesCompared)));
}

absl::Status CheckWrittenForThisBroker(const v1::EnqueueManyRequest& request) {
  if (!request.spool().installation().empty()) {
    return absl::PermissionDeniedError(
        "this in-memory broker would lose the tasks of a spool that a persistent broker uses; give tests their own "
        "spool directory, or delete the spool's file `installation`");
  }
  for (const v1::FollowingEnqueue& next : request.following()) {
    RETURN_IF_ERROR(CheckEndpoint(next.spooled_for(), request.spool().endpoint()));
  }
  return CheckEndpoint(request.spooled_for(), request.spool().endpoint());
}

SigningKey& InstallationKey(Api& api) { return (api.router != nullptr ? api.router->api(0) : api).signing_key; }

// The id derives from the signing key of partition 0. It is empty until that key is stored.
std::string InstallationId(const SigningKey& key) {
  constexpr size_t kDigits = 24;
  return key.stored() ? HexSha256(key.Seal("installation", "")).substr(0, kDigits) : "";
}

absl::Status CheckInstallation(Api& api, const std::string& of_spool) {
  if (of_spool.empty()) return absl::OkStatus();
  const std::string own = InstallationId(InstallationKey(api));
  if (own == of_spool) return absl::OkStatus();
  if (own.empty() && api.cluster != nullptr) {
    return LimitReached("not_accepting", "this broker has not received the cluster's id yet", absl::Seconds(1));
  }
  return absl::PermissionDeniedError(
      "this spool belongs to another installation; use one spool directory per installation, or delete the file "
      "`installation` in the spool to deliver its tasks here");
}

void EndWithInstallation(Api& api, v1::EnqueueManyResponse* response, Call& call) {
  SigningKey& key = InstallationKey(api);
  const auto end = [&key, response, &call](const absl::Status&) {
    response->set_installation(InstallationId(key));
    call.End(absl::OkStatus());
  };
  // A cluster stores the key when it starts.
  if (api.router != nullptr) return end(absl::OkStatus());
  key.Keep(end);
}

}  // namespace

void Enqueue(Api& api, const v1::EnqueueManyRequest& request, v1::EnqueueManyResponse* response, Call& call) {
  const bool is_delivery = !request.spool().endpoint().empty();
  if (is_delivery) {
    const absl::Status status = api.context.limits.in_memory ? CheckWrittenForThisBroker(request)
                                                             : CheckInstallation(api, request.spool().installation());
    if (!status.ok()) return call.End(status);
  }
  AskCore(api, call, request, [&api, response, &call, is_delivery](const Reply& reply) {
    // The request is valid, so the cause is a state that ends: a draining queue, or inspection mode.
    if (is_delivery && absl::IsFailedPrecondition(reply.status)) {
      return call.End(LimitReached("not_accepting", ToStd(reply.status.message()), absl::Seconds(1)));
    }
    const auto* enqueued = std::get_if<EnqueueReply>(&reply.value);
    if (!reply.status.ok() || enqueued == nullptr) return call.End(reply.status);
    ToProto(*enqueued, response->mutable_results());
    if (api.context.limits.in_memory) return call.End(absl::OkStatus());
    EndWithInstallation(api, response, call);
  });
}

}  // namespace penstock::broker::spool
