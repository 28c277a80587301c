#ifndef PENSTOCK_BROKER_CORE_CACHE_RECENT_MAP_H_
#define PENSTOCK_BROKER_CORE_CACHE_RECENT_MAP_H_

#include <cstddef>
#include <utility>

#include "absl/container/flat_hash_map.h"

namespace penstock::broker {

// A map that keeps the `Capacity` most recently set keys, and at most as many older ones.
template <class Key, class Value, size_t Capacity>
class RecentMap {
 public:
  void Set(const Key& key, Value value) {
    if (newer_.size() == Capacity) older_ = std::exchange(newer_, {});
    newer_[key] = std::move(value);
  }

  void Erase(const Key& key) {
    newer_.erase(key);
    older_.erase(key);
  }

  // Null if the key is missing. Valid until the next change.
  const Value* Find(const Key& key) const {
    if (const auto found = newer_.find(key); found != newer_.end()) return &found->second;
    const auto found = older_.find(key);
    return found == older_.end() ? nullptr : &found->second;
  }

 private:
  absl::flat_hash_map<Key, Value> newer_;
  absl::flat_hash_map<Key, Value> older_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_CACHE_RECENT_MAP_H_
