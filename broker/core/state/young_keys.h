#ifndef PENSTOCK_BROKER_CORE_STATE_YOUNG_KEYS_H_
#define PENSTOCK_BROKER_CORE_STATE_YOUNG_KEYS_H_

#include <array>
#include <cstdint>
#include <cstring>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "absl/container/btree_map.h"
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

  bool empty() const { return places_.empty(); }
  size_t size() const { return places_.size(); }
  size_t memory_bytes() const { return bytes_; }

  // Null: it is not here.
  const std::string* Find(Family family, std::string_view key) const;
  // `stored`: the store may have an older value; of a key that is here, what was said first holds. REQUIRES: the key
  // has at most kKeyBytesMax bytes.
  void Put(Family family, std::string_view key, std::string value, bool stored, Time now);
  struct Value {
    std::string bytes;
    bool stored = false;
  };
  // What it was; nullopt: it is not here.
  std::optional<Value> Take(Family family, std::string_view key);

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
  // The one that was written first, if it lives on, or was written before number `before`.
  std::optional<Key> FirstToSettle(Time now, uint64_t before) const;

  // The keys of [begin, end), as in StoreReader::Scan. Any change ends its use.
  class Range {
   public:
    Range(const YoungKeys& young, Family family, std::string_view begin, std::string_view end);
    bool done() const;
    std::string_view key() const { return next_->first.key(); }
    std::string_view value() const { return young_.entries_[next_->second].value.bytes; }
    void Next() { ++next_; }

   private:
    const YoungKeys& young_;
    const Key end_;
    absl::btree_map<Key, uint32_t>::const_iterator next_;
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
  static constexpr uint32_t kNone = UINT32_MAX;
  // Entries form a list in the order of their writes.
  struct Entry {
    Key key;
    Value value;
    Time since = 0;
    uint64_t number = 0;
    uint32_t previous = kNone;
    uint32_t next = kNone;
  };
  static size_t BytesOf(const Entry& entry);
  static void AddPut(const Entry& entry, std::string* changes);
  Entry& Insert(const Key& key, Value value, Time now);
  std::optional<Value> Remove(const Key& key);
  Value Unlink(uint32_t place);

  absl::btree_map<Key, uint32_t> places_;  // in entries_
  std::deque<Entry> entries_;
  std::vector<uint32_t> free_;
  uint32_t first_ = kNone;
  uint32_t last_ = kNone;
  uint64_t next_number_ = 1;
  size_t bytes_ = 0;
  std::string changes_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_STATE_YOUNG_KEYS_H_
