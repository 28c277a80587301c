#include "broker/core/state/commit_builder.h"

#include <utility>

#include "common/status.h"

namespace penstock::broker {
namespace {

std::string FamilyKey(Family family, std::string_view key) {
  std::string family_key(1, static_cast<char>(family));
  family_key += key;
  return family_key;
}

// The keys of a range in all layers, in their order, each once.
class MergedLayers {
 public:
  struct Written {
    std::string_view key;
    std::optional<std::string_view> value;  // nullopt: it was deleted
  };

  explicit MergedLayers(const YoungKeys::Range& young) : young_(young) {}
  // It is older than those before it.
  void Add(const WrittenKeys& layer, const std::string& from, const std::string& to) {
    const Rest rest{layer.lower_bound(from), layer.lower_bound(to)};
    if (from < to && rest.next != rest.end) rests_.push_back(rest);
  }

  // What the newest layer says of the next key; nullopt: there is none left.
  std::optional<Written> next() const {
    std::optional<Written> next;
    if (!young_.done()) next = Written{young_.key(), young_.value()};
    for (const Rest& rest : rests_) {
      if (rest.next != rest.end && (!next || rest.key() < next->key)) next = Written{rest.key(), rest.next->second};
    }
    return next;
  }
  void Pass(std::string_view key) {
    if (!young_.done() && young_.key() == key) young_.Next();
    for (Rest& rest : rests_) {
      if (rest.next != rest.end && rest.key() == key) ++rest.next;
    }
  }

 private:
  struct Rest {
    WrittenKeys::const_iterator next;
    WrittenKeys::const_iterator end;
    std::string_view key() const { return std::string_view(next->first).substr(1); }
  };
  YoungKeys::Range young_;
  std::vector<Rest> rests_;  // the newest first
};

class YoungView final : public Store {
 public:
  using Visit = absl::FunctionRef<bool(std::string_view key, std::string_view value)>;

  YoungView(std::shared_ptr<Store> store, std::shared_ptr<YoungKeys> young)
      : store_(std::move(store)), young_(std::move(young)) {}

  absl::StatusOr<std::string> Get(Family family, std::string_view key) const override {
    return reader_.Get(family, key);
  }
  absl::Status Scan(Family family, std::string_view begin, std::string_view end, Visit visit) const override {
    return reader_.Scan(family, begin, end, visit);
  }
  absl::Status ScanBackward(Family family, std::string_view begin, std::string_view end, Visit visit) const override {
    return store_->ScanBackward(family, begin, end, visit);
  }
  absl::Status Commit(const CommitBatch& batch, bool sync) override { return store_->Commit(batch, sync); }
  std::unique_ptr<StoreReader> Snapshot() const override { return std::make_unique<YoungView>(store_, young_); }
  Health GetHealth() const override { return store_->GetHealth(); }

 private:
  const std::shared_ptr<Store> store_;
  const std::shared_ptr<YoungKeys> young_;
  const CommitBuilder reader_{*store_, *young_};
};

}  // namespace

std::unique_ptr<Store> WithYoungKeys(std::unique_ptr<Store> store, YoungKeys young) {
  return std::make_unique<YoungView>(std::move(store), std::make_shared<YoungKeys>(std::move(young)));
}

void CommitBuilder::Write(Family family, std::string_view key, std::optional<std::string> value) {
  shown_bytes_ += 1 + key.size() + (value ? value->size() : 0);
  current_[FamilyKey(family, key)] = std::move(value);
}

void CommitBuilder::Put(Family family, std::string_view key, std::string_view value) {
  if (!Shows(family)) return batch_.Put(family, key, value);
  Observe(family, key, value);
  young_.Remove(family, key);
  Write(family, key, std::string(value));
}

void CommitBuilder::Delete(Family family, std::string_view key) {
  if (!Shows(family)) return batch_.Delete(family, key);
  Observe(family, key, std::nullopt);
  if (young_.Remove(family, key)) Write(family, key, std::nullopt);
}

void CommitBuilder::PutYoung(Family family, std::string_view key, std::string_view value, bool is_new, Time now) {
  Observe(family, key, value, is_new);
  young_.Put(family, key, value, /*stored=*/!is_new, now);
}

void CommitBuilder::Settle(Family family, std::string_view key) {
  const auto young = young_.Find(family, key);
  if (!young) return;
  Write(family, key, std::string(*young));
  young_.Remove(family, key);
}

bool CommitBuilder::SettleOld(Time now, uint64_t before, int count,
                              absl::FunctionRef<void(Family, std::string_view key)> settled) {
  std::vector<YoungKeys::Key> keys;
  const bool all = young_.FindToSettle(now, before, static_cast<size_t>(count), &keys);
  for (const YoungKeys::Key& key : keys) {
    Settle(key.family(), key.key());
    settled(key.family(), key.key());
  }
  return all;
}

absl::StatusOr<std::string> CommitBuilder::Get(Family family, std::string_view key) const {
  if (Shows(family)) {
    if (const auto young = young_.Find(family, key)) return std::string(*young);
    const std::string family_key = FamilyKey(family, key);
    const std::optional<std::string>* found = nullptr;
    const auto look = [&](const WrittenKeys& layer) {
      if (found != nullptr || layer.empty()) return;
      if (const auto written = layer.find(family_key); written != layer.end()) found = &written->second;
    };
    look(current_);
    for (auto layer = in_flight_.rbegin(); layer != in_flight_.rend(); ++layer) look(*layer);
    if (found != nullptr) {
      if (*found) return **found;
      return absl::NotFoundError("deleted");
    }
  }
  return store_.Get(family, key);
}

absl::Status CommitBuilder::Scan(Family family, std::string_view begin, std::string_view end,
                                 absl::FunctionRef<bool(std::string_view, std::string_view)> visit) const {
  const std::string from = FamilyKey(family, begin);
  const std::string to = end.empty() ? std::string(1, static_cast<char>(from.front() + 1)) : FamilyKey(family, end);
  MergedLayers merged({young_, family, begin, end});
  merged.Add(current_, from, to);
  for (auto layer = in_flight_.rbegin(); layer != in_flight_.rend(); ++layer) merged.Add(*layer, from, to);
  bool stopped = false;
  // Visits what layers have up to `last`, or all. True: they have `last` itself.
  const auto visit_layers = [&](std::optional<std::string_view> last) {
    while (const auto written = stopped ? std::nullopt : merged.next()) {
      const std::string_view key = written->key;
      if (last && key > *last) return false;
      if (written->value && !visit(key, *written->value)) stopped = true;
      merged.Pass(key);
      if (last && key == *last) return true;
    }
    return false;
  };
  if (!merged.next()) return store_.Scan(family, begin, end, visit);
  RETURN_IF_ERROR(store_.Scan(family, begin, end, [&](std::string_view key, std::string_view value) {
    if (!visit_layers(key) && !stopped && !visit(key, value)) stopped = true;
    return !stopped;
  }));
  visit_layers(std::nullopt);
  return absl::OkStatus();
}

CommitBatch CommitBuilder::Seal() {
  for (const auto& [family_key, written] : current_) {
    const auto family = static_cast<Family>(family_key.front());
    const std::string_view key = std::string_view(family_key).substr(1);
    if (written) {
      batch_.Put(family, key, *written);
    } else {
      batch_.Delete(family, key);
    }
  }
  shown_bytes_ = 0;
  in_flight_.push_back(std::exchange(current_, {}));
  return std::exchange(batch_, {});
}

void CommitBuilder::Committed() { in_flight_.pop_front(); }

}  // namespace penstock::broker
