#ifndef PENSTOCK_BROKER_API_UIDS_PARTITION_CALLS_H_
#define PENSTOCK_BROKER_API_UIDS_PARTITION_CALLS_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "broker/api/methods.h"
#include "common/mutex.h"
#include "penstock/internal/v1/uids.pb.h"

namespace penstock::broker::uids {

// Calls of UidService in several partitions. Thread-safe.
class PartitionCalls : public std::enable_shared_from_this<PartitionCalls> {
 public:
  enum class Completion {
    kMerged,    // all requests have the same uids; ends early once each has a task, even if a partition is down
    kAll,       // without records
    kFirstEnd,  // without records; the other calls are abandoned
  };
  using Done = std::function<void(const absl::StatusOr<records::UidRecords>&)>;

  PartitionCalls(Api& api, Completion completion, absl::Duration patience);
  ~PartitionCalls();

  // Before Start.
  void Add(const google::protobuf::Message& request);
  template <class Request>
  void AddForEachPartition(Request request) {
    for (size_t partition = 0; partition < api_.context.limits.placement.partitions(); ++partition) {
      request.set_partition(static_cast<uint32_t>(partition));
      Add(request);
    }
  }

  // Calls `done` once, from any thread. REQUIRES: a request was added.
  void Start(Done done);
  // Ends the calls that wait. It may precede Start.
  void Abandon();

 private:
  class Part;

  void OnEnd(const absl::Status& status, const records::UidRecords& response);

  Api& api_;
  const Completion completion_;
  const absl::Duration patience_;
  std::vector<std::unique_ptr<Part>> parts_;  // constant from Start on

  Mutex mu_;
  Done done_ ABSL_GUARDED_BY(mu_);  // null after the end
  size_t ended_ ABSL_GUARDED_BY(mu_) = 0;
  bool abandoned_ ABSL_GUARDED_BY(mu_) = false;
  std::vector<std::function<void()>> wakes_ ABSL_GUARDED_BY(mu_);
  absl::Status status_ ABSL_GUARDED_BY(mu_);
  records::UidRecords merged_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker::uids

#endif  // PENSTOCK_BROKER_API_UIDS_PARTITION_CALLS_H_
