#include "broker/rpc/deferred_read.h"

#include <algorithm>

namespace penstock::broker {

DeferredReadTimer::DeferredReadTimer(absl::Duration period) : period_(period), thread_([this] { Run(); }) {}

DeferredReadTimer::~DeferredReadTimer() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  changed_.Signal();
  thread_.join();
}

void DeferredReadTimer::Add(std::weak_ptr<DeferredRead> read, uint64_t serial) {
  MutexLock lock(mu_);
  added_.emplace_back(std::move(read), serial);
  if (std::exchange(idle_, false)) changed_.Signal();
}

void DeferredReadTimer::Run() {
  Entries due;
  while (true) {
    {
      MutexLock lock(mu_);
      idle_ = added_.empty();
      while (idle_ && !stopping_) changed_.Wait(mu_);
      if (stopping_) return;
      due.swap(added_);
      changed_.WaitFor(mu_, period_);  // waking early only costs a packet
    }
    for (const auto& [weak, serial] : due) {
      if (const auto read = weak.lock()) read->OnTimeout(serial);
    }
    due.clear();
  }
}

void DeferredRead::Defer(std::function<void()> start) {
  MutexLock lock(mu_);
  if (immediate_reads_ > 0) {
    --immediate_reads_;
    return start();
  }
  start_ = std::move(start);
  timer_.Add(weak_from_this(), ++serial_);
}

void DeferredRead::OnWritten() {
  MutexLock lock(mu_);
  if (start_ == nullptr) return;
  backoff_ /= 2;
  std::exchange(start_, nullptr)();
}

void DeferredRead::OnTimeout(uint64_t serial) {
  constexpr int kBackoffMax = 255;
  MutexLock lock(mu_);
  if (start_ == nullptr || serial != serial_) return;
  backoff_ = std::min(4 * backoff_ + 3, kBackoffMax);
  immediate_reads_ = backoff_;
  std::exchange(start_, nullptr)();
}

void DeferredRead::Cancel() {
  MutexLock lock(mu_);
  start_ = nullptr;
}

}  // namespace penstock::broker
