#include "broker/core/state/lane_runs.h"

#include <algorithm>
#include <cstring>
#include <new>
#include <string_view>

#include "common/coding.h"

namespace penstock::broker {
namespace {

// Five numbers of at most ten bytes.
constexpr uint32_t kRunBytesMax = 50;

char* WriteVarint(char* out, uint64_t value) {
  for (; value >= 0x80; value >>= 7) *out++ = static_cast<char>(value | 0x80);
  *out++ = static_cast<char>(value);
  return out;
}

char* WriteSigned(char* out, uint64_t difference) {
  return WriteVarint(out, difference << 1 ^ static_cast<uint64_t>(static_cast<int64_t>(difference) >> 63));
}

char* PutRun(char* out, const FreshRun& run, const FreshRun& base) {
  out = WriteSigned(out, run.block.value() - base.block.value());
  out = WriteSigned(out, static_cast<uint64_t>(run.since) - static_cast<uint64_t>(base.since));
  out = WriteVarint(out, run.entry);
  out = WriteVarint(out, run.position);
  return WriteVarint(out, run.kind ^ base.kind);
}

FreshRun GetRun(Decoder& decoder, const FreshRun& base) {
  FreshRun run;
  run.block = BlockId(base.block.value() + static_cast<uint64_t>(decoder.Signed()));
  run.since = static_cast<Time>(static_cast<uint64_t>(base.since) + static_cast<uint64_t>(decoder.Signed()));
  run.entry = static_cast<uint16_t>(decoder.Varint());
  run.position = static_cast<uint16_t>(decoder.Varint());
  run.kind = static_cast<uint32_t>(decoder.Varint()) ^ base.kind;
  return run;
}

}  // namespace

// --- packed runs ---

void PackedRuns::Reserve(uint32_t bytes) {
  const uint32_t used = row_ == nullptr ? 0 : row_->end;
  if (row_ != nullptr && row_->capacity - used >= bytes) return;
  // A little ahead of what is there: most rows stay short. In steps of 16 bytes, as allocators do.
  constexpr uint32_t kStep = 16;
  const uint32_t capacity = (used + used / 4 + bytes + kStep - 1) / kStep * kStep;
  std::unique_ptr<Row, Free> larger(new (::operator new(sizeof(Row) + capacity)) Row);
  if (row_ != nullptr) {
    *larger = *row_;
    std::memcpy(larger->bytes(), row_->bytes(), used);
  }
  larger->capacity = capacity;
  row_ = std::move(larger);
}

void PackedRuns::PushBack(const FreshRun& run) {
  FreshRun first;
  if (row_ != nullptr) {
    Decoder decoder({row_->bytes(), row_->end});
    first = GetRun(decoder, first);
  }
  char packed[kRunBytesMax];
  const auto size = static_cast<uint32_t>(PutRun(packed, run, first) - packed);
  Reserve(size);
  std::memcpy(row_->bytes() + row_->end, packed, size);
  row_->end += size;
  ++row_->count;
}

FreshRun PackedRuns::PopFront() {
  Decoder decoder({row_->bytes(), row_->end});
  FreshRun run = GetRun(decoder, FreshRun());
  if (row_->begin != 0) {
    decoder = Decoder({row_->bytes() + row_->begin, row_->end - row_->begin});
    run = GetRun(decoder, run);
  }
  row_->begin = row_->end - static_cast<uint32_t>(decoder.rest().size());
  if (--row_->count == 0) row_ = nullptr;
  return run;
}

void PackedRuns::Visit(absl::FunctionRef<void(const FreshRun&)> visit) const {
  if (row_ == nullptr) return;
  Decoder decoder({row_->bytes(), row_->end});
  const FreshRun first = GetRun(decoder, FreshRun());
  if (row_->begin == 0) {
    visit(first);
  } else {
    decoder = Decoder({row_->bytes() + row_->begin, row_->end - row_->begin});
  }
  while (!decoder.done()) visit(GetRun(decoder, first));
}

// --- a lane's runs ---

void LaneRuns::Append(const FreshRun& run) {
  if (empty()) {
    front_ = run;
  } else {
    back_.PushBack(run);
  }
}

bool LaneRuns::ShouldSpill() const { return back_.size() >= kSegmentRuns; }

std::vector<FreshRun> LaneRuns::SpillBack() {
  ++MakeMore().end;
  std::vector<FreshRun> runs;
  runs.reserve(back_.size());
  back_.Visit([&](const FreshRun& run) { runs.push_back(run); });
  back_ = PackedRuns();
  return runs;
}

void LaneRuns::Pop() {
  front_ = FreshRun();
  Advance();
}

void LaneRuns::LoadSegment(const std::vector<FreshRun>& runs) {
  for (const FreshRun& run : runs) more_->next.PushBack(run);
  ++more_->begin;
  Advance();
}

LaneRuns::More& LaneRuns::MakeMore() {
  if (more_ == nullptr) more_ = std::make_unique<More>();
  return *more_;
}

void LaneRuns::Advance() {
  if (more_ == nullptr || more_->next.empty()) {
    if (back_.empty() || segment_begin() < segment_end()) return;
    if (back_.size() == 1) {
      front_ = back_.PopFront();
      return;
    }
    MakeMore().next = std::exchange(back_, PackedRuns());
  }
  front_ = more_->next.PopFront();
  if (more_->next.empty() && more_->end == 0) more_ = nullptr;
}

FreshRun LaneRuns::newest() const {
  FreshRun newest = front_;
  const auto take = [&](const FreshRun& run) { newest = run; };
  if (!back_.empty()) {
    back_.Visit(take);
  } else if (more_ != nullptr) {
    more_->next.Visit(take);
  }
  return newest;
}

void LaneRuns::VisitFirst(absl::FunctionRef<void(const FreshRun&)> visit) const {
  if (has_front()) visit(front_);
  if (more_ != nullptr) more_->next.Visit(visit);
}

void LaneRuns::VisitBack(absl::FunctionRef<void(const FreshRun&)> visit) const { back_.Visit(visit); }

void LaneRuns::Restore(const std::vector<FreshRun>& first, uint64_t segment_begin, uint64_t segment_end,
                       uint64_t segment_deleted, const std::vector<FreshRun>& back) {
  *this = LaneRuns();
  if (segment_end != 0) {
    More& more = MakeMore();
    more.begin = segment_begin;
    more.end = segment_end;
    more.deleted = segment_deleted;
  }
  if (!first.empty()) front_ = first.front();
  for (size_t i = 1; i < first.size(); ++i) MakeMore().next.PushBack(first[i]);
  for (const FreshRun& run : back) back_.PushBack(run);
  if (!has_front()) Advance();
}

}  // namespace penstock::broker
