#ifndef PENSTOCK_BROKER_CORE_DISPATCH_MIN_SET_H_
#define PENSTOCK_BROKER_CORE_DISPATCH_MIN_SET_H_

#include <memory>

#include "absl/container/btree_set.h"

namespace penstock::broker {

// Of a million lanes that wait by age most come at the back and go at the front, which needs no search.
template <class T>
void InsertMostlyLast(absl::btree_set<T>& set, const T& value) {
  set.insert(set.end(), value);
}
template <class T>
void EraseMostlyFirst(absl::btree_set<T>& set, const T& value) {
  if (!set.empty() && *set.begin() == value) {
    set.erase(set.begin());
  } else {
    set.erase(value);
  }
}

// An ordered set that is mostly asked for its least element and mostly has no other: that one stands in the set itself,
// so a set of one costs no allocation, and 8 bytes beside the element. T() stands for none and is never an element.
template <class T>
class MinSet {
 public:
  bool empty() const { return first_ == T(); }
  // REQUIRES: !empty().
  const T& first() const { return first_; }

  void Insert(const T& value) {
    if (empty()) {
      first_ = value;
      return;
    }
    if (rest_ == nullptr) rest_ = std::make_unique<absl::btree_set<T>>();
    if (value < first_) {
      rest_->insert(first_);
      first_ = value;
    } else {
      InsertMostlyLast(*rest_, value);
    }
  }
  void Erase(const T& value) {
    if (empty()) return;
    if (value < first_ || first_ < value) {
      if (rest_ != nullptr) EraseMostlyFirst(*rest_, value);
    } else if (rest_ == nullptr || rest_->empty()) {
      first_ = T();
    } else {
      first_ = *rest_->begin();
      rest_->erase(rest_->begin());
    }
  }
  // In order, until `visit` returns false.
  template <class Visit>
  void ForEach(Visit visit) const {
    if (empty() || !visit(first_) || rest_ == nullptr) return;
    for (const T& value : *rest_) {
      if (!visit(value)) return;
    }
  }

 private:
  T first_ = T();
  std::unique_ptr<absl::btree_set<T>> rest_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_DISPATCH_MIN_SET_H_
