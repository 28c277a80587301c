#ifndef PENSTOCK_BROKER_CORE_CACHE_YOUNG_KEYS_H_
#define PENSTOCK_BROKER_CORE_CACHE_YOUNG_KEYS_H_

#include <array>
#include <cstdint>
#include <cstring>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "broker/model/types.h"
#include "broker/storage/store.h"
#include "common/coding.h"

namespace penstock::broker {

// Keys that mostly live for a short time: records and timers of tasks that run again soon. They are kept in memory, and
// in deltas and checkpoints, which cost much less than keys of their own in the store. Those that live on are settled:
// written to the store like others (commit_builder.h).
//
//   changes = change*
//   change  = kind:1 bytes(family:1 key) [bytes(value)]
//   kind:     1 put, 2 put while the store has an older value, 3 gone
class YoungKeys {
 public:
  // A key lives on if it has been here for so long (elapsed time).
  static constexpr Span kYoungFor = 15 * kSecond;
  // A timer's key is so long.
  static constexpr size_t kKeyBytesMax = 22;
  static constexpr size_t kValueBytesMax = 0xffff;

  bool empty() const { return size_ == 0; }
  size_t size() const { return size_; }
  size_t memory_bytes() const { return bytes_; }

  // The value is valid until the next change; nullopt: it is not here.
  std::optional<std::string_view> Find(Family family, std::string_view key) const;
  // `stored`: the store may have an older value; of a key that is here, what was said first holds. REQUIRES: key and
  // value keep their limits.
  void Put(Family family, std::string_view key, std::string_view value, bool stored, Time now);
  // Gives whether the store may have a value of the key. It may, too, if the key is not here.
  bool Remove(Family family, std::string_view key);

  // Family, key, zeros and the key's size in 24 bytes: these sort as the keys do, and compare as three numbers.
  class Key {
   public:
    using absl_btree_prefer_linear_node_search = std::true_type;  // NOLINT: Abseil looks for this name

    Key() = default;
    // A key that is too long equals no young key, and sorts as it should among them.
    Key(Family family, std::string_view key);
    Family family() const { return static_cast<Family>(bytes_.front()); }
    std::string_view key() const { return with_family().substr(1); }
    std::string_view with_family() const { return {bytes_.data(), size_t{1} + static_cast<uint8_t>(bytes_.back())}; }
    bool operator<(const Key& other) const {
      if (Word(0) != other.Word(0)) return Word(0) < other.Word(0);
      return Word(1) != other.Word(1) ? Word(1) < other.Word(1) : Word(2) < other.Word(2);
    }

   private:
    uint64_t Word(size_t number) const {
      uint64_t word = 0;
      std::memcpy(&word, &bytes_[sizeof word * number], sizeof word);
      return SwapBigEndian(word);
    }

    std::array<char, kKeyBytesMax + 2> bytes_ = {};
  };
  // Adds up to `count` keys that live on, or were written before number `before`. The caller removes them. False:
  // there may be more.
  bool FindToSettle(Time now, uint64_t before, size_t count, std::vector<Key>* keys);

 private:
  // Stands in the tree itself, so that a scan of timers follows no pointer.
  class Entry {
   public:
    Entry() = default;
    Entry(std::string_view value, uint64_t number, bool stored);
    Entry(const Entry& other) : Entry(other.value(), other.number(), other.stored()) {}
    Entry(Entry&& other) noexcept : bytes_(other.bytes_), tag_(std::exchange(other.tag_, 0)) {}
    Entry& operator=(Entry other) noexcept {
      std::swap(bytes_, other.bytes_);
      std::swap(tag_, other.tag_);
      return *this;
    }
    ~Entry() {
      if (!is_small()) delete[] bytes_.large;
    }

    std::string_view value() const { return {is_small() ? bytes_.small : bytes_.large, tag_ & kValueBytesMax}; }
    // Of its write.
    uint64_t number() const { return tag_ >> 17; }
    bool stored() const { return (tag_ >> 16 & 1) != 0; }

   private:
    bool is_small() const { return (tag_ & kValueBytesMax) <= sizeof bytes_; }

    union {
      char small[8];
      char* large;
    } bytes_ = {};
    uint64_t tag_ = 0;  // in bits: number:47 stored:1 size:16
  };
  using Tree = absl::btree_map<Key, Entry>;

 public:
  // The keys of [begin, end), as in StoreReader::Scan. Any change ends its use.
  class Range {
   public:
    Range(const YoungKeys& young, Family family, std::string_view begin, std::string_view end);
    bool done() const { return next_ == tree_.end() || !(next_->first < end_); }
    std::string_view key() const { return next_->first.key(); }
    std::string_view value() const { return next_->second.value(); }
    void Next() { ++next_; }

   private:
    const Tree& tree_;
    const Key end_;
    Tree::const_iterator next_;
  };

  // Of the next write.
  uint64_t next_number() const { return next_number_; }

  // What has changed since ClearChanges.
  const std::string& changes() const { return changes_; }
  void ClearChanges() { changes_.clear(); }
  // For a replay. DataLoss if it is broken.
  absl::Status Apply(std::string_view changes);
  // Adds keys from `from` on as changes, about `bytes` of them. Returns where to go on; empty: there are no more.
  std::string AddAll(std::string_view from, size_t bytes, std::string* changes) const;

 private:
  // From this number on keys were written at this time, or up to a second later.
  struct Mark {
    uint64_t number = 0;
    Time time = 0;
  };
  // Keys are not listed by age, since few grow old: a sweep through all of them finds those.
  struct Sweep {
    uint64_t before = 0;  // it settles what was written before this number
    uint64_t least = 0;   // the least number of what it has left
    Key next;
  };
  static size_t BytesOf(const Entry& entry);
  static void AddPut(const Key& key, const Entry& entry, std::string* changes);
  Tree& TreeOf(Family family) { return trees_[static_cast<size_t>(family)]; }
  const Tree& TreeOf(Family family) const { return trees_[static_cast<size_t>(family)]; }
  // `stays_stored`: if the key is here, what it says of the store holds.
  const Entry& Insert(const Key& key, std::string_view value, bool stored, bool stays_stored, Time now);
  // Gives Entry::stored; nullopt: it is not here.
  std::optional<bool> Erase(const Key& key);
  // Visits keys from `from` on, until `visit` returns false. True: it has visited all.
  bool Visit(const Key& from, absl::FunctionRef<bool(const Key&, const Entry&)> visit) const;

  std::array<Tree, kFamilyCount> trees_;
  std::deque<Mark> marks_;  // of keys that are still young
  std::optional<Sweep> sweep_;
  uint64_t least_number_ = 1;  // no key has a smaller one
  uint64_t next_number_ = 1;
  size_t size_ = 0;
  size_t bytes_ = 0;
  std::string changes_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_CACHE_YOUNG_KEYS_H_
