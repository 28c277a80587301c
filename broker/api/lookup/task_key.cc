#include "broker/api/lookup/task_key.h"

#include <string>
#include <utility>

#include "broker/api/fields.h"
#include "common/name_hash.h"
#include "common/status.h"

namespace penstock::broker::lookup {
namespace {

absl::Status CheckTaskKey(const TaskKey& key, const ApiLimits& limits) {
  if (!key.task_id.empty()) return BadField(FieldPath("task_id"), "cannot be combined with queue and unique_key");
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), key.queue, limits.name));
  return CheckSize(FieldPath("unique_key"), key.unique_key, 1, limits.key);
}

void SetStringField(google::protobuf::Message* message, const char* name, std::string value) {
  message->GetReflection()->SetString(message, message->GetDescriptor()->FindFieldByName(name), std::move(value));
}

}  // namespace

absl::StatusOr<ScopeFilter> ToScopeFilter(std::string_view type, std::optional<std::string_view> group,
                                          const ApiLimits& limits) {
  if (!type.empty()) RETURN_IF_ERROR(CheckName(FieldPath("type"), type, limits.name));
  ScopeFilter filter = {std::string(type)};
  if (!group) return filter;
  RETURN_IF_ERROR(CheckSize(FieldPath("group"), *group, 0, limits.key));
  filter.group = *group;
  return filter;
}

void ResolveRequest(ApiContext& context, const google::protobuf::Message& request, const TaskKey& key, Resolved done) {
  if (const absl::Status valid = CheckTaskKey(key, context.limits); !valid.ok()) return done(valid);
  ResolveKeyCommand command = {{}, std::string(key.queue), std::string(key.unique_key)};
  absl::StatusOr<ScopeFilter> scope = ToScopeFilter(key.type, key.group, context.limits);
  if (!scope.ok()) return done(scope.status());
  command.scope = *std::move(scope);
  if (!key.request_id.empty()) command.request = NameHash(key.request_id);
  const std::shared_ptr<google::protobuf::Message> copy(request.New());
  copy->CopyFrom(request);
  Ask(context.door, context.tickets, std::move(command), kSmallCommandBytes,
      [copy, done = std::move(done)](const Reply& reply) {
        const auto* resolved = std::get_if<ResolveKeyReply>(&reply.value);
        if (resolved == nullptr) return done(reply.status);
        SetStringField(copy.get(), "task_id", resolved->task.ToString());
        SetStringField(copy.get(), "queue", "");
        SetStringField(copy.get(), "unique_key", "");
        SetStringField(copy.get(), "type", "");
        done(copy);
      });
}

}  // namespace penstock::broker::lookup
