#ifndef PENSTOCK_BROKER_CORE_STATE_ID_MAP_H_
#define PENSTOCK_BROKER_CORE_STATE_ID_MAP_H_

#include <array>
#include <memory>
#include <utility>

#include "absl/container/btree_map.h"

namespace penstock::broker {

// Owns lanes or blocks in the order of their `id`. Ids are given out one after the other, so their last bits find up to
// kShortcuts neighbours without a search.
template <class T, size_t kShortcuts>
class IdMap {
 public:
  using Key = decltype(T::id);

  const absl::btree_map<Key, std::unique_ptr<T>>& all() const { return all_; }
  T* Find(Key id) {
    T* known = Shortcut(id);
    return known != nullptr && known->id == id ? known : Search(id);
  }
  // Find will soon be called: what it gives is fetched into the processor's cache meanwhile.
  void Expect(Key id) {
    const char* bytes = reinterpret_cast<const char*>(Shortcut(id));
    if (bytes == nullptr) return;
    for (size_t offset = 0; offset < sizeof(T); offset += kCacheLineBytes) __builtin_prefetch(bytes + offset);
  }
  T* Add(std::unique_ptr<T> value) {
    T* added = value.get();
    // Mostly it is the newest.
    all_.insert_or_assign(all_.end(), added->id, std::move(value));
    return Shortcut(added->id) = added;
  }
  void Erase(Key id) {
    Shortcut(id) = nullptr;
    all_.erase(id);
  }

 private:
  static constexpr size_t kCacheLineBytes = 64;

  T*& Shortcut(Key id) { return shortcuts_[id.value() % kShortcuts]; }
  T* Search(Key id) {
    const auto found = all_.find(id);
    return found == all_.end() ? nullptr : Shortcut(id) = found->second.get();
  }

  absl::btree_map<Key, std::unique_ptr<T>> all_;
  std::array<T*, kShortcuts> shortcuts_ = {};
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_STATE_ID_MAP_H_
