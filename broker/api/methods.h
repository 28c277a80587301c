#ifndef PENSTOCK_BROKER_API_METHODS_H_
#define PENSTOCK_BROKER_API_METHODS_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "broker/api/access/gate.h"
#include "broker/api/api.h"
#include "broker/api/out_stream.h"
#include "google/protobuf/message.h"

namespace penstock::broker {

// A unary response's share of the memory budget (outbound/README.md).
struct ResponseSlot {
  // The transport keeps it until the response has been sent.
  std::shared_ptr<outbound::Reservation> reservation;
  // Set by a poll that found no room and requeued its tasks. It runs again when there is room.
  size_t needed_bytes = 0;
};

// One call of a method, whatever transport has brought it. Its request and response live as long as it
// does: until End.
class Call {
 public:
  virtual ~Call() = default;
  virtual Caller caller() const = 0;
  // Whether caller(), which costs more, has read_only, dashboard or max_age.
  virtual bool has_conditions() const { return false; }
  // What the caller was let in with; null: it may do everything.
  virtual std::shared_ptr<const Pass> pass() const { return nullptr; }
  // Whether the request named its task by a unique key, which the guard has replaced with the id.
  virtual bool by_key() const { return false; }
  // Time left until the caller's deadline.
  virtual absl::Duration Patience() const = 0;
  // The caller has left, or its deadline has passed.
  virtual bool IsGone() const = 0;
  // Calls `wake` after `time` and when the caller is gone: on any thread, up to twice, perhaps after End, never from
  // within this function. Once, and before End.
  virtual void WakeAfter(absl::Duration time, std::function<void()> wake) = 0;
  // Null: the response does not count against the budget. Otherwise it must not be on an arena, unless it is an
  // enqueue's.
  virtual ResponseSlot* response_slot() { return nullptr; }
  // Answers, with the response if `status` is OK. Once, from any thread.
  virtual void End(const absl::Status& status) = 0;
};

struct Claim;
struct NameLookup;
class NameResolution;
struct PartAnswer;
struct TaskKey;

// The queues for which a caller needs the method's permission. Built by access/scope.h.
struct ScopeRule {
  // Why the response reveals no queue that the caller may not see.
  enum class Visibility { kClaimedQueues, kFiltered, kFilteredByHandler, kNoQueueData };

  Visibility visibility;
  // Completes a claim that holds the method's own permission.
  void (*claim)(const google::protobuf::Message& request, Claim* claim);
  // Runs for callers who may not read every queue.
  void (*filter)(const Grant& grant, google::protobuf::Message* response) = nullptr;
};

// The partitions that serve a request. Built by route.h, which describes each kind.
struct RouteRule {
  enum class Kind {
    kQueue,
    kTask,
    kFirstTask,
    kFirstPartition,
    kAnyPartition,
    kPartitionField,
    kLocalMember,
    kThisBroker,
    kExistingName,
    kNewName,
    kFanOut,
    kQueueOrFanOut,
  };

  Kind kind;
  NameLookup (*lookup)(const google::protobuf::Message& request) = nullptr;
  absl::Status (*merge)(const google::protobuf::Message& request, const std::vector<PartAnswer>& answers,
                        const ApiLimits& limits, google::protobuf::Message* response) = nullptr;
  // See route::StatusFanOut.
  bool partial = false;
  bool (*is_local)(const google::protobuf::Message& request) = nullptr;
};

// The fields that lead from a request to one of its nested fields.
using FieldChain = std::vector<const google::protobuf::FieldDescriptor*>;

// One method of the API. Every transport answers what Methods has, and nothing else.
struct Method {
  std::string_view name;             // as in "penstock.v1.TaskService.GetTask"
  bool changes = false;              // something that is stored
  Right right = Right::kAdminister;  // for the queues of `scope`
  ScopeRule scope;
  RouteRule route;
  bool audited = false;  // all that changes something, but for the coming and going of tasks
  bool shared = false;   // its answer is the same for all who may ask, but for what the guard withholds
  // To make messages of.
  const google::protobuf::Message* request = nullptr;
  const google::protobuf::Message* response = nullptr;
  // One of the two, or neither for a stream both ways, which its transport answers itself.
  std::function<void(Api& api, const google::protobuf::Message& request, google::protobuf::Message* response,
                     Call& call)>
      run = nullptr;
  // An error refuses the call.
  std::function<absl::Status(Api& api, const google::protobuf::Message& request,
                             const std::shared_ptr<OutStream>& stream)>
      open = nullptr;
  bool of_leader = true;   // the other brokers of a cluster refuse it
  bool long_poll = false;  // a forwarded call is cancelled when its caller disconnects
  // Resolves the name in the request among the caller's own resources (access/team_names.h).
  void (*resolve_name)(const std::shared_ptr<NameResolution>& resolution) = nullptr;
  // Returns whether the request names its task by a unique key (lookup/task_key.h).
  bool (*task_key)(const google::protobuf::Message& request, TaskKey* key) = nullptr;
  // The fields that may have the uid of an outbox row instead of a task ID (uids/resolve.h). Set by Methods.
  std::vector<FieldChain> task_id_fields = {};
};

absl::Span<const Method> Methods();
// Null: there is none.
const Method* FindMethod(std::string_view name);
// The one that takes such a request.
const Method& MethodFor(const google::protobuf::Message& request);

// For what the broker asks itself: runs a method that does not wait, without a check of rights, on a copy of `request`.
// If the method has shared answers, one of up to `max_age` ago will do.
void CallWithin(Api& api, const google::protobuf::Message& request, absl::Duration max_age, SharedAnswers::Done done);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_METHODS_H_
