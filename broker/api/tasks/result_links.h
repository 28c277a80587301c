#ifndef PENSTOCK_BROKER_API_TASKS_RESULT_LINKS_H_
#define PENSTOCK_BROKER_API_TASKS_RESULT_LINKS_H_

#include <optional>
#include <string>
#include <string_view>

#include "broker/api/access/signing_key.h"
#include "broker/api/fields.h"
#include "broker/model/types.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker {

class Api;
class Call;

// A link of one kind is invalid as any other.
struct LinkKind {
  std::string_view purpose;  // of its signature
  std::string_view path;     // below the web port's URL
};
inline constexpr LinkKind kResultLink = {"result link", "links/"};
inline constexpr LinkKind kStreamLink = {"stream link", "streams/"};

// What a link to a result or an output stream says. Nothing of it is stored.
struct ResultLink {
  TaskId task;
  // Both in partition time, so that setting the machine's clock neither ends a link nor lengthens it.
  Time made = 0;  // after a restore another task may get the id: it is younger
  Time end = 0;
  std::string detail = {};  // specific to the kind of link
};

template <class Request>
absl::StatusOr<Span> ToLinkLifetime(const Request& request) {
  if (!request.has_lifetime()) return kDay;
  return CheckSpan(FieldPath("lifetime"), request.lifetime(), kSecond, 30 * kDay);
}

// Fills the two fields of the response, and ends the call.
void CreateLink(Api& api, LinkKind kind, const std::string& task_id, const absl::StatusOr<Span>& lifetime,
                std::string* url, google::protobuf::Timestamp* expire_time, Call& call, std::string detail = {});

// Of what follows LinkKind::path. Nothing: this broker has not made it.
std::optional<ResultLink> ReadLink(const SigningKey& key, const LinkKind& kind, std::string_view text);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_TASKS_RESULT_LINKS_H_
