#ifndef PENSTOCK_BROKER_API_MERGE_H_
#define PENSTOCK_BROKER_API_MERGE_H_

// Building blocks for the merge functions of fan-out methods (route.h).

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/api/api_limits.h"
#include "broker/api/page_token.h"
#include "broker/api/tasks/convert.h"
#include "common/status.h"
#include "google/protobuf/message.h"
#include "penstock/v1/cluster_service.pb.h"

namespace penstock::broker {

// What one partition has answered.
struct PartAnswer {
  absl::Status status;
  std::shared_ptr<google::protobuf::Message> response;  // if that is OK
  // Of a status, and of a question about the cluster: the partition as this broker sees it, for when its leader is
  // away.
  v1::Cluster own_view = {};
};
// Indexed by partition.
using PartAnswers = std::vector<PartAnswer>;

template <class Response>
Response& ResponseOf(const PartAnswer& answer) {
  return static_cast<Response&>(*answer.response);
}

// Returns the first error. Unavailable names its partition.
absl::Status AllAnswered(const PartAnswers& answers);

// The merge function for a response without fields: OK if one partition succeeded and the others at worst returned
// NotFound.
absl::Status MergeEmpty(const google::protobuf::Message& request, const PartAnswers& answers, const ApiLimits& limits,
                        google::protobuf::Message* response);

inline constexpr auto kNameAsToken = [](const auto& item) { return item.name(); };

// Merges one page from each partition. Items are ordered by `token_of(item)`, and a page's token is that of the last
// item examined.
template <class Request, class Response, class Item, class TokenOf>
absl::Status MergePages(const Request& request, const PartAnswers& answers, const ApiLimits& limits,
                        google::protobuf::RepeatedPtrField<Item>* (Response::*items)(), TokenOf token_of,
                        Response* page) {
  RETURN_IF_ERROR(AllAnswered(answers));
  ASSIGN_OR_RETURN(const uint32_t size, ToPageSize(request.page_size(), limits));
  std::string end;  // behind it some partition may have more than it has told; empty: none has
  for (const PartAnswer& answer : answers) {
    const std::string& next = ResponseOf<Response>(answer).next_page_token();
    if (!next.empty() && (end.empty() || next < end)) end = next;
  }
  std::vector<Item*> all;
  for (const PartAnswer& answer : answers) {
    for (Item& item : *(ResponseOf<Response>(answer).*items)()) {
      if (end.empty() || token_of(item) <= end) all.push_back(&item);
    }
  }
  std::sort(all.begin(), all.end(), [&](const Item* a, const Item* b) { return token_of(*a) < token_of(*b); });
  const size_t found = all.size();
  all.resize(std::min<size_t>(found, size));
  const size_t shown = FillPage(all, (page->*items)(), [](const Item* item, Item* out) { *out = *item; });
  page->set_next_page_token(shown < found ? token_of(*all[shown - 1]) : end);
  return absl::OkStatus();
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_MERGE_H_
