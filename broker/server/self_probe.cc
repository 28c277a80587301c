#include "broker/server/self_probe.h"

#include <signal.h>

#include <utility>

#include "common/clock.h"
#include "common/logging.h"
#include "common/text.h"

namespace penstock::broker {

void SelfProbe::Start() {
  thread_ = std::thread([this] { Run(); });
}

void SelfProbe::Stop() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  changed_.SignalAll();
  if (thread_.joinable()) thread_.join();
}

SelfProbeFigures SelfProbe::figures() const {
  MutexLock lock(mu_);
  return figures_;
}

void SelfProbe::Run() {
  sigset_t all;
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, nullptr);
  while (true) {
    const absl::Duration next = ElapsedNow() + interval_;
    const absl::Status answered = probe_(interval_);
    Note(answered);
    if (answered.ok() || absl::IsFailedPrecondition(answered)) alive_();
    MutexLock lock(mu_);
    for (absl::Duration left = next - ElapsedNow(); !stopping_ && left > absl::ZeroDuration();
         left = next - ElapsedNow()) {
      changed_.WaitFor(mu_, left);
    }
    if (stopping_) return;
  }
}

void SelfProbe::Note(const absl::Status& answered) {
  const std::string failure(answered.ok() ? "" : ToStd(answered.message()));
  {
    MutexLock lock(mu_);
    // One that ends while all ends says nothing.
    if (stopping_) return;
    ++figures_.probes;
    if (!answered.ok()) ++figures_.failed;
    if (std::exchange(figures_.failure, failure).empty() == failure.empty()) return;
  }
  if (answered.ok()) {
    LogFor("server").info("the broker is responding on its own port again");
  } else {
    LogFor("server").error("the broker is not responding on its own port error=\"{}\"", failure);
  }
}

}  // namespace penstock::broker
