#include "broker/api/access/claims.h"

#include <algorithm>
#include <array>
#include <utility>

#include "broker/api/lookup/task_key.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// The other permissions include one of these.
constexpr std::array kBasicRights = {Right::kSubmit, Right::kSignal, Right::kWork, Right::kRead};

void FindQueuesOfTask(Api& api, const std::string& id, absl::Duration max_age, FoundQueues done) {
  v1::GetTaskRequest request;
  request.set_task_id(id);
  FindQueuesBy<v1::GetTaskResponse>(
      api, request, max_age, [](auto& found) { return QueueNames{found.task().spec().queue()}; }, std::move(done));
}

void FindQueuesOfAwaitedTask(Api& api, const std::string& id, absl::Duration max_age, FoundQueues done) {
  v1::GetTaskRequest request;
  request.set_task_id(id);
  const auto queues_of = [](auto& found) {
    const v1::Task& task = found.task();
    return QueueNames{task.dead_letter_source().empty() ? task.spec().queue() : task.dead_letter_source()};
  };
  FindQueuesBy<v1::GetTaskResponse>(api, request, max_age, queues_of, std::move(done));
}

// For a worker, a task that no longer exists is a lost lease.
void FindQueuesOfLeasedTask(Api& api, const std::string& id, absl::Duration max_age, FoundQueues done) {
  FindQueuesOfTask(api, id, max_age, [done = std::move(done)](absl::StatusOr<QueueNames> queues) {
    if (absl::IsNotFound(queues.status())) return done(absl::AbortedError(queues.status().message()));
    done(std::move(queues));
  });
}

absl::Status CheckAnyRight(const Grant& grant, const Claim& claim) {
  for (const std::string& queue : claim.queues) {
    if (!HasAnyRight(grant, queue)) return grant.Check(claim.rights.front(), queue);
  }
  const auto allowed = [&](Right right) { return grant.AllowsSomewhere(right); };
  if (std::any_of(kBasicRights.begin(), kBasicRights.end(), allowed)) return absl::OkStatus();
  return grant.Lacks(claim.rights.front(), "any queue");
}

}  // namespace

bool HasAnyRight(const Grant& grant, std::string_view queue) {
  return std::any_of(kBasicRights.begin(), kBasicRights.end(), [&](Right right) { return grant.Allows(right, queue); });
}

const ResourceType kTaskResource = {"task", FindQueuesOfTask};
const ResourceType kAwaitedTaskResource = {"task", FindQueuesOfAwaitedTask};
const ResourceType kLeasedTaskResource = {"task", FindQueuesOfLeasedTask};

Claim ClaimOf(const Method& method, const google::protobuf::Message& request) {
  Claim claim = {.rights = {method.right}, .audited = method.audited};
  method.scope.claim(request, &claim);
  if (const std::optional<TaskKey> key = lookup::KeyOf(method, request); key && !key->queue.empty()) {
    claim.subject.reset();
    claim.queues = {std::string(key->queue)};
  }
  return claim;
}

absl::Status CheckClaim(const Grant& grant, const Claim& claim, const QueueNames* of_subject) {
  if (claim.any_right) return CheckAnyRight(grant, claim);
  for (const Right right : claim.rights) {
    for (const std::string& queue : claim.queues) RETURN_IF_ERROR(grant.Check(right, queue));
    const auto allowed = [&](const std::string& queue) { return grant.Allows(right, queue); };
    if (grant.AllowsSomewhere(right) &&
        (of_subject == nullptr || std::all_of(of_subject->begin(), of_subject->end(), allowed))) {
      continue;
    }
    return grant.Lacks(right,
                       claim.subject ? fmt::format("the queue of this {}", claim.subject->type->name) : "any queue");
  }
  for (const auto& [right, queue] : claim.extra) RETURN_IF_ERROR(grant.Check(right, queue));
  for (const std::string& queue : claim.replaces_in) RETURN_IF_ERROR(CheckMayReplace(grant, queue));
  for (const std::string& queue : claim.result_queues) {
    if (of_subject != nullptr && queue != of_subject->front())
      RETURN_IF_ERROR(grant.Check(Right::kReadPayloads, queue));
  }
  return claim.enqueues_into ? grant.Check(Right::kSubmit, *claim.enqueues_into) : absl::OkStatus();
}

absl::Status CheckMayReplace(const Grant& grant, std::string_view queue) {
  const absl::Status status = grant.Check(Right::kEnqueue, queue);
  if (status.ok()) return absl::OkStatus();
  return absl::PermissionDeniedError(std::string(status.message()) +
                                     ", which replace and debounce require because they change an existing task");
}

void ClaimDeadLetterQueue(const std::string& source, const std::string& target, Claim* claim) {
  if (target.empty()) return;
  claim->extra.emplace(Right::kReadPayloads, source);
  claim->enqueues_into = target;
}

void ClaimTaskFilter(const v1::TaskFilter& filter, Claim* claim) {
  claim->queues = {filter.queue()};
  if (!filter.where().empty() || filter.search_payloads()) claim->rights.push_back(Right::kReadPayloads);
}

}  // namespace penstock::broker
