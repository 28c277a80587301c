// ListQueues and ListDeadLetterSourceQueues. A page token is the last name of its page in URL-safe Base64.

#include <algorithm>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/escaping.h"
#include "broker/sqs/actions/queue_commands.h"
#include "broker/sqs/actions/rows.h"
#include "common/text.h"

namespace penstock::broker::sqs {
namespace {

constexpr int64_t kListedQueuesMax = 1'000;

// Validates the paging parameters, and returns the name after which the page starts.
absl::StatusOr<std::string> PageStart(const auto& request) {
  if (request.has_max_results()) RETURN_IF_ERROR(CheckRange("MaxResults", request.max_results(), 1, kListedQueuesMax));
  std::string name;
  if (!request.next_token().empty() &&
      (!absl::WebSafeBase64Unescape(request.next_token(), &name) || !IsQueueName(name))) {
    return InvalidParameter("NextToken", request.next_token(), "Must be the NextToken of the previous response");
  }
  return name;
}

// REQUIRES: the page is not empty. As in SQS, only a request with MaxResults gets a token.
void SetNextToken(const auto& request, auto* page) {
  if (!request.has_max_results()) return;
  page->set_next_token(absl::WebSafeBase64Escape(ToAbsl(NameInUrl(*page->queue_urls().rbegin()))));
}

// Returns false if the page is full.
bool AddToPage(const auto& request, std::string_view queue, auto* page) {
  if (page->queue_urls_size() == (request.has_max_results() ? request.max_results() : kListedQueuesMax)) {
    SetNextToken(request, page);
    return false;
  }
  page->add_queue_urls(QueueUrl(request.context(), queue));
  return true;
}

bool IsListed(const Call& call, const std::string& queue) {
  const auto pass = call.pass();
  return IsQueueName(queue) && (pass == nullptr || HasAnyRight(pass->grant, queue));
}

void ListQueuesAfter(std::string after, Api& api, const sqs_api::ListQueuesRequest& request,
                     sqs_api::ListQueuesResult* response, Call& call) {
  const auto on_reply = [&api, &request, response, &call](const Reply& reply) {
    if (!reply.status.ok()) return call.End(reply.status);
    const StatusReply& part = std::get<StatusReply>(reply.value);
    for (const QueueView& queue : part.queues) {
      if (!queue.name.starts_with(request.queue_name_prefix())) return call.End(absl::OkStatus());
      if (IsListed(call, queue.name) && !AddToPage(request, queue.name, response)) return call.End(absl::OkStatus());
    }
    if (!part.more_queues) return call.End(absl::OkStatus());
    ListQueuesAfter(part.queues.back().name, api, request, response, call);
  };
  StatusCommand command;
  command.after = std::move(after);
  command.limit = kStatusPart;
  command.with_workers = false;
  Ask(api.context.door, api.context.tickets, std::move(command), kSmallCommandBytes, on_reply, call.Patience());
}

// Sorts directly before the names that start with `prefix`, because no name contains DEL.
std::string BeforePrefix(std::string prefix) {
  if (prefix.empty()) return prefix;
  --prefix.back();
  return prefix + '\x7f';
}

absl::Status ListQueues(Api& api, const sqs_api::ListQueuesRequest& request, sqs_api::ListQueuesResult* response,
                        Call& call) {
  ASSIGN_OR_RETURN(const std::string start, PageStart(request));
  ListQueuesAfter(std::max(start, BeforePrefix(request.queue_name_prefix())), api, request, response, call);
  return absl::OkStatus();
}

absl::Status MergeQueueUrls(const sqs_api::ListQueuesRequest& request, const PartAnswers& answers, const ApiLimits&,
                            sqs_api::ListQueuesResult* page) {
  RETURN_IF_ERROR(AllAnswered(answers));
  std::vector<std::string_view> names;
  bool more = false;
  for (const PartAnswer& answer : answers) {
    const auto& part = ResponseOf<sqs_api::ListQueuesResult>(answer);
    for (const std::string& url : part.queue_urls()) names.push_back(NameInUrl(url));
    more |= !part.next_token().empty();
  }
  std::sort(names.begin(), names.end());
  for (const std::string_view name : names) {
    if (!AddToPage(request, name, page)) break;
  }
  if (more && !names.empty()) SetNextToken(request, page);
  return absl::OkStatus();
}

absl::Status ListDeadLetterSourceQueues(Api& api, const sqs_api::ListDeadLetterSourceQueuesRequest& request,
                                        sqs_api::ListDeadLetterSourceQueuesResult* response, Call& call) {
  ASSIGN_OR_RETURN(const std::string_view queue, ParseQueueUrl(request.queue_url()));
  ASSIGN_OR_RETURN(const std::string start, PageStart(request));
  WithQueue(api, call, queue, [&request, response, &call, start](const QueueReply& reply) {
    for (const std::string& source : reply.dead_letter_sources) {
      if (source > start && IsListed(call, source) && !AddToPage(request, source, response)) break;
    }
    call.End(absl::OkStatus());
  });
  return absl::OkStatus();
}

void ClaimAnyRight(const sqs_api::ListQueuesRequest&, Claim* claim) { claim->any_right = true; }

}  // namespace

std::vector<Method> ListActions() {
  constexpr auto kByHandler = ScopeRule::Visibility::kFilteredByHandler;
  return {
      ActionRow(kAsks, Right::kRead, scope::Of<ClaimAnyRight, kByHandler>(), route::FanOut<MergeQueueUrls>(),
                ListQueues),
      ActionRow(kAsks, Right::kRead, scope::Of<kClaimUrlWithAnyRight, kByHandler>(), route::ByQueue(),
                ListDeadLetterSourceQueues),
  };
}

}  // namespace penstock::broker::sqs
