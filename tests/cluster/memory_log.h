#ifndef PENSTOCK_TESTS_CLUSTER_MEMORY_LOG_H_
#define PENSTOCK_TESTS_CLUSTER_MEMORY_LOG_H_

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

#include "broker/cluster/entry_log.h"
#include "common/random.h"

namespace penstock::broker {

// The commit behind `before`. Different contents give different commits.
inline Entry NextEntry(const CommitId& before, uint64_t epoch, uint64_t content, size_t bytes = 8) {
  return {{before.sequence + 1, epoch, MixBits(before.hash ^ MixBits(content))},
          std::make_shared<const std::string>(bytes, static_cast<char>('a' + content % 26))};
}

// A log on a disk that knows what is synced. A call that breaks a requirement of EntryLog throws.
class MemoryLog final : public EntryLog {
 public:
  explicit MemoryLog(const CommitId& base = {}) : base_(base), synced_(base.sequence) {}

  CommitId base() const override { return base_; }
  CommitId last() const override { return entries_.empty() ? base_ : entries_.back().id; }
  CommitId At(uint64_t sequence) const override { return sequence == base_.sequence ? base_ : Find(sequence).id; }
  std::optional<Entry> Read(uint64_t sequence) override { return Find(sequence); }
  void Append(const Entry& entry) override {
    if (entry.id.sequence != last().sequence + 1) throw std::out_of_range("an entry leaves a gap in the log");
    entries_.push_back(entry);
  }
  void CutAfter(uint64_t sequence) override {
    (void)At(sequence);
    for (; last().sequence > sequence; entries_.pop_back()) {
      if (on_cut) on_cut(last());
    }
    synced_ = std::min(synced_, sequence);
  }

  uint64_t synced() const { return synced_; }
  bool HasSynced(const CommitId& id) const { return Has(id) && id.sequence <= synced_; }
  void Sync(const CommitId& id) {
    if (Has(id)) synced_ = std::max(synced_, id.sequence);
  }
  // What is left after a crash is synced by the next start.
  void Crash(uint64_t unsynced_kept) {
    synced_ = std::min(last().sequence, synced_ + unsynced_kept);
    entries_.resize(synced_ - base_.sequence);
  }

  // Makes this synced commit the base.
  void Trim(uint64_t sequence) {
    const CommitId base = At(sequence);
    entries_.erase(entries_.begin(), entries_.begin() + static_cast<ptrdiff_t>(sequence - base_.sequence));
    base_ = base;
  }

  std::function<void(const CommitId&)> on_cut;

 private:
  const Entry& Find(uint64_t sequence) const { return entries_.at(sequence - base_.sequence - 1); }

  CommitId base_;
  std::vector<Entry> entries_;
  uint64_t synced_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_CLUSTER_MEMORY_LOG_H_
