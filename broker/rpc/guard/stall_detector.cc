#include "broker/rpc/guard/stall_detector.h"

#include <pthread.h>

#include <utility>

#include "common/grpc/grpc_threads.h"

namespace penstock::broker {
namespace {

constexpr absl::Duration kCpuPerSample = absl::Milliseconds(40);
// More than pings and window updates amount to.
constexpr uint64_t kSuspiciousBytes = 16 << 10;
// A single one may be the start of a large message, followed by slow callbacks.
constexpr int kFruitlessSamplesMax = 2;

absl::Duration CpuTimeOf(clockid_t clock) {
  timespec time{};
  return clock_gettime(clock, &time) == 0 ? absl::DurationFromTimespec(time) : absl::ZeroDuration();
}

}  // namespace

absl::Duration StallProbe::Poll() {
  if (shared_->pending.exchange(true)) return CpuTimeOf(clock_) - sent_;
  clock_ = shared_->clock;
  sent_ = CpuTimeOf(clock_);
  CallBackOnGrpcThread([shared = shared_] {
    clockid_t clock{};
    if (pthread_getcpuclockid(pthread_self(), &clock) == 0) shared->clock = clock;
    shared->pending = false;
  });
  return absl::ZeroDuration();
}

bool StallDetector::Due(absl::Duration stalled) {
  if (stalled == absl::ZeroDuration()) *this = {};
  if (stalled - sampled_ < kCpuPerSample) return false;
  sampled_ = stalled;
  return true;
}

std::vector<ino_t> StallDetector::Offenders(std::map<ino_t, Traffic> traffic) {
  std::vector<ino_t> busy;
  bool productive = false;
  for (const auto& [connection, now] : traffic) {
    const auto before = previous_.find(connection);
    if (before == previous_.end() || now.bytes_read < before->second.bytes_read + kSuspiciousBytes) continue;
    busy.push_back(connection);
    productive |= now.requests != before->second.requests;
  }
  previous_ = std::move(traffic);
  if (productive) fruitless_samples_ = 0;
  if (productive || busy.empty() || ++fruitless_samples_ < kFruitlessSamplesMax) return {};
  return busy;
}

}  // namespace penstock::broker
