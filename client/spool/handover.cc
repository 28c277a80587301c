#include "client/spool/handover.h"

#include <algorithm>

#include "absl/time/clock.h"
#include "common/clock.h"
#include "common/status.h"

namespace penstock::spool {
namespace {

constexpr char kHandoverMarker[] = "drain.handover";
constexpr absl::Duration kHandoverLifetime = absl::Seconds(1);
constexpr absl::Duration kHandoverRetryAfter = absl::Seconds(10);
constexpr absl::Duration kHandoverWriteGrace = absl::Milliseconds(50);
constexpr absl::Duration kHandoverPoll = absl::Milliseconds(10);

}  // namespace

Handover::Handover(const Path& root) : marker_(root / kHandoverMarker) {}

absl::Status Handover::HoldProducers() {
  if (ElapsedNow() - started_ > kHandoverRetryAfter) {
    started_ = ElapsedNow();
    absl::Status written = WriteAndSync(marker_, "");
    // A full disk holds producers back by itself.
    if (!written.ok() && !absl::IsResourceExhausted(written)) return written;
  }
  if (ElapsedNow() - started_ < kHandoverLifetime) absl::SleepFor(kHandoverWriteGrace);
  return absl::OkStatus();
}

absl::StatusOr<absl::Duration> AwaitHandover(const Path& root, absl::Duration timeout) {
  const absl::Duration start = ElapsedNow();
  for (absl::Duration waited; waited < timeout; waited = ElapsedNow() - start) {
    ASSIGN_OR_RETURN(const std::optional<absl::Duration> age, FileAge(root / kHandoverMarker));
    if (!age || absl::AbsDuration(*age) > kHandoverLifetime) return waited;
    absl::SleepFor(std::min(kHandoverPoll, timeout - waited));
  }
  return timeout;
}

}  // namespace penstock::spool
