#include "broker/cluster/repair/integrity.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/escaping.h"
#include "common/text.h"
#include "common/utf8.h"

namespace penstock::broker::repair {
namespace {

// Each rotation costs one handover per broker.
constexpr size_t kRotationsMax = 8;

}  // namespace

bool IsCorruption(const absl::Status& status) {
  // RocksDB reports bad sectors and missing files as I/O errors, with errno only in the text.
  const auto mentions = [&](int error) { return status.message().find(std::strerror(error)) != std::string::npos; };
  return absl::IsDataLoss(status) || (!status.ok() && (mentions(EIO) || mentions(ENOENT)));
}

std::string Integrity::cause() const {
  MutexLock lock(mu_);
  return cause_;
}

void Integrity::Report(StoreHealth health, std::string_view cause) {
  MutexLock lock(mu_);
  // Storage errors end with advice for standalone brokers.
  if (cause_.empty()) cause_ = cause.substr(0, cause.find(". Nothing was changed"));
  // It can quote corrupt bytes, and becomes part of protobuf strings.
  if (!IsUtf8(cause_)) cause_ = absl::CHexEscape(cause_);
  health_ = std::max(health_.load(), health);
}

void Integrity::OnReplaced() {
  MutexLock lock(mu_);
  if (health_.exchange(StoreHealth::kIntact) != StoreHealth::kIntact) ++repairs_;
  repaired_cause_ = std::exchange(cause_, "");
  rotated_.clear();
  loss_accepted_ = false;
}

void Integrity::ResetGate(Skipping skipping) {
  MutexLock lock(mu_);
  skipping_ = skipping;
  read_failed_ = false;
  blocked_ = false;
  skipped_ = false;
}

Skipping Integrity::skipping() const {
  MutexLock lock(mu_);
  return skipping_;
}

void Integrity::OnFailedRead(const absl::Status& status) {
  if (IsCorruption(status)) Report(StoreHealth::kCorrupt, ToStd(status.message()));
  MutexLock lock(mu_);
  read_failed_ = true;
  if (blocked_) return;
  bool skips = IsCorruption(status) && skipping_ != Skipping::kNever;
  if (skips && skipping_ == Skipping::kAfterRotation && rotated_.size() < kRotationsMax) {
    skips = !rotated_.emplace(status.message()).second;
  }
  (skips ? skipped_ : blocked_) = true;
}

void Integrity::OnInconsistency(std::string_view what) {
  const std::string cause = "inconsistent record: " + std::string(what);
  {
    MutexLock lock(mu_);
    // The core also reports the reads that OnFailedRead has judged.
    if (read_failed_) return;
    if (cause == repaired_cause_) {
      read_failed_ = true;
      skipped_ = true;
      return;
    }
  }
  OnFailedRead(absl::DataLossError(cause));
}

}  // namespace penstock::broker::repair
