#include "broker/core/state/young_keys.h"

#include <algorithm>
#include <utility>

#include "common/coding.h"

namespace penstock::broker {
namespace {

enum Change : char { kPut = 1, kPutOverStored = 2, kGone = 3 };

// Entries that are kept for the next keys when none is left.
constexpr size_t kEntriesKept = 1'024;

// REQUIRES: it is not empty.
YoungKeys::Key ParseKey(std::string_view with_family) {
  return {static_cast<Family>(with_family.front()), with_family.substr(1)};
}

}  // namespace

YoungKeys::Key::Key(Family family, std::string_view key) {
  bytes_.front() = static_cast<char>(family);
  key.copy(&bytes_[1], kKeyBytesMax);
  bytes_.back() = static_cast<char>(std::min(key.size(), kKeyBytesMax + 1));
}

YoungKeys::Range::Range(const YoungKeys& young, Family family, std::string_view begin, std::string_view end)
    : young_(young),
      end_(end.empty() ? Key(family, std::string(kKeyBytesMax + 1, '\xff')) : Key(family, end)),
      next_(young.places_.lower_bound(Key(family, begin))) {}

bool YoungKeys::Range::done() const { return next_ == young_.places_.end() || !(next_->first < end_); }

size_t YoungKeys::BytesOf(const Entry& entry) {
  // Nodes of the tree are about half full.
  return sizeof(Entry) + 2 * sizeof(Key) + entry.value.bytes.size();
}

void YoungKeys::AddPut(const Entry& entry, std::string* changes) {
  changes->push_back(entry.value.stored ? kPutOverStored : kPut);
  PutBytes(changes, entry.key.with_family());
  PutBytes(changes, entry.value.bytes);
}

YoungKeys::Entry& YoungKeys::Insert(const Key& key, Value value, Time now) {
  const auto [found, is_new] = places_.try_emplace(key);
  if (!is_new) value.stored = Unlink(found->second).stored;
  if (free_.empty()) {
    free_.push_back(static_cast<uint32_t>(entries_.size()));
    entries_.emplace_back();
  }
  const uint32_t place = found->second = free_.back();
  free_.pop_back();
  Entry& entry = entries_[place] = {key, std::move(value), now, next_number_++, last_, kNone};
  (last_ == kNone ? first_ : entries_[last_].next) = place;
  last_ = place;
  bytes_ += BytesOf(entry);
  return entry;
}

YoungKeys::Value YoungKeys::Unlink(uint32_t place) {
  Entry& entry = entries_[place];
  (entry.previous == kNone ? first_ : entries_[entry.previous].next) = entry.next;
  (entry.next == kNone ? last_ : entries_[entry.next].previous) = entry.previous;
  bytes_ -= BytesOf(entry);
  free_.push_back(place);
  return std::move(entry.value);
}

std::optional<YoungKeys::Value> YoungKeys::Remove(const Key& key) {
  const auto found = places_.find(key);
  if (found == places_.end()) return std::nullopt;
  Value value = Unlink(found->second);
  places_.erase(found);
  if (empty() && entries_.size() > kEntriesKept) {
    entries_ = std::deque<Entry>();
    free_ = std::vector<uint32_t>();
  }
  return value;
}

const std::string* YoungKeys::Find(Family family, std::string_view key) const {
  if (empty()) return nullptr;
  const auto found = places_.find(Key(family, key));
  return found == places_.end() ? nullptr : &entries_[found->second].value.bytes;
}

void YoungKeys::Put(Family family, std::string_view key, std::string value, bool stored, Time now) {
  AddPut(Insert(Key(family, key), {std::move(value), stored}, now), &changes_);
}

std::optional<YoungKeys::Value> YoungKeys::Take(Family family, std::string_view key) {
  if (empty()) return std::nullopt;
  const Key taken(family, key);
  std::optional<Value> value = Remove(taken);
  if (!value) return std::nullopt;
  changes_.push_back(kGone);
  PutBytes(&changes_, taken.with_family());
  return value;
}

std::optional<YoungKeys::Key> YoungKeys::FirstToSettle(Time now, uint64_t before) const {
  if (empty()) return std::nullopt;
  const Entry& first = entries_[first_];
  return first.since + kYoungFor <= now || first.number < before ? std::optional(first.key) : std::nullopt;
}

absl::Status YoungKeys::Apply(std::string_view changes) {
  Decoder decoder(changes);
  while (!decoder.done()) {
    const char kind = static_cast<char>(decoder.Byte());
    const std::string_view key = decoder.Bytes();
    const std::string_view value = kind == kGone ? std::string_view() : decoder.Bytes();
    if (!decoder.ok() || kind < kPut || kind > kGone || key.empty() || key.size() > 1 + kKeyBytesMax) {
      return absl::DataLossError("a change of a young key is broken");
    }
    if (kind == kGone) {
      Remove(ParseKey(key));
    } else {
      // The change holds over what a checkpoint said of a later moment.
      Insert(ParseKey(key), {std::string(value)}, 0).value.stored = kind == kPutOverStored;
    }
  }
  return absl::OkStatus();
}

std::string YoungKeys::AddAll(std::string_view from, size_t bytes, std::string* changes) const {
  const size_t begin = changes->size();
  for (auto it = from.empty() ? places_.begin() : places_.lower_bound(ParseKey(from)); it != places_.end(); ++it) {
    if (changes->size() - begin >= bytes) return std::string(it->first.with_family());
    AddPut(entries_[it->second], changes);
  }
  return {};
}

}  // namespace penstock::broker
