#include "worker/relay/kafka/read_ahead.h"

#include <utility>

namespace penstock::relay::kafka {

ReadAhead::~ReadAhead() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
    changed_.SignalAll();
  }
  thread_.join();
}

void ReadAhead::Start() {
  MutexLock lock(mu_);
  polling_ = true;
  changed_.SignalAll();
}

std::optional<absl::StatusOr<Batch>> ReadAhead::Take() {
  MutexLock lock(mu_);
  while (polling_) changed_.Wait(mu_);
  return std::exchange(batch_, std::nullopt);
}

void ReadAhead::Run() {
  while (AwaitStart()) {
    absl::StatusOr<Batch> batch = consumer_.Poll();
    MutexLock lock(mu_);
    batch_ = std::move(batch);
    polling_ = false;
    changed_.SignalAll();
  }
}

bool ReadAhead::AwaitStart() {
  MutexLock lock(mu_);
  while (!polling_ && !stopping_) changed_.Wait(mu_);
  return !stopping_;
}

}  // namespace penstock::relay::kafka
