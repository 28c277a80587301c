#include "broker/server/certificate_watch.h"

#include <algorithm>

#include "common/grpc/certificates.h"
#include "common/input.h"
#include "common/logging.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr size_t kFileMax = 1 << 20;
constexpr absl::Duration kLookEvery = absl::Seconds(10);  // as gRPC does
constexpr absl::Duration kTellEvery = absl::Hours(24);
constexpr absl::Duration kSoon = absl::Hours(14 * 24);

// Certificates that are renewed by a program may live for a day.
bool EndsSoon(const Validity& validity, absl::Time now) {
  return validity.until - now < std::min(kSoon, (validity.until - validity.from) / 10);
}

}  // namespace

void CertificateWatch::Look(const Now& now) {
  if (now.elapsed - looked_ < kLookEvery) return;
  looked_ = now.elapsed;
  const std::vector<Certificate> chain = ReadCertificates(ReadFile(file_, kFileMax).value_or(""));
  if (chain.empty()) return;  // it is being replaced; what is wrong for longer, the broker's question to itself tells
  const Validity validity = ValidityOf(chain);
  std::string problem;
  std::string notice;
  const std::string remedy = fmt::format("replace it ({}); the broker reloads it automatically", option_);
  if (now.wall >= validity.until) {
    problem = fmt::format("clients reject the TLS certificate {}: it expired on {}; {}", file_,
                          DateText(validity.until), remedy);
  } else if (now.wall < validity.from) {
    problem = fmt::format(
        "clients reject the TLS certificate {}: it is not valid before {}, and the current time is {}; {}, or correct "
        "the clock",
        file_, DateText(validity.from), DateText(now.wall), remedy);
  } else if (EndsSoon(validity, now.wall)) {
    notice = fmt::format("the TLS certificate {} expires on {}; {}", file_, DateText(validity.until), remedy);
  }
  bool changed;
  {
    MutexLock lock(mu_);
    // Not by its text, which may name the time.
    changed = problem.empty() != figures_.problem.empty() || notice.empty() != figures_.notice.empty();
    figures_ = {validity.until, problem, notice};
  }
  if (!changed && now.elapsed - told_ < kTellEvery) return;
  told_ = now.elapsed;
  if (!problem.empty()) LogFor("tls").error("{}", problem);
  if (!notice.empty()) LogFor("tls").warn("{}", notice);
  if (changed && problem.empty() && notice.empty()) {
    LogFor("tls").info("the certificate is valid again file={} until=\"{}\"", file_, DateText(validity.until));
  }
}

CertificateFigures CertificateWatch::figures() const {
  MutexLock lock(mu_);
  return figures_;
}

}  // namespace penstock::broker
