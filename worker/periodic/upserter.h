#ifndef PENSTOCK_WORKER_PERIODIC_UPSERTER_H_
#define PENSTOCK_WORKER_PERIODIC_UPSERTER_H_

#include <functional>
#include <memory>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "client/client.h"
#include "common/mutex.h"

namespace penstock::periodic {

// Finds the mistakes that need no broker.
absl::Status Validate(const std::vector<NewSchedule>& schedules);

// Upserts a worker's schedules in the background, until each is stored or denied, or one is invalid.
class Upserter {
 public:
  using ErrorHandler = std::function<void(const absl::Status&)>;

  static absl::StatusOr<std::unique_ptr<Upserter>> Start(ClientOptions options, std::vector<NewSchedule> schedules);
  Upserter(std::unique_ptr<Client> client, const ClientOptions& options, std::vector<NewSchedule> schedules);
  ~Upserter() { Stop(); }

  // Returns whether the upserts have ended.
  bool Await(absl::Duration timeout);
  // The handler receives the error of an invalid schedule, even one that has already occurred.
  void SetErrorHandler(ErrorHandler handler);
  // Waits for a call in flight. Not thread-safe.
  void Stop();

 private:
  absl::Status UpsertAll(Client& client, const ClientOptions& options, std::vector<NewSchedule> pending);
  bool WaitForStop(absl::Duration timeout);

  Mutex mu_;
  CondVar changed_;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  bool done_ ABSL_GUARDED_BY(mu_) = false;
  absl::Status error_ ABSL_GUARDED_BY(mu_);
  ErrorHandler on_error_ ABSL_GUARDED_BY(mu_);
  std::thread thread_;
};

}  // namespace penstock::periodic

#endif  // PENSTOCK_WORKER_PERIODIC_UPSERTER_H_
