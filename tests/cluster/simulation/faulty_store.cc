#include "tests/cluster/simulation/faulty_store.h"

#include <stdexcept>

#include "broker/cluster/repair/checked_store.h"
#include "broker/storage/disk/storage_check.h"
#include "common/status.h"

namespace penstock::broker::cluster_sim {

std::map<RecordKey, std::string> ContentsOf(const StoreReader& store) {
  std::map<RecordKey, std::string> contents;
  for (int number = 0; number < kFamilyCount; ++number) {
    const auto family = static_cast<Family>(number);
    const absl::Status status = store.Scan(family, "", "", [&](std::string_view key, std::string_view value) {
      contents.emplace_hint(contents.end(), RecordKey(family, key), value);
      return true;
    });
    if (!status.ok()) throw std::runtime_error(status.ToString());
  }
  return contents;
}

absl::StatusOr<std::string> FaultyStore::Corrupted(const RecordKey& key, std::string value) const {
  if (corrupt_.at(key) == Corruption::kFailedRead) return absl::DataLossError("block checksum mismatch");
  value.at(value.size() / 2) ^= 1;
  return value;
}

absl::StatusOr<std::string> FaultyStore::Read(const RecordKey& key, std::string value) const {
  if (hooks_.before_read) hooks_.before_read(key);
  if (!corrupt_.contains(key)) return value;
  if (hooks_.on_failed_read) hooks_.on_failed_read(key);
  return Corrupted(key, std::move(value));
}

absl::StatusOr<std::string> FaultyStore::Get(Family family, std::string_view key) const {
  ASSIGN_OR_RETURN(std::string value, data_.Get(family, key));
  return Read(RecordKey(family, key), std::move(value));
}

absl::Status FaultyStore::ScanWith(decltype(&StoreReader::Scan) scan, Family family, std::string_view begin,
                                   std::string_view end, Visit visit) const {
  const StoreReader& data = data_;
  absl::Status status;
  RETURN_IF_ERROR((data.*scan)(family, begin, end, [&](std::string_view key, std::string_view value) {
    const absl::StatusOr<std::string> read = Read(RecordKey(family, key), std::string(value));
    status = read.status();
    return read.ok() && visit(key, *read);
  }));
  return status;
}

absl::Status FaultyStore::Commit(const CommitBatch& batch, bool sync) {
  if (unusable_) return Verify();
  RETURN_IF_ERROR(data_.Commit(batch, sync));
  if (corrupt_.empty()) return absl::OkStatus();
  batch.ForEach(
      [&](const CommitBatch::Operation& operation) { corrupt_.erase(RecordKey(operation.family, operation.key)); });
  return absl::OkStatus();
}

void FaultyStore::Corrupt(const RecordKey& key, Corruption corruption) {
  corrupt_[key] = HasEnvelope(key.first, key.second) ? corruption : Corruption::kFailedRead;
  was_corrupted_ = true;
}

std::unique_ptr<FaultyStore> FaultyStore::Copy() const {
  auto copy = std::make_unique<FaultyStore>();
  CommitBatch batch;
  for (const auto& [key, value] : ContentsOf(data_)) batch.Put(key.first, key.second, value);
  if (!copy->Commit(batch, /*sync=*/true).ok()) throw std::logic_error("a new store refuses a commit");
  copy->corrupt_ = corrupt_;
  copy->unusable_ = unusable_;
  return copy;
}

absl::Status FaultyStore::Verify() const {
  if (unusable_) return absl::DataLossError("the MANIFEST is corrupt");
  for (const auto& [key, corruption] : corrupt_) {
    // Corruption of a record that a range deletion or a power cut has removed is still in a file.
    const absl::StatusOr<std::string> written = data_.Get(key.first, key.second);
    if (!written.ok()) return absl::DataLossError("block checksum mismatch");
    ASSIGN_OR_RETURN(const std::string value, Corrupted(key, *written));
    RETURN_IF_ERROR(repair::CheckValue(key.first, key.second, value));
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker::cluster_sim
