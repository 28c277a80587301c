#ifndef PENSTOCK_TESTS_CLUSTER_SIMULATION_FAULTY_STORE_H_
#define PENSTOCK_TESTS_CLUSTER_SIMULATION_FAULTY_STORE_H_

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "tests/simulation/sim_store.h"

namespace penstock::broker::cluster_sim {

using RecordKey = std::pair<Family, std::string>;

std::map<RecordKey, std::string> ContentsOf(const StoreReader& store);

// A store whose records can be corrupt until they are overwritten or deleted.
class FaultyStore final : public Store {
 public:
  enum class Corruption : uint8_t { kFailedRead, kWrongChecksum };
  struct Hooks {
    std::function<void(const RecordKey&)> before_read;  // may corrupt the record
    std::function<void(const RecordKey&)> on_failed_read;
  };

  absl::StatusOr<std::string> Get(Family family, std::string_view key) const override;
  absl::Status Scan(Family family, std::string_view begin, std::string_view end, Visit visit) const override {
    return ScanWith(&StoreReader::Scan, family, begin, end, visit);
  }
  absl::Status ScanBackward(Family family, std::string_view begin, std::string_view end, Visit visit) const override {
    return ScanWith(&StoreReader::ScanBackward, family, begin, end, visit);
  }
  absl::Status Commit(const CommitBatch& batch, bool sync) override;
  std::shared_ptr<Scratch> MakeScratch() const override { return data_.MakeScratch(); }
  std::unique_ptr<StoreReader> Snapshot() const override { return Copy(); }
  Health GetHealth() const override { return {}; }

  // A record without a value checksum always gets kFailedRead.
  void Corrupt(const RecordKey& key, Corruption corruption);
  // Writes fail from now on, and the store cannot be opened again.
  void MakeUnusable() { unusable_ = was_corrupted_ = true; }
  void set_hooks(Hooks hooks) { hooks_ = std::move(hooks); }

  // With the corruption, without the hooks.
  std::unique_ptr<FaultyStore> Copy() const;
  // What a scrub or repair::VerifyCopy finds.
  absl::Status Verify() const;

  bool intact() const { return corrupt_.empty() && !unusable_; }
  bool unusable() const { return unusable_; }
  bool was_corrupted() const { return was_corrupted_; }
  // The records as they were written.
  SimStore& data() { return data_; }

 private:
  absl::StatusOr<std::string> Read(const RecordKey& key, std::string value) const;
  absl::StatusOr<std::string> Corrupted(const RecordKey& key, std::string value) const;
  absl::Status ScanWith(decltype(&StoreReader::Scan) scan, Family family, std::string_view begin, std::string_view end,
                        Visit visit) const;

  SimStore data_;
  std::map<RecordKey, Corruption> corrupt_;
  bool unusable_ = false;
  bool was_corrupted_ = false;
  Hooks hooks_;
};

}  // namespace penstock::broker::cluster_sim

#endif  // PENSTOCK_TESTS_CLUSTER_SIMULATION_FAULTY_STORE_H_
