#include "broker/storage/memory_store.h"

#include <algorithm>
#include <utility>

namespace penstock::broker {

// The tables as they are at its construction.
class MemoryStore::View final : public StoreReader {
 public:
  explicit View(std::shared_ptr<Data> data) : data_(std::move(data)) {
    MutexLock lock(data_->mu);
    tables_ = data_->tables;
  }
  // Under the lock, so that a commit which finds a table unshared has seen the end of our reading.
  ~View() override {
    MutexLock lock(data_->mu);
    tables_ = {};
  }

  absl::StatusOr<std::string> Get(Family family, std::string_view key) const override {
    const Table& table = *tables_[static_cast<size_t>(family)];
    auto found = table.find(key);
    if (found == table.end()) return absl::NotFoundError("no such key");
    return *found->second;
  }

  absl::Status Scan(Family family, std::string_view begin, std::string_view end, Visit visit) const override {
    const Table& table = *tables_[static_cast<size_t>(family)];
    for (auto it = table.lower_bound(begin); it != table.end() && (end.empty() || it->first < end); ++it) {
      if (!visit(it->first, *it->second)) break;
    }
    return absl::OkStatus();
  }

  absl::Status ScanBackward(Family family, std::string_view begin, std::string_view end, Visit visit) const override {
    const Table& table = *tables_[static_cast<size_t>(family)];
    auto it = end.empty() ? table.end() : table.lower_bound(end);
    while (it != table.begin()) {
      --it;
      if (it->first < begin || !visit(it->first, *it->second)) break;
    }
    return absl::OkStatus();
  }

 private:
  const std::shared_ptr<Data> data_;
  Tables tables_;
};

MemoryStore::MemoryStore() {
  MutexLock lock(data_->mu);
  for (auto& table : data_->tables) table = std::make_shared<Table>();
}

absl::StatusOr<std::string> MemoryStore::Get(Family family, std::string_view key) const {
  std::shared_ptr<const std::string> value;
  {
    MutexLock lock(data_->mu);
    const Table& table = *data_->tables[static_cast<size_t>(family)];
    auto found = table.find(key);
    if (found == table.end()) return absl::NotFoundError("no such key");
    value = found->second;
  }
  return *value;
}

// Scans read a view, so that `visit` may call the store.
absl::Status MemoryStore::Scan(Family family, std::string_view begin, std::string_view end, Visit visit) const {
  return View(data_).Scan(family, begin, end, visit);
}

absl::Status MemoryStore::ScanBackward(Family family, std::string_view begin, std::string_view end, Visit visit) const {
  return View(data_).ScanBackward(family, begin, end, visit);
}

absl::Status MemoryStore::Commit(const CommitBatch& batch, bool /*sync*/) {
  MutexLock lock(data_->mu);
  auto size = [](const Table::value_type& entry) { return entry.first.size() + entry.second->size(); };
  batch.ForEach([&](const CommitBatch::Operation& operation) ABSL_NO_THREAD_SAFETY_ANALYSIS {
    std::shared_ptr<Table>& shared = data_->tables[static_cast<size_t>(operation.family)];
    if (shared.use_count() > 1) shared = std::make_shared<Table>(*shared);
    Table& table = *shared;
    const auto first = table.lower_bound(operation.key);
    auto last = first;
    if (operation.kind == CommitBatch::Kind::kDeleteRange) {
      last = table.lower_bound(std::max(operation.key, operation.value));
    } else if (last != table.end() && last->first == operation.key) {
      ++last;
    }
    for (auto it = first; it != last; ++it) data_->bytes -= size(*it);
    const auto next = table.erase(first, last);
    if (operation.kind == CommitBatch::Kind::kPut) {
      data_->bytes += size(*table.emplace_hint(next, operation.key, std::make_shared<std::string>(operation.value)));
    }
  });
  return absl::OkStatus();
}

std::unique_ptr<StoreReader> MemoryStore::Snapshot() const { return std::make_unique<View>(data_); }

Store::Health MemoryStore::GetHealth() const {
  MutexLock lock(data_->mu);
  Health health;
  health.data_bytes = health.memory_bytes = data_->bytes;
  return health;
}

}  // namespace penstock::broker
