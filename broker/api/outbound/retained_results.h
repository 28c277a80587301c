#ifndef PENSTOCK_BROKER_API_OUTBOUND_RETAINED_RESULTS_H_
#define PENSTOCK_BROKER_API_OUTBOUND_RETAINED_RESULTS_H_

#include <cstddef>
#include <map>
#include <memory>
#include <string>

#include "common/mutex.h"

namespace penstock::broker::outbound {

// Results that the store may delete before their responses can be sent. Equal results share one copy. Thread-safe.
class RetainedResults : public std::enable_shared_from_this<RetainedResults> {
 public:
  explicit RetainedResults(size_t limit) : limit_(limit) {}

  // Null: the limit is reached.
  std::shared_ptr<const std::string> Retain(std::string result);

 private:
  const size_t limit_;
  Mutex mu_;
  size_t used_ ABSL_GUARDED_BY(mu_) = 0;
  std::map<std::string, size_t> references_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker::outbound

#endif  // PENSTOCK_BROKER_API_OUTBOUND_RETAINED_RESULTS_H_
