#include "broker/core/cache/young_keys.h"

#include <algorithm>
#include <utility>

#include "common/coding.h"

namespace penstock::broker {
namespace {

enum Change : char { kPut = 1, kPutOverStored = 2, kGone = 3 };

// A sweep looks at so many keys for each that it may settle.
constexpr size_t kLookedAt = 16;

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

YoungKeys::Entry::Entry(std::string_view value, uint64_t number, bool stored)
    : tag_(number << 17 | uint64_t{stored} << 16 | value.size()) {
  if (!is_small()) bytes_.large = new char[value.size()];
  value.copy(is_small() ? bytes_.small : bytes_.large, value.size());
}

YoungKeys::Range::Range(const YoungKeys& young, Family family, std::string_view begin, std::string_view end)
    : tree_(young.TreeOf(family)),
      end_(end.empty() ? Key(family, std::string(kKeyBytesMax + 1, '\xff')) : Key(family, end)),
      next_(tree_.lower_bound(Key(family, begin))) {}

size_t YoungKeys::BytesOf(const Entry& entry) {
  // Nodes of the tree are about half full.
  return 2 * sizeof(Tree::value_type) + entry.value().size();
}

void YoungKeys::AddPut(const Key& key, const Entry& entry, std::string* changes) {
  changes->push_back(entry.stored() ? kPutOverStored : kPut);
  PutBytes(changes, key.with_family());
  PutBytes(changes, entry.value());
}

const YoungKeys::Entry& YoungKeys::Insert(const Key& key, std::string_view value, bool stored, bool stays_stored,
                                          Time now) {
  if (empty()) least_number_ = next_number_;
  if (marks_.empty() || marks_.back().time + kSecond <= now) marks_.push_back({next_number_, now});
  Tree& tree = TreeOf(key.family());
  const size_t others = tree.size();
  // Tasks mostly fail in the order of their ids.
  Entry& entry = tree.try_emplace(tree.end(), key)->second;
  if (tree.size() > others) {
    ++size_;
  } else {
    bytes_ -= BytesOf(entry);
    if (stays_stored) stored = entry.stored();
  }
  entry = Entry(value, next_number_++, stored);
  bytes_ += BytesOf(entry);
  return entry;
}

std::optional<bool> YoungKeys::Erase(const Key& key) {
  Tree& tree = TreeOf(key.family());
  if (tree.empty() || key < tree.begin()->first) return std::nullopt;
  // Timers mostly go in their order.
  const auto found = tree.begin()->first < key ? tree.find(key) : tree.begin();
  if (found == tree.end()) return std::nullopt;
  const bool stored = found->second.stored();
  bytes_ -= BytesOf(found->second);
  --size_;
  tree.erase(found);
  return stored;
}

bool YoungKeys::Visit(const Key& from, absl::FunctionRef<bool(const Key&, const Entry&)> visit) const {
  for (const Tree& tree : trees_) {
    for (auto it = tree.lower_bound(from); it != tree.end(); ++it) {
      if (!visit(it->first, it->second)) return false;
    }
  }
  return true;
}

std::optional<std::string_view> YoungKeys::Find(Family family, std::string_view key) const {
  const Tree& tree = TreeOf(family);
  if (tree.empty()) return std::nullopt;
  const auto found = tree.find(Key(family, key));
  return found == tree.end() ? std::nullopt : std::optional(found->second.value());
}

void YoungKeys::Put(Family family, std::string_view key, std::string_view value, bool stored, Time now) {
  const Key put(family, key);
  AddPut(put, Insert(put, value, stored, /*stays_stored=*/true, now), &changes_);
}

bool YoungKeys::Remove(Family family, std::string_view key) {
  if (TreeOf(family).empty()) return true;
  const Key removed(family, key);
  const std::optional<bool> stored = Erase(removed);
  if (!stored) return true;
  changes_.push_back(kGone);
  PutBytes(&changes_, removed.with_family());
  return *stored;
}

bool YoungKeys::FindToSettle(Time now, uint64_t before, size_t count, std::vector<Key>* keys) {
  while (!marks_.empty() && marks_.front().time + kYoungFor <= now) marks_.pop_front();
  before = std::max(before, marks_.empty() ? next_number_ : marks_.front().number);
  if (empty() || least_number_ >= before) {
    sweep_.reset();
    return true;
  }
  // What is written during a sweep may stand behind it, but has a greater number.
  if (!sweep_) sweep_ = {before, next_number_, Key()};
  size_t looks = kLookedAt * count;
  const bool is_through = Visit(Key(sweep_->next), [&](const Key& key, const Entry& entry) {
    sweep_->next = key;
    if (keys->size() == count || looks-- == 0) return false;
    if (entry.number() < sweep_->before) {
      keys->push_back(key);
    } else {
      sweep_->least = std::min(sweep_->least, entry.number());
    }
    return true;
  });
  if (!is_through) return false;
  least_number_ = std::exchange(sweep_, std::nullopt)->least;
  return least_number_ >= before;
}

absl::Status YoungKeys::Apply(std::string_view changes) {
  Decoder decoder(changes);
  while (!decoder.done()) {
    const char kind = static_cast<char>(decoder.Byte());
    const std::string_view key = decoder.Bytes();
    const std::string_view value = kind == kGone ? std::string_view() : decoder.Bytes();
    if (!decoder.ok() || kind < kPut || kind > kGone || key.empty() || key.size() > 1 + kKeyBytesMax ||
        static_cast<uint8_t>(key.front()) >= kFamilyCount || value.size() > kValueBytesMax) {
      return absl::DataLossError("a change record of a recent key is corrupt");
    }
    if (kind == kGone) {
      Erase(ParseKey(key));
    } else {
      // The change holds over what a checkpoint said of a later moment.
      Insert(ParseKey(key), value, kind == kPutOverStored, /*stays_stored=*/false, 0);
    }
  }
  return absl::OkStatus();
}

std::string YoungKeys::AddAll(std::string_view from, size_t bytes, std::string* changes) const {
  const size_t begin = changes->size();
  std::string rest;
  Visit(from.empty() ? Key() : ParseKey(from), [&](const Key& key, const Entry& entry) {
    if (changes->size() - begin >= bytes) rest = key.with_family();
    if (rest.empty()) AddPut(key, entry, changes);
    return rest.empty();
  });
  return rest;
}

}  // namespace penstock::broker
