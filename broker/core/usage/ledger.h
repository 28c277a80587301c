#ifndef PENSTOCK_BROKER_CORE_USAGE_LEDGER_H_
#define PENSTOCK_BROKER_CORE_USAGE_LEDGER_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/container/btree_map.h"
#include "broker/core/state/commit_builder.h"
#include "broker/model/types.h"

namespace penstock::broker {
struct CoreContext;
}  // namespace penstock::broker

namespace penstock::broker::usage {

// Keeps each queue's stored bytes up to date by comparing every written record with its previous value.
class Ledger final : public CommitBuilder::Observer {
 public:
  explicit Ledger(CoreContext& context) : context_(context) {}

  // Call it after recovery, before the first write.
  void Start();
  void BeforeWrite(Family family, std::string_view key, std::optional<std::string_view> value, bool is_new) override;
  // Adds the writes to Family::kTasks to the totals. It is deferred, because a group's head may be written last.
  void Flush();

  // Whether this batch has read so many previous values that further deletions should wait for the next one.
  bool busy() const { return read_bytes_ >= kReadBytesPerBatch; }

 private:
  static constexpr size_t kReadBytesPerBatch = 16 << 20;

  using Group = std::pair<TaskId, bool>;  // see RecordKey; true: the journal
  struct Change {
    int64_t bytes = 0;
    bool head_written = false;
    // The queue that the head names; absent if there is no head.
    std::optional<QueueId> before;
    std::optional<QueueId> after;
  };

  // The result is valid until the next call or write.
  std::optional<std::string_view> Read(Family family, std::string_view key);
  void BeforeHistoryWrite(std::string_view key, std::optional<std::string_view> value);
  void Apply(const Group& group, const Change& change);
  int64_t Measure(const Group& group);

  CoreContext& context_;
  absl::btree_map<Group, Change> changes_;
  std::string buffer_;
  size_t read_bytes_ = 0;
};

// The queue that a stored TaskRecord or JournalRecord names.
QueueId QueueOfHead(std::string_view value, bool is_journal);

}  // namespace penstock::broker::usage

#endif  // PENSTOCK_BROKER_CORE_USAGE_LEDGER_H_
