#ifndef PENSTOCK_BROKER_SERVER_ACCESS_WATCH_H_
#define PENSTOCK_BROKER_SERVER_ACCESS_WATCH_H_

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "common/access/policy.h"
#include "common/mutex.h"

namespace penstock::broker {

// Reads the access file, and again when it has changed. A file that is wrong changes nothing: the last good one stays
// in force, and the status says so.
class AccessWatch {
 public:
  explicit AccessWatch(std::string file) : file_(std::move(file)) {}

  // By one thread at a time. Null: it is as it was. InvalidArgument says what is wrong with it.
  absl::StatusOr<std::shared_ptr<const AccessPolicy>> Read();
  // The same for a broker that runs: what is wrong is logged once, and kept for the status. Null: nothing changes.
  std::shared_ptr<const AccessPolicy> Look();

  // Any thread. Empty: the file is in force.
  std::string problem() const;
  // Any thread. Names tokens that end soon, and have no successor; empty: there are none.
  static std::string NoticeOf(const AccessPolicy& policy, absl::Time now);

 private:
  const std::string file_;
  std::optional<std::string> text_in_force_;

  mutable Mutex mu_;
  std::string problem_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_ACCESS_WATCH_H_
