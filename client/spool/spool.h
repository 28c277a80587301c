#ifndef PENSTOCK_CLIENT_SPOOL_SPOOL_H_
#define PENSTOCK_CLIENT_SPOOL_SPOOL_H_

#include <memory>
#include <optional>
#include <string>
#include <thread>

#include "client/grpc_calls.h"
#include "client/spool/delivery.h"
#include "client/spool/writer.h"
#include "common/mutex.h"

namespace penstock::spool {

// A spool directory and its connection to the broker, for the library and the CLI. Thread-safe.
//
// A delivery in flight is never cancelled, because a lost response can lead to a duplicate. Deliver, Flush and the
// destructor wait up to 10 s for it.
class Spool {
 public:
  using Response = std::optional<v1::EnqueueManyResponse>;  // nullopt: the request was spooled

  // Creates options.spool_dir if necessary.
  static absl::StatusOr<std::unique_ptr<Spool>> Open(ClientOptions options, std::shared_ptr<Route> route,
                                                     Reporter report);
  ~Spool();

  // Call at most once. The destructor then also flushes, for at most spool_timeout.
  void StartBackgroundDelivery();

  // Sets the request's id. A `timeout` of 0 means spool_timeout.
  absl::StatusOr<Response> Enqueue(v1::EnqueueManyRequest request, absl::Duration timeout = absl::ZeroDuration());
  // Runs one pass for at most `timeout`. Returns whether the spool is empty.
  absl::StatusOr<bool> Deliver(absl::Duration timeout);
  // See Client::FlushSpool.
  absl::StatusOr<SpoolStatus> Flush(absl::Duration timeout);
  absl::StatusOr<SpoolStatus> GetStatus() const { return ReadStatus(root_); }
  // Waits until the background delivery has delivered the files that this object wrote. `deadline` is by ElapsedNow.
  absl::Status AwaitOwnFiles(absl::Duration deadline);

 private:
  Spool(const ClientOptions& options, bool fail_fast, std::shared_ptr<Route> route, Reporter report);

  absl::StatusOr<int> Send(v1::EnqueueManyRequest request, absl::Duration connect_timeout);
  void NoteInstallation(const std::string& id);
  void FlushBeforeClosing();
  void DeliverUntilStopped();
  bool IsStopping();

  const Path root_;
  const std::string endpoint_;
  const absl::Duration timeout_;
  const bool fail_fast_;
  const Reporter report_;
  GrpcCalls calls_;
  Writer writer_;
  std::thread thread_;

  Mutex mu_;
  CondVar stop_;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  std::string installation_ ABSL_GUARDED_BY(mu_);  // of the last response
  absl::Status last_pass_ ABSL_GUARDED_BY(mu_);    // of the background delivery
};

}  // namespace penstock::spool

#endif  // PENSTOCK_CLIENT_SPOOL_SPOOL_H_
