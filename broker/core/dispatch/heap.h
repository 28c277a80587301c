#ifndef PENSTOCK_BROKER_CORE_DISPATCH_HEAP_H_
#define PENSTOCK_BROKER_CORE_DISPATCH_HEAP_H_

#include <algorithm>
#include <cstdint>
#include <queue>
#include <vector>

namespace penstock::broker {

// A heap whose elements know where they stand, so that one is changed or erased without a search. T has operator<, and
// `uint32_t& place() const`: a number outside of the element, which the heap keeps up to date.
template <class T>
class Heap {
 public:
  bool empty() const { return elements_.empty(); }
  size_t size() const { return elements_.size(); }
  // The least. REQUIRES: !empty().
  const T& first() const { return elements_.front(); }

  void Insert(const T& value) {
    elements_.emplace_back();
    Sift(elements_.size() - 1, value);
  }
  // `value` replaces the element at its place.
  void Change(const T& value) { Sift(value.place(), value); }
  void Erase(uint32_t place) {
    const T last = elements_.back();
    elements_.pop_back();
    if (place < elements_.size()) Sift(place, last);
    if (elements_.capacity() > 4 * elements_.size() + kSpare) elements_.shrink_to_fit();
  }
  // In order, until `visit` returns false. The work depends on how many are visited, not on how many there are.
  template <class Visit>
  void ForEach(Visit visit) const {
    const auto later = [this](size_t a, size_t b) { return elements_[b] < elements_[a]; };
    std::priority_queue<size_t, std::vector<size_t>, decltype(later)> next(later);
    for (size_t place = 0; !empty() && visit(elements_[place]); next.pop()) {
      for (size_t child = FirstChild(place); child < EndOfChildren(place); ++child) next.push(child);
      if (next.empty()) return;
      place = next.top();
    }
  }

 private:
  static constexpr size_t kChildren = 4;
  static constexpr size_t kSpare = 64;

  static size_t FirstChild(size_t place) { return kChildren * place + 1; }
  size_t EndOfChildren(size_t place) const { return std::min(FirstChild(place + 1), elements_.size()); }
  void Set(size_t place, const T& value) {
    elements_[place] = value;
    value.place() = static_cast<uint32_t>(place);
  }
  // Moves the hole at `place` up or down to where `value` belongs, and fills it.
  void Sift(size_t place, const T& value) {
    while (place > 0 && value < elements_[(place - 1) / kChildren]) {
      Set(place, elements_[(place - 1) / kChildren]);
      place = (place - 1) / kChildren;
    }
    while (FirstChild(place) < elements_.size()) {
      const T* least = std::min_element(elements_.data() + FirstChild(place), elements_.data() + EndOfChildren(place));
      if (!(*least < value)) break;
      Set(place, *least);
      place = static_cast<size_t>(least - elements_.data());
    }
    Set(place, value);
  }

  std::vector<T> elements_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_DISPATCH_HEAP_H_
