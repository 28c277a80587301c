#ifndef PENSTOCK_BROKER_STORAGE_MEMORY_STORE_H_
#define PENSTOCK_BROKER_STORAGE_MEMORY_STORE_H_

#include <array>
#include <cstdint>
#include <cstring>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "broker/storage/store.h"
#include "common/mutex.h"

namespace penstock::broker {

class MemoryScratch final : public Scratch {
 public:
  bool Write(uint64_t place, std::string_view bytes) override {
    if (bytes_.size() < place + bytes.size()) bytes_.resize(place + bytes.size());
    std::memcpy(bytes_.data() + place, bytes.data(), bytes.size());
    return true;
  }
  bool Read(uint64_t place, size_t size, char* out) const override {
    if (place + size > bytes_.size()) return false;
    std::memcpy(out, bytes_.data() + place, size);
    return true;
  }
  void Free(uint64_t place, uint64_t size) override {
    if (place + size >= bytes_.size()) bytes_.resize(place);
  }

 private:
  std::string bytes_;
};

// A store in memory, for tests and for the test kit of Penstock's users. It answers as RocksDbStore does (one
// conformance suite tests both) and never fails.
//
// Threads: as for every Store, commits from one thread, reads from any.
class MemoryStore final : public Store {
 public:
  MemoryStore();

  absl::StatusOr<std::string> Get(Family family, std::string_view key) const override;
  absl::Status Scan(Family family, std::string_view begin, std::string_view end, Visit visit) const override;
  absl::Status ScanBackward(Family family, std::string_view begin, std::string_view end, Visit visit) const override;
  absl::Status Commit(const CommitBatch& batch, bool sync) override;
  std::shared_ptr<Scratch> MakeScratch() const override { return std::make_shared<MemoryScratch>(); }
  std::unique_ptr<StoreReader> Snapshot() const override;
  Health GetHealth() const override;

 private:
  using Table = std::map<std::string, std::shared_ptr<const std::string>, std::less<>>;
  using Tables = std::array<std::shared_ptr<Table>, kFamilyCount>;

  // Snapshots may outlive the store. A table that a snapshot shares is copied before it is changed.
  struct Data {
    mutable Mutex mu;
    Tables tables ABSL_GUARDED_BY(mu);
    uint64_t bytes ABSL_GUARDED_BY(mu) = 0;
  };
  class View;

  const std::shared_ptr<Data> data_ = std::make_shared<Data>();
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_MEMORY_STORE_H_
