#include "broker/cluster/repair/checked_store.h"

#include <string>
#include <type_traits>
#include <utility>

#include "broker/storage/disk/storage_check.h"
#include "broker/storage/envelope.h"
#include "common/status.h"
#include "common/status_details.h"

namespace penstock::broker::repair {
namespace {

// `Base` is Store or StoreReader.
template <class Base>
class CheckedReader : public Base {
 public:
  using Visit = StoreReader::Visit;

  CheckedReader(const StoreReader& reader, Integrity& integrity) : reader_(reader), integrity_(integrity) {}

  absl::StatusOr<std::string> Get(Family family, std::string_view key) const override {
    absl::StatusOr<std::string> value = reader_.Get(family, key);
    RETURN_IF_ERROR(Check(value.ok() ? CheckValue(family, key, *value) : value.status()));
    return value;
  }
  absl::Status Scan(Family family, std::string_view begin, std::string_view end, Visit visit) const override {
    return CheckedScan(&StoreReader::Scan, family, begin, end, visit);
  }
  absl::Status ScanBackward(Family family, std::string_view begin, std::string_view end, Visit visit) const override {
    return CheckedScan(&StoreReader::ScanBackward, family, begin, end, visit);
  }
  std::shared_ptr<Scratch> MakeScratch() const override { return reader_.MakeScratch(); }
  void Uncache(Family family, std::string_view begin, std::string_view end) const override {
    reader_.Uncache(family, begin, end);
  }

 protected:
  Integrity& integrity() const { return integrity_; }

 private:
  // OK: the reader gets the store's own result. The error is retryable, since another broker is about to lead.
  absl::Status Check(const absl::Status& status) const {
    if (status.ok() || absl::IsNotFound(status)) return absl::OkStatus();
    // In a last-resort term, a lookup must not use up the rotation that protects the record from the core.
    constexpr bool kIsSnapshot = std::is_same_v<Base, StoreReader>;
    if (!kIsSnapshot || integrity_.skipping() == Skipping::kNever) integrity_.OnFailedRead(status);
    if (!integrity_.blocked()) return absl::OkStatus();
    return NotLeader("the leader cannot read its store and is stepping down", "");
  }

  absl::Status CheckedScan(decltype(&StoreReader::Scan) scan, Family family, std::string_view begin,
                           std::string_view end, Visit visit) const {
    absl::Status checked;
    absl::Status status = (reader_.*scan)(family, begin, end, [&](std::string_view key, std::string_view value) {
      checked = Check(CheckValue(family, key, value));
      return checked.ok() && visit(key, value);
    });
    RETURN_IF_ERROR(checked);
    RETURN_IF_ERROR(Check(status));
    return status;
  }

  const StoreReader& reader_;
  Integrity& integrity_;
};

class CheckedSnapshot final : public CheckedReader<StoreReader> {
 public:
  CheckedSnapshot(std::unique_ptr<StoreReader> snapshot, Integrity& integrity)
      : CheckedReader(*snapshot, integrity), snapshot_(std::move(snapshot)) {}

 private:
  const std::unique_ptr<StoreReader> snapshot_;
};

class CheckedStore final : public CheckedReader<Store> {
 public:
  CheckedStore(Store& store, Integrity& integrity) : CheckedReader(store, integrity), store_(store) {}

  absl::Status Commit(const CommitBatch& batch, bool sync) override { return store_.Commit(batch, sync); }
  std::unique_ptr<StoreReader> Snapshot() const override {
    return std::make_unique<CheckedSnapshot>(store_.Snapshot(), integrity());
  }
  Health GetHealth() const override { return store_.GetHealth(); }

 private:
  Store& store_;
};

}  // namespace

std::unique_ptr<Store> MakeCheckedStore(Store& store, Integrity& integrity) {
  return std::make_unique<CheckedStore>(store, integrity);
}

absl::Status CheckValue(Family family, std::string_view key, std::string_view value) {
  if (!HasEnvelope(family, key)) return absl::OkStatus();
  const absl::Status status = OpenValue(key, value).status();
  return absl::IsDataLoss(status) ? status : absl::OkStatus();
}

}  // namespace penstock::broker::repair
