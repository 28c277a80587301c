#ifndef PENSTOCK_BROKER_CLUSTER_ENTRY_LOG_H_
#define PENSTOCK_BROKER_CLUSTER_ENTRY_LOG_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

namespace penstock::broker {

// Names a commit and, by the chain of hashes, all commits before it: the fields of its `applied` (storage/applied.h).
struct CommitId {
  uint64_t sequence = 0;
  uint64_t epoch = 0;
  uint64_t hash = 0;

  friend bool operator==(const CommitId&, const CommitId&) = default;
};

// A commit as brokers hand it on. Followers need not understand its operations.
struct Entry {
  CommitId id;
  std::shared_ptr<const std::string> operations;
};

// A broker's commits without a gap, those that may not count included. What is written is safe only after a sync, which
// is the owner's business. A log that fails takes no more writes and fails its next sync.
class EntryLog {
 public:
  virtual ~EntryLog() = default;

  // The commit before the first entry.
  virtual CommitId base() const = 0;
  // The last entry, or the base.
  virtual CommitId last() const = 0;
  // REQUIRES: the sequence is from base() to last().
  virtual CommitId At(uint64_t sequence) const = 0;
  // Gives nullopt if the entry cannot be read. REQUIRES: the sequence is above base(), and at most last().
  virtual std::optional<Entry> Read(uint64_t sequence) = 0;

  // REQUIRES: the entry follows last().
  virtual void Append(const Entry& entry) = 0;
  // REQUIRES: the sequence is from base() to last().
  virtual void CutAfter(uint64_t sequence) = 0;

  bool Has(const CommitId& id) const {
    return base().sequence <= id.sequence && id.sequence <= last().sequence && At(id.sequence) == id;
  }
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_ENTRY_LOG_H_
