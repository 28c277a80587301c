// The actions that create, describe, change and delete one queue.

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/erasure/convert.h"
#include "broker/api/erasure/delete_calls.h"
#include "broker/sqs/actions/queue_commands.h"
#include "broker/sqs/actions/rows.h"
#include "broker/sqs/messages/queue_policy.h"
#include "common/status_details.h"

namespace penstock::broker::sqs {
namespace {

// Only creating the queue needs the administer permission. Frameworks repeat CreateQueue whenever they start.
void CreateUnlessPresent(Api& api, Call& call, const QueueCommand& create, const QueueAttributes& attributes) {
  const auto on_created = [&api, &call, create, attributes](const absl::StatusOr<QueueReply>& reply) {
    if (absl::IsAlreadyExists(reply.status())) return CreateUnlessPresent(api, call, create, attributes);
    call.End(reply.status());
  };
  const auto on_read = [&api, &call, create, attributes, on_created](const absl::StatusOr<QueueReply>& reply) {
    if (reply.ok()) return call.End(CheckSameAttributes(reply->queue, attributes));
    if (!absl::IsNotFound(reply.status())) return call.End(reply.status());
    const auto pass = call.pass();
    const absl::Status allowed =
        pass == nullptr ? absl::OkStatus() : pass->grant.Check(Right::kAdminister, create.queue);
    allowed.ok() ? RunQueueCommand(api, call, create, on_created) : call.End(allowed);
  };
  RunQueueCommand(api, call, MakeQueueCommand(QueueVerb::kGet, create.queue), on_read);
}

absl::Status CreateQueue(Api& api, const sqs_api::CreateQueueRequest& request, sqs_api::CreateQueueResult* response,
                         Call& call) {
  const std::string& queue = request.queue_name();
  ASSIGN_OR_RETURN(const QueueAttributes attributes, ParseNewQueue(queue, request.attributes()));
  ASSIGN_OR_RETURN(TagChanges tags, TagsToSet(queue, request.tags()));
  ASSIGN_OR_RETURN(const QueueCommand create,
                   MakeCreateCommand(api.context.limits, queue, attributes, std::move(tags)));
  response->set_queue_url(QueueUrl(request.context(), queue));
  CreateUnlessPresent(api, call, create, attributes);
  return absl::OkStatus();
}

absl::Status GetQueueUrl(Api& api, const sqs_api::GetQueueUrlRequest& request, sqs_api::GetQueueUrlResult* response,
                         Call& call) {
  const std::string& queue = request.queue_name();
  if (queue.empty()) return MissingParameter("QueueName");
  if (!IsQueueName(queue)) return QueueDoesNotExist();
  response->set_queue_url(QueueUrl(request.context(), queue));
  WithAutoCreatedQueue(api, call, request.context(), queue, [&call](const QueueReply&) { call.End(absl::OkStatus()); });
  return absl::OkStatus();
}

template <class Request, QueueVerb kVerb>
absl::Status PurgeOrDelete(Api& api, const Request& request, sqs_api::NoResult*, Call& call) {
  ASSIGN_OR_RETURN(const std::string_view queue, ParseQueueUrl(request.queue_url()));
  QueueCommand command = MakeQueueCommand(kVerb, queue);
  command.force = true;
  command.end_pull_leases = true;
  command.related_queue_patterns = erasure::DeletableQueues(GrantOf(call.pass()));
  const auto run = [&api, &call, command] {
    RunQueueCommand(api, call, command, [&call](const auto& reply) { call.End(reply.status()); });
  };
  kVerb == QueueVerb::kDelete ? erasure::CheckQueueDeletion(api, command, call, run) : run();
  return absl::OkStatus();
}

absl::Status GetQueueAttributes(Api& api, const sqs_api::GetQueueAttributesRequest& request,
                                sqs_api::GetQueueAttributesResult* response, Call& call) {
  ASSIGN_OR_RETURN(const std::string_view queue, ParseQueueUrl(request.queue_url()));
  WithQueue(api, call, queue, [&request, response, &call](const QueueReply& reply) {
    call.End(DescribeQueue(request, reply.queue, response->mutable_attributes()));
  });
  return absl::OkStatus();
}

using AttributeEdit = std::function<absl::StatusOr<QueueAttributes>(const QueueAttributes& current)>;

// Applies the changes that `edit` returns, and starts over after a concurrent change.
void EditAttributes(Api& api, Call& call, std::string_view queue, const AttributeEdit& edit) {
  WithQueue(api, call, queue, [&api, &call, queue, edit](const QueueReply& current) {
    const absl::StatusOr<QueueAttributes> changes = edit(current.queue.metadata->attributes);
    if (!changes.ok()) return call.End(changes.status());
    absl::StatusOr<QueueCommand> command = MakeUpdateCommand(current.queue, *changes, api.context.WallNow());
    if (!command.ok()) return call.End(command.status());
    RunQueueCommand(api, call, *std::move(command), [&api, &call, queue, edit](const auto& reply) {
      if (absl::IsAborted(reply.status()) && !call.IsGone()) return EditAttributes(api, call, queue, edit);
      call.End(reply.status());
    });
  });
}

absl::Status SetQueueAttributes(Api& api, const sqs_api::SetQueueAttributesRequest& request, sqs_api::NoResult*,
                                Call& call) {
  ASSIGN_OR_RETURN(const std::string_view queue, ParseQueueUrl(request.queue_url()));
  if (request.attributes().empty()) return MissingParameter("Attribute.Name");
  ASSIGN_OR_RETURN(const QueueAttributes changes, ParseQueueAttributes(queue, request.attributes()));
  EditAttributes(api, call, queue, [changes](const QueueAttributes&) { return changes; });
  return absl::OkStatus();
}

template <class Request>
absl::Status EditPermissions(Api& api, const Request& request, sqs_api::NoResult*, Call& call) {
  ASSIGN_OR_RETURN(const std::string_view queue, ParseQueueUrl(request.queue_url()));
  EditAttributes(api, call, queue,
                 [&request, queue](const QueueAttributes& current) -> absl::StatusOr<QueueAttributes> {
                   ASSIGN_OR_RETURN(const std::string policy, EditPolicy(AttributeOf(current, "Policy"), request));
                   QueueAttributes changes;
                   ASSIGN_OR_RETURN(changes["Policy"], NormalizeAttribute(queue, "Policy", policy));
                   return changes;
                 });
  return absl::OkStatus();
}

void ChangeTags(Api& api, Call& call, std::string_view queue, TagChanges tags) {
  auto metadata = std::make_shared<QueueMetadataChange>();
  metadata->tags = std::move(tags);
  QueueCommand command = MakeQueueCommand(QueueVerb::kUpdate, queue);
  command.metadata = std::move(metadata);
  RunQueueCommand(api, call, std::move(command), [&call, queue](const auto& reply) {
    call.End(FieldOf(reply.status()) == "tags" ? TooManyTags(queue) : reply.status());
  });
}

absl::Status TagQueue(Api& api, const sqs_api::TagQueueRequest& request, sqs_api::NoResult*, Call& call) {
  ASSIGN_OR_RETURN(const std::string_view queue, ParseQueueUrl(request.queue_url()));
  if (request.tags().empty()) return MissingParameter("Tags");
  ASSIGN_OR_RETURN(TagChanges tags, TagsToSet(queue, request.tags()));
  ChangeTags(api, call, queue, std::move(tags));
  return absl::OkStatus();
}

absl::Status UntagQueue(Api& api, const sqs_api::UntagQueueRequest& request, sqs_api::NoResult*, Call& call) {
  ASSIGN_OR_RETURN(const std::string_view queue, ParseQueueUrl(request.queue_url()));
  ASSIGN_OR_RETURN(TagChanges tags, TagsToRemove(request.tag_keys()));
  ChangeTags(api, call, queue, std::move(tags));
  return absl::OkStatus();
}

absl::Status ListQueueTags(Api& api, const sqs_api::ListQueueTagsRequest& request,
                           sqs_api::ListQueueTagsResult* response, Call& call) {
  ASSIGN_OR_RETURN(const std::string_view queue, ParseQueueUrl(request.queue_url()));
  WithQueue(api, call, queue, [response, &call](const QueueReply& reply) {
    for (const auto& [key, value] : reply.queue.metadata->tags) {
      sqs_api::StringPair* tag = response->add_tags();
      tag->set_name(key);
      tag->set_value(value);
    }
    call.End(absl::OkStatus());
  });
  return absl::OkStatus();
}

constexpr auto kClaimNameWithAnyRight = [](const auto& request, Claim* claim) {
  ClaimQueueName(request.queue_name(), claim);
  claim->any_right = true;
};

}  // namespace

std::vector<Method> QueueActions() {
  const auto administer = [](auto start) {
    return ActionRow(kChanges, Right::kAdminister, UrlScope(), route::ByQueue(), start);
  };
  return {
      ActionRow(kChanges, Right::kAdminister, scope::Of<kClaimNameWithAnyRight>(), route::ByQueue(), CreateQueue),
      ActionRow(kAsks, Right::kRead, scope::Of<kClaimNameWithAnyRight>(), route::ByQueue(), GetQueueUrl),
      ActionRow(kAsks, Right::kRead, DescribeScope(), route::ByQueue(), GetQueueAttributes),
      ActionRow(kAsks, Right::kRead, DescribeScope(), route::ByQueue(), ListQueueTags),
      administer(SetQueueAttributes),
      administer(PurgeOrDelete<sqs_api::PurgeQueueRequest, QueueVerb::kPurge>),
      administer(PurgeOrDelete<sqs_api::DeleteQueueRequest, QueueVerb::kDelete>),
      administer(TagQueue),
      administer(UntagQueue),
      administer(EditPermissions<sqs_api::AddPermissionRequest>),
      administer(EditPermissions<sqs_api::RemovePermissionRequest>),
  };
}

}  // namespace penstock::broker::sqs
