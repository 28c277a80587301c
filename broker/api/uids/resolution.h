#ifndef PENSTOCK_BROKER_API_UIDS_RESOLUTION_H_
#define PENSTOCK_BROKER_API_UIDS_RESOLUTION_H_

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "broker/api/methods.h"
#include "broker/api/uids/partition_calls.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::uids {

// A uid in a request.
struct NamedUid {
  const FieldChain* field = nullptr;
  int index = 0;  // in a repeated field
  std::string text;
  std::string uid;
};

std::vector<NamedUid> FindNamedUids(const Method& method, const google::protobuf::Message& request,
                                    const ApiLimits& limits);

// The uids of one request, and what its caller may learn about them.
class Resolution {
 public:
  // Null if the guard refuses the request whichever tasks it names, so that it can take the ordinary path.
  // `request` outlives the result.
  static std::unique_ptr<const Resolution> Admit(const Method& method, Api& api,
                                                 const google::protobuf::Message& request, const Caller& caller,
                                                 std::vector<NamedUid> named);

  Resolution(Api& api, const google::protobuf::Message& request, std::shared_ptr<const Pass> pass,
             std::vector<NamedUid> named);

  const std::shared_ptr<const Pass>& pass() const { return pass_; }
  const std::vector<NamedUid>& named() const { return named_; }

  // Calls `done` with one record for each of named(). This object must exist until then.
  void Find(absl::Duration patience, PartitionCalls::Done done) const;
  // Once started, these calls end when one of the rows has been enqueued or rejected.
  std::shared_ptr<PartitionCalls> PrepareWait(absl::Span<const NamedUid> awaited) const;

  // A copy of the request, in which each uid with a task is replaced with the task's ID.
  std::shared_ptr<google::protobuf::Message> Rewrite(const records::UidRecords& found) const;
  // What a wait returns for a uid without a task: a scheduled task while its row may still arrive, or an error.
  absl::StatusOr<v1::Task> StandIn(const NamedUid& named, const records::UidRecord& record) const;

 private:
  // Appends the records that `found` lacks.
  void FindRest(absl::Duration deadline, const std::shared_ptr<records::UidRecords>& found,
                PartitionCalls::Done done) const;

  Api& api_;
  const google::protobuf::Message& request_;
  const std::shared_ptr<const Pass> pass_;
  const std::vector<NamedUid> named_;
};

}  // namespace penstock::broker::uids

#endif  // PENSTOCK_BROKER_API_UIDS_RESOLUTION_H_
