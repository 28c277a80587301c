#ifndef PENSTOCK_BROKER_API_TASKS_RESULT_LINKS_H_
#define PENSTOCK_BROKER_API_TASKS_RESULT_LINKS_H_

#include <optional>
#include <string_view>

#include "broker/api/access/signing_key.h"
#include "broker/model/types.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker {

// Below the web port's URL.
inline constexpr std::string_view kLinksPath = "links/";

// What a link to a result says. Nothing of it is stored.
struct ResultLink {
  TaskId task;
  // Both in partition time, so that setting the machine's clock neither ends a link nor lengthens it.
  Time made = 0;  // after a restore another task may get the id: it is younger
  Time end = 0;
};

absl::StatusOr<Span> ToLinkLifetime(const v1::CreateResultLinkRequest& request);

// Of what follows kLinksPath. Nothing: this broker has not made it.
std::optional<ResultLink> ReadResultLink(const SigningKey& key, std::string_view text);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_TASKS_RESULT_LINKS_H_
