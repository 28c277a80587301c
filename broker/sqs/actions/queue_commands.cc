#include "broker/sqs/actions/queue_commands.h"

#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "broker/api/calls.h"
#include "broker/model/chosen_settings.h"
#include "broker/sqs/messages/addresses.h"
#include "broker/sqs/messages/redrive_policy.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"

namespace penstock::broker::sqs {
namespace {

// How long an expired message remains as a dead task. dead_letter::RetentionEnd keeps other dead tasks longer.
constexpr Span kExpiredMessageRetention = kDay;

absl::Status ApplyRedrivePolicy(const QueueSettings& current, const QueueAttributes& changes,
                                QueueSettingsChange* settings) {
  const auto text = changes.find("RedrivePolicy");
  if (text == changes.end() || (text->second.empty() && current.dead_letter_queue.empty())) return absl::OkStatus();
  if (text->second.empty()) {
    settings->reset |= Setting::kDeadLetterQueue;
    settings->reset |= Setting::kMaxAttempts;
    return absl::OkStatus();
  }
  ASSIGN_OR_RETURN(const RedrivePolicy policy, ParseRedrivePolicy(text->second));
  settings->dead_letter_queue = policy.target;
  settings->retry_policy.emplace().max_attempts = policy.max_receive_count;
  settings->omitted = SettingsAt("retry_policy");
  settings->omitted -= Setting::kMaxAttempts;
  return absl::OkStatus();
}

void PostQueueCommand(Api& api, Call& call, QueueCommand command, QueueDone done) {
  SetRouteOwner(api.gate, call.pass().get(), &command);
  size_t bytes = kSmallCommandBytes;
  if (command.metadata != nullptr) {
    for (const auto* entries : {&command.metadata->attributes, &command.metadata->tags}) {
      for (const auto& [name, value] : *entries) bytes += name.size() + (value ? value->size() : 0);
    }
  }
  auto on_reply = [done = std::move(done)](Reply reply) {
    if (FieldOf(reply.status) == "queue.settings.dead_letter_queue") {
      return done(
          InvalidParameter("The target of a RedrivePolicy must exist and must not lead back to the source queue."));
    }
    if (FieldOf(reply.status) == "DeduplicationScope") {
      return done(Error(ErrorType::kInvalidAttributeValue, ToStd(reply.status.message())));
    }
    if (!reply.status.ok()) return done(FromCore(reply.status));
    done(std::get<QueueReply>(std::move(reply.value)));
  };
  Ask(api.context.door, api.context.tickets, std::move(command), bytes, std::move(on_reply), call.Patience());
}

absl::Status CheckMayDeadLetter(const Api& api, const Call& call, const std::string& source,
                                const std::string& target) {
  if (const auto pass = call.pass()) {
    Claim claim;
    ClaimDeadLetterQueue(source, target, &claim);
    RETURN_IF_ERROR(CheckClaim(pass->grant, claim, nullptr));
  }
  if (IsFifo(source) != IsFifo(target)) {
    return InvalidParameter("RedrivePolicy", target, "Dead-letter queue must be same type of queue as the source");
  }
  return CheckPartition(FieldPath("RedrivePolicy"), target, api.context.limits);
}

absl::Status CheckDeadLetterTarget(const std::string& source, const std::string& name,
                                   const absl::StatusOr<QueueReply>& target) {
  if (absl::IsNotFound(target.status())) {
    return InvalidParameter("RedrivePolicy", name, "Dead letter target does not exist");
  }
  RETURN_IF_ERROR(target.status());
  if (AllowsRedriveFrom(AttributeOf(target->queue.metadata->attributes, "RedriveAllowPolicy"), source)) {
    return absl::OkStatus();
  }
  return InvalidParameter("RedrivePolicy", name, "Its RedriveAllowPolicy does not allow the source queue " + source);
}

bool MayAutoCreate(const Pass* pass, std::string_view queue) {
  return Allows(pass, Right::kSubmit, queue) || Allows(pass, Right::kWork, queue) ||
         Allows(pass, Right::kAdminister, queue);
}

void AutoCreateQueue(Api& api, Call& call, const std::string& queue, const QueueFound& found) {
  absl::StatusOr<QueueCommand> command = MakeCreateCommand(api.context.limits, queue, {}, {});
  if (!command.ok()) return call.End(command.status());
  PostQueueCommand(api, call, *std::move(command), [&api, &call, queue, found](const auto& reply) {
    if (absl::IsAlreadyExists(reply.status())) return WithQueue(api, call, queue, found);
    reply.ok() ? found(*reply) : call.End(reply.status());
  });
}

}  // namespace

QueueCommand MakeQueueCommand(QueueVerb verb, std::string_view queue) {
  QueueCommand command;
  command.verb = verb;
  command.queue = queue;
  return command;
}

absl::StatusOr<QueueCommand> MakeCreateCommand(const ApiLimits& limits, std::string_view queue,
                                               const QueueAttributes& attributes, TagChanges tags) {
  RETURN_IF_ERROR(CheckName(FieldPath("QueueName"), queue, limits.name));
  ASSIGN_OR_RETURN(QueueMetadataChange metadata, ToMetadataChange(*QueueMetadata::Empty(), attributes));
  metadata.message_retention = DurationAttribute(attributes, "MessageRetentionPeriod");
  metadata.tags = std::move(tags);
  QueueCommand command = MakeQueueCommand(QueueVerb::kCreate, queue);
  command.metadata = std::make_shared<const QueueMetadataChange>(std::move(metadata));
  command.settings.dead_retention = kExpiredMessageRetention;
  RETURN_IF_ERROR(ApplyRedrivePolicy(QueueSettings(), attributes, &command.settings));
  return command;
}

absl::StatusOr<QueueCommand> MakeUpdateCommand(const QueueView& queue, const QueueAttributes& changes, Time now) {
  ASSIGN_OR_RETURN(QueueMetadataChange metadata, ToMetadataChange(*queue.metadata, changes));
  KeepFifoOrder(queue, now, &metadata);
  QueueCommand command = MakeQueueCommand(QueueVerb::kUpdate, queue.name);
  command.metadata = std::make_shared<const QueueMetadataChange>(std::move(metadata));
  RETURN_IF_ERROR(ApplyRedrivePolicy(queue.settings, changes, &command.settings));
  return command;
}

void RunQueueCommand(Api& api, Call& call, QueueCommand command, QueueDone done) {
  const std::string target = command.settings.dead_letter_queue.value_or("");
  if (target.empty()) return PostQueueCommand(api, call, std::move(command), std::move(done));
  if (const absl::Status allowed = CheckMayDeadLetter(api, call, command.queue, target); !allowed.ok()) {
    return done(allowed);
  }
  PostQueueCommand(api, call, MakeQueueCommand(QueueVerb::kGet, target),
                   [&api, &call, command, target, done](const auto& reply) {
                     const absl::Status status = CheckDeadLetterTarget(command.queue, target, reply);
                     status.ok() ? PostQueueCommand(api, call, command, done) : done(status);
                   });
}

void WithQueue(Api& api, Call& call, std::string_view queue, QueueFound found) {
  PostQueueCommand(
      api, call, MakeQueueCommand(QueueVerb::kGet, queue),
      [&call, found = std::move(found)](const auto& reply) { reply.ok() ? found(*reply) : call.End(reply.status()); });
}

void WithAutoCreatedQueue(Api& api, Call& call, const sqs_api::Context& context, std::string_view queue,
                          QueueFound found) {
  if (!context.auto_create() || !MayAutoCreate(call.pass().get(), queue)) {
    return WithQueue(api, call, queue, std::move(found));
  }
  PostQueueCommand(api, call, MakeQueueCommand(QueueVerb::kGet, queue),
                   [&api, &call, name = std::string(queue), found](const auto& reply) {
                     if (absl::IsNotFound(reply.status())) return AutoCreateQueue(api, call, name, found);
                     reply.ok() ? found(*reply) : call.End(reply.status());
                   });
}

}  // namespace penstock::broker::sqs
