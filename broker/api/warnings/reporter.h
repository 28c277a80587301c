#ifndef PENSTOCK_BROKER_API_WARNINGS_REPORTER_H_
#define PENSTOCK_BROKER_API_WARNINGS_REPORTER_H_

#include <array>
#include <set>
#include <string>
#include <string_view>

#include "broker/api/api_context.h"
#include "common/mutex.h"

namespace penstock::broker {

// Passes warnings from the API to the core (broker/core/warnings). Thread-safe, and never blocks.
class WarningReporter {
 public:
  explicit WarningReporter(ApiContext& context) : context_(context) {}

  // Has no effect unless the queue exists and this broker leads its partition.
  void Raise(std::string_view queue, std::string_view code, std::string_view subject, std::string message);

 private:
  ApiContext& context_;
  Mutex mu_;
  // Queue, code and subject. Keeps a flood of equal warnings out of the mailbox.
  std::set<std::array<std::string, 3>> in_flight_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_WARNINGS_REPORTER_H_
