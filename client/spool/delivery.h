#ifndef PENSTOCK_CLIENT_SPOOL_DELIVERY_H_
#define PENSTOCK_CLIENT_SPOOL_DELIVERY_H_

#include <functional>

#include "client/spool/files.h"

namespace penstock::spool {

// Receives errors that no call returns, such as a corrupt file.
using Reporter = std::function<void(const absl::Status&)>;

struct Delivery {
  Path root;
  std::function<absl::StatusOr<int>(const v1::EnqueueManyRequest&)> send;  // returns the number of results
  std::function<bool()> should_stop;                                       // checked before each batch
  Reporter report;
};

inline bool IsBrokerDown(const absl::Status& status) {
  return absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status);
}

// Runs one pass of docs/internals/spool-format.md. Returns true if the spool is empty, and false if another pass has
// the lock or this one was stopped.
absl::StatusOr<bool> RunPass(const Delivery& delivery);

}  // namespace penstock::spool

#endif  // PENSTOCK_CLIENT_SPOOL_DELIVERY_H_
