#ifndef PENSTOCK_BROKER_API_ACCESS_CLAIMS_H_
#define PENSTOCK_BROKER_API_ACCESS_CLAIMS_H_

// What each method needs of its caller's rights. The method's row declares it with scope.h.

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/api/methods.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker {

using QueueNames = std::vector<std::string>;
using FoundQueues = std::function<void(absl::StatusOr<QueueNames> queues)>;

// A type of resource that requests name by id, and whose queues only the broker knows.
struct ResourceType {
  std::string_view name;  // for error messages
  // The result may be up to `max_age` old. Calls `done` once, from any thread.
  void (*find_queues)(Api& api, const std::string& id, absl::Duration max_age, FoundQueues done);
};

extern const ResourceType kTaskResource;
// For its callers, a dead letter belongs to the queue in which it failed.
extern const ResourceType kAwaitedTaskResource;
extern const ResourceType kLeasedTaskResource;

struct Subject {
  const ResourceType* type;
  std::string id;
};

// What one call needs: each of `rights` for each of `queues`, and for the queues of its subject. With neither, it needs
// them for any queue, and its answer shows only those.
struct Claim {
  std::vector<Right> rights;
  std::vector<std::string> queues = {};  // kAllQueues: the whole broker
  std::optional<Subject> subject = {};
  std::optional<std::string> enqueues_into = {};  // it also needs the submit permission there
  bool audited = false;
  bool or_producer = false;  // the principal that enqueued the task needs only the submit permission
  // Permissions for the queues of a workflow's children.
  std::set<std::pair<Right, std::string>> extra = {};
  // Queues whose results go to the subject. Each needs read-payloads, unless it is the subject's own.
  std::set<std::string> result_queues = {};
  bool any_right = false;                  // the call needs nothing but some permission for each of `queues`
  std::set<std::string> replaces_in = {};  // queues in which it may replace tasks through unique keys
};

bool HasAnyRight(const Grant& grant, std::string_view queue);

// REQUIRES: `request` has the type of method.request.
Claim ClaimOf(const Method& method, const google::protobuf::Message& request);

// PermissionDenied names the first right that is missing, but no queue of the subject. `of_subject` null: as far as
// that can be told without them.
absl::Status CheckClaim(const Grant& grant, const Claim& claim, const std::vector<std::string>* of_subject);

// Claims the filter's queue. A condition on payloads reveals their content, so it also needs read-payloads.
void ClaimTaskFilter(const v1::TaskFilter& filter, Claim* claim);

// The result cache returns the results of other producers' tasks.
inline void ClaimCache(const v1::TaskSpec& task, Claim* claim) {
  if (task.has_cache()) claim->extra.emplace(Right::kReadPayloads, task.queue());
}

inline void ClaimEnqueuedSignal(const v1::TaskSpec& task, Claim* claim) {
  if (task.has_signal()) claim->extra.emplace(Right::kSignal, task.queue());
}

inline bool ReplacesDuplicate(const v1::TaskSpec& task) {
  return task.unique_key().conflict() > v1::UNIQUE_CONFLICT_KEEP;
}

// Replacing needs enqueue even if the key is free, so that the outcome does not depend on other producers.
inline void ClaimReplacement(const v1::TaskSpec& task, Claim* claim) {
  if (ReplacesDuplicate(task)) claim->replaces_in.insert(task.queue());
}
absl::Status CheckMayReplace(const Grant& grant, std::string_view queue);

// Dead-lettering enqueues into `target` (empty: none), where the payloads of `source` can then be read.
void ClaimDeadLetterQueue(const std::string& source, const std::string& target, Claim* claim);

// Implements ResourceType::find_queues with a request that reads the resource. `queues_of` returns at least one name.
template <class Response>
void FindQueuesBy(Api& api, const google::protobuf::Message& request, absl::Duration max_age,
                  QueueNames (*queues_of)(const Response& response), FoundQueues done) {
  CallWithin(api, request, max_age,
             [queues_of, done = std::move(done)](const absl::Status& status, const auto& response) {
               if (!status.ok()) return done(status);
               QueueNames queues = queues_of(static_cast<const Response&>(*response));
               if (queues.front().empty())
                 return done(absl::NotFoundError("it has finished and is no longer retained"));
               done(std::move(queues));
             });
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_CLAIMS_H_
