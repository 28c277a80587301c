#ifndef PENSTOCK_WORKER_DAEMON_PUSH_CREDENTIALS_H_
#define PENSTOCK_WORKER_DAEMON_PUSH_CREDENTIALS_H_

#include <stop_token>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/mutex.h"
#include "worker/daemon/push/options.h"

namespace penstock::push {

struct Credentials {
  std::string token;  // with AWS: the session token, if any
  std::string aws_key_id;
  std::string aws_secret;

  bool operator==(const Credentials&) const = default;
};

// Reads token_file for each request, or caches the output of token_command. Errors never quote either. Thread-safe.
class CredentialSource {
 public:
  explicit CredentialSource(const Options& options) : options_(options) {}

  // Empty if none are configured.
  absl::StatusOr<Credentials> Get(const std::stop_token& stop);
  // Makes the next call run the command, unless it has already replaced these credentials.
  void OnRejected(const Credentials& credentials);

 private:
  const Options& options_;
  Mutex mu_;
  CondVar refreshed_;
  bool refreshing_ ABSL_GUARDED_BY(mu_) = false;
  absl::StatusOr<Credentials> cached_ ABSL_GUARDED_BY(mu_);
  absl::Duration expiry_ ABSL_GUARDED_BY(mu_);  // by ElapsedNow
};

}  // namespace penstock::push

#endif  // PENSTOCK_WORKER_DAEMON_PUSH_CREDENTIALS_H_
