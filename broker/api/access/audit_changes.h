#ifndef PENSTOCK_BROKER_API_ACCESS_AUDIT_CHANGES_H_
#define PENSTOCK_BROKER_API_ACCESS_AUDIT_CHANGES_H_

// The old and new values in the audit entry of an update of a queue, schedule or throttle.

#include <atomic>
#include <map>
#include <memory>
#include <string>

#include "common/mutex.h"
#include "google/protobuf/message.h"

namespace penstock::broker {

// The request that reads what `update` changes. Null if it is not such an update.
std::unique_ptr<google::protobuf::Message> ReadRequestFor(const google::protobuf::Message& update);

// Compares the responses to that read and to the update, as in "max_waiting: 10 -> 20, note: (unset) -> x". Payloads
// and headers are only listed as changed.
std::string DescribeChanges(const google::protobuf::Message& update, const google::protobuf::Message& before,
                            const google::protobuf::Message& after);

// Detects concurrent updates of one resource, whose changes a comparison would attribute to the wrong caller. Any
// thread.
class OpenUpdates {
 public:
  // The update is open while the result is held. The flag is set once it overlaps with another.
  std::shared_ptr<const std::atomic<bool>> Begin(const google::protobuf::Message& read_request);

 private:
  Mutex mu_;
  std::map<std::string, std::weak_ptr<std::atomic<bool>>> by_resource_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_AUDIT_CHANGES_H_
