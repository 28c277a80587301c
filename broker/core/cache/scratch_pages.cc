#include "broker/core/cache/scratch_pages.h"

#include <algorithm>

#include "common/random.h"

namespace penstock::broker {

ScratchPages::Set& ScratchPages::SetOf(uint64_t page) { return sets_[(MixBits(page) >> 32) * sets_.size() >> 32]; }

bool ScratchPages::Write(uint64_t place, std::string_view bytes) {
  for (uint64_t page = place / kPageBytes; !sets_.empty() && page < (place + bytes.size()) / kPageBytes; ++page) {
    for (Set::Way& way : SetOf(page).ways) {
      if (way.page == page) way.page = kNone;
    }
  }
  return scratch_->Write(place, bytes);
}

const char* ScratchPages::Load(uint64_t page) {
  if (sets_.empty()) sets_.resize(std::max<size_t>(1, memory_ / kPageBytes / kWays));
  auto& ways = SetOf(page).ways;
  auto way = std::find_if(ways.begin(), ways.end() - 1, [page](const Set::Way& one) { return one.page == page; });
  if (way->page != page) {
    if (way->bytes == nullptr) way->bytes = std::make_unique_for_overwrite<char[]>(kPageBytes);
    way->page = kNone;
    if (!scratch_->Read(page * kPageBytes, kPageBytes, way->bytes.get())) return nullptr;
    way->page = page;
  }
  for (; way != ways.begin(); --way) std::swap(*way, *(way - 1));
  return way->bytes.get();
}

std::string_view ScratchPages::Read(uint64_t place, size_t size) {
  if (size > kPageBytes) {
    joined_.resize(size);
    return scratch_->Read(place, size, joined_.data()) ? joined_ : std::string_view();
  }
  const char* first = Load(place / kPageBytes);
  if (first == nullptr) return {};
  const std::string_view begin = std::string_view(first, kPageBytes).substr(place % kPageBytes, size);
  if (begin.size() == size) return begin;
  joined_ = begin;
  const char* second = Load(place / kPageBytes + 1);
  return second == nullptr ? std::string_view() : joined_.append(second, size - joined_.size());
}

void ScratchPages::FreeMemory() {
  sets_ = std::vector<Set>();
  std::string().swap(joined_);
}

}  // namespace penstock::broker
