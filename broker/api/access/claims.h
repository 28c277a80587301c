#ifndef PENSTOCK_BROKER_API_ACCESS_CLAIMS_H_
#define PENSTOCK_BROKER_API_ACCESS_CLAIMS_H_

// What each method needs of its caller's rights. A method that is not named in claims.cc is denied to everybody.

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/api/methods.h"

namespace penstock::broker {

// What a request names by an id, and whose queues only the broker knows.
struct Subject {
  enum class Kind { kTask, kSchedule, kThrottle, kBulkJob, kWorker };
  Kind kind;
  std::string id;

  std::string_view word() const;
};

// What one call needs: each of `rights` for each of `queues`, and for the queues of its subject. With neither, it needs
// them for any queue, and its answer shows only those.
struct Claim {
  std::vector<Right> rights;
  std::vector<std::string> queues = {};  // kAllQueues: the whole broker
  std::optional<Subject> subject = {};
  std::optional<std::string> enqueues_into = {};  // it needs the right enqueue there, too
  bool audited = false;
};

// Nothing: the method has no rule.
std::optional<Claim> ClaimOf(const Method& method, const google::protobuf::Message& request);

// PermissionDenied names the first right that is missing, but no queue of the subject. `of_subject` null: as far as
// that can be told without them.
absl::Status CheckClaim(const Grant& grant, const Claim& claim, const std::vector<std::string>* of_subject);

// As they were up to `max_age` ago. Calls `done` once, from any thread.
void FindQueuesOf(Api& api, const Subject& subject, absl::Duration max_age,
                  std::function<void(absl::StatusOr<std::vector<std::string>> queues)> done);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_CLAIMS_H_
