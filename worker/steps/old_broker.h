#ifndef PENSTOCK_WORKER_STEPS_OLD_BROKER_H_
#define PENSTOCK_WORKER_STEPS_OLD_BROKER_H_

#include <cstdint>
#include <map>
#include <stop_token>
#include <string>

#include "absl/status/statusor.h"
#include "common/mutex.h"
#include "worker/steps/transport.h"

namespace penstock::steps {

// Emulates the ordered history for one run, on a broker that has none. Thread-safe.
class OldBroker {
 public:
  // Adds the history to `stored`.
  OldBroker(Transport& transport, v1::ReadStepsResponse* stored);

  absl::StatusOr<v1::ApplyStepResponse> Send(const v1::ApplyStepRequest& request, const std::stop_token& stop);
  // Only with results_from.
  absl::StatusOr<v1::ReadStepsResponse> Send(const v1::ReadStepsRequest& request, const std::stop_token& stop);

 private:
  absl::Status Poll(const v1::ApplyStepRequest& request, const std::stop_token& stop, v1::ApplyStepResponse* response)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void Number(v1::Step* step) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void NumberAll(v1::ReadStepsResponse* stored) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  Transport& transport_;
  Mutex mu_;  // held during calls, so that steps are numbered in the order of their end times
  std::map<std::string, v1::Step> ended_ ABSL_GUARDED_BY(mu_);
  std::map<std::string, v1::ApplyStepRequest> unstored_failures_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_OLD_BROKER_H_
