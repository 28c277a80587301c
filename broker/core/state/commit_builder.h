#ifndef PENSTOCK_BROKER_CORE_STATE_COMMIT_BUILDER_H_
#define PENSTOCK_BROKER_CORE_STATE_COMMIT_BUILDER_H_

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "broker/core/cache/young_keys.h"
#include "broker/storage/commit_batch.h"
#include "broker/storage/store.h"

namespace penstock::broker {

// What was written and the store does not show yet, by family and key; nullopt: it was deleted.
using WrittenKeys = absl::btree_map<std::string, std::optional<std::string>>;

// The batch being built, and what the core reads through: the store, the batches in flight, this batch's own writes on
// top, and young keys, which the store does not have. Engine's thread only. Ranges that are deleted, blocks and deltas
// do not show in reads: the core does not read them back.
//
// Of what shows, only the last write of a key reaches the store, in the order of the keys, which is cheapest there. It
// goes behind ranges of the same batch.
class CommitBuilder {
 public:
  CommitBuilder(const StoreReader& store, YoungKeys& young) : store_(store), young_(young) {}

  // Is told of each Put, PutYoung and Delete (without a value) in the families kTasks and kHistory.
  class Observer {
   public:
    virtual ~Observer() = default;
    virtual void BeforeWrite(Family family, std::string_view key, std::optional<std::string_view> value,
                             bool is_new) = 0;
  };
  void set_observer(Observer* observer) { observer_ = observer; }

  void Put(Family family, std::string_view key, std::string_view value);
  void Delete(Family family, std::string_view key);
  void SingleDelete(Family family, std::string_view key) { batch_.SingleDelete(family, key); }
  void DeleteRange(Family family, std::string_view begin, std::string_view end) {
    batch_.DeleteRange(family, begin, end);
  }
  // For a key that will soon be deleted, most likely. `is_new`: it was never written, or is deleted.
  void PutYoung(Family family, std::string_view key, std::string_view value, bool is_new, Time now);

  // Who reads the store without the core finds a young key only once it is settled and this batch is committed.
  void Settle(Family family, std::string_view key);
  // Settles what lives on, and what was written before young key number `before`, `count` keys at most. False: there
  // may be more. `settled` is told of each.
  bool SettleOld(Time now, uint64_t before, int count, absl::FunctionRef<void(Family, std::string_view key)> settled);

  // As in StoreReader.
  absl::StatusOr<std::string> Get(Family family, std::string_view key) const;
  // REQUIRES: `visit` writes nothing.
  absl::Status Scan(Family family, std::string_view begin, std::string_view end,
                    absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const;

  size_t bytes() const { return batch_.bytes() + shown_bytes_; }
  bool empty() const { return batch_.empty() && current_.empty(); }

  // Ends the batch: its writes stay visible to reads until Committed is called for it.
  CommitBatch Seal();
  // The oldest sealed batch is in the store.
  void Committed();

 private:
  static bool Shows(Family family) {
    return family == Family::kTasks || family == Family::kIndex || family == Family::kHistory;
  }
  void Observe(Family family, std::string_view key, std::optional<std::string_view> value, bool is_new = false) {
    if (family != Family::kIndex && observer_ != nullptr) observer_->BeforeWrite(family, key, value, is_new);
  }
  void Write(Family family, std::string_view key, std::optional<std::string> value);

  const StoreReader& store_;
  YoungKeys& young_;
  Observer* observer_ = nullptr;
  CommitBatch batch_;
  WrittenKeys current_;
  size_t shown_bytes_ = 0;  // that were written to it
  std::deque<WrittenKeys> in_flight_;
};

// A store that nobody writes to, with the young keys that its deltas tell of. Scans backward do not show them: what is
// read that way is never young.
std::unique_ptr<Store> WithYoungKeys(std::unique_ptr<Store> store, YoungKeys young);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_STATE_COMMIT_BUILDER_H_
