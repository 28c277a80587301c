#ifndef PENSTOCK_BROKER_SERVER_CERTIFICATE_WATCH_H_
#define PENSTOCK_BROKER_SERVER_CERTIFICATE_WATCH_H_

#include <string>
#include <utility>

#include "common/clock.h"
#include "common/mutex.h"

namespace penstock::broker {

// For metrics and the status.
struct CertificateFigures {
  absl::Time until = absl::InfiniteFuture();  // as long as there was none to read
  // Why clients refuse the certificate, or will soon, and what to do; empty: all is well.
  std::string problem;
  std::string notice;
};

// Watches until when the broker's TLS certificate counts, with its chain: gRPC goes on with one that has expired, and
// each client finds out by itself. Looks at the file now and then, for it may be replaced while the broker runs.
class CertificateWatch {
 public:
  explicit CertificateWatch(std::string file, std::string option = "tls.cert")
      : file_(std::move(file)), option_(std::move(option)) {}

  // By one thread, as often as it likes. What is wrong is logged when it begins, and once a day.
  void Look(const Now& now);

  // Any thread.
  CertificateFigures figures() const;

 private:
  const std::string file_;
  const std::string option_;  // that names the file
  // Of the thread that looks.
  absl::Duration looked_ = -absl::InfiniteDuration();
  absl::Duration told_ = -absl::InfiniteDuration();

  mutable Mutex mu_;
  CertificateFigures figures_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_CERTIFICATE_WATCH_H_
