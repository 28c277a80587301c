#include "broker/core/state/lane_runs.h"

#include <algorithm>
#include <cstring>
#include <new>
#include <string_view>

#include "common/coding.h"

namespace penstock::broker {
namespace {

constexpr uint32_t kRunBytesMax = 5 * kVarintBytesMax;

char* WriteSigned(char* out, uint64_t difference) { return WriteVarint(out, ZigZag(static_cast<int64_t>(difference))); }

char* PutRun(char* out, const FreshRun& run, const FreshRun& base) {
  out = WriteSigned(out, run.block.value() - base.block.value());
  out = WriteSigned(out, static_cast<uint64_t>(run.since) - static_cast<uint64_t>(base.since));
  out = WriteVarint(out, run.entry_and_count());
  out = WriteVarint(out, run.position);
  return WriteVarint(out, run.kind ^ base.kind);
}

FreshRun GetRun(Decoder& decoder, const FreshRun& base) {
  FreshRun run;
  run.block = BlockId(base.block.value() + static_cast<uint64_t>(decoder.Signed()));
  run.since = static_cast<Time>(static_cast<uint64_t>(base.since) + static_cast<uint64_t>(decoder.Signed()));
  run.set_entry_and_count(decoder.Varint());
  run.position = static_cast<uint16_t>(decoder.Varint());
  run.kind = static_cast<uint32_t>(decoder.Varint()) ^ base.kind;
  return run;
}

}  // namespace

// --- packed runs ---

PackedRuns::PackedRuns(absl::Span<const FreshRun> runs) {
  if (runs.empty()) return;
  const auto packed = std::make_unique_for_overwrite<char[]>(kRunBytesMax * runs.size());
  char* end = PutRun(packed.get(), runs.front(), FreshRun());
  for (const FreshRun& run : runs.subspan(1)) end = PutRun(end, run, runs.front());
  Append({packed.get(), end}, static_cast<uint32_t>(runs.size()));
}

void PackedRuns::Append(std::string_view packed, uint32_t runs) {
  const auto size = static_cast<uint32_t>(packed.size());
  Reserve(size);
  packed.copy(row_->bytes() + row_->end, size);
  row_->end += size;
  row_->count += runs;
}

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
  Append({packed, PutRun(packed, run, first)}, 1);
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

void PackedRuns::Encode(std::string* out) const {
  PutVarint(out, size());
  if (row_ == nullptr) return;
  const std::string_view bytes(row_->bytes(), row_->end);
  Decoder behind_base(bytes);
  if (row_->begin != 0) GetRun(behind_base, FreshRun());
  const std::string_view base = bytes.substr(0, bytes.size() - behind_base.rest().size());
  PutVarint(out, base.size());
  PutVarint(out, base.size() + bytes.size() - row_->begin);
  out->append(base).append(bytes.substr(row_->begin));
}

std::optional<PackedRuns> PackedRuns::Decode(Decoder& decoder) {
  const uint64_t count = decoder.Varint();
  if (count == 0) return PackedRuns();
  const uint64_t base_bytes = decoder.Varint();
  const std::string_view bytes = decoder.Bytes();
  Decoder check(bytes);
  if (base_bytes != 0) GetRun(check, FreshRun());
  if (bytes.size() - check.rest().size() != base_bytes) return std::nullopt;
  for (uint64_t i = 0; i < count && check.ok(); ++i) GetRun(check, FreshRun());
  if (!check.ok() || !check.done()) return std::nullopt;
  PackedRuns runs;
  runs.Append(bytes, static_cast<uint32_t>(count));
  runs.row_->begin = static_cast<uint32_t>(base_bytes);
  return runs;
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
  more_->next = PackedRuns(runs);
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

void LaneRuns::EncodeBehindFront(std::string* out) const {
  const PackedRuns none;
  (more_ == nullptr ? none : more_->next).Encode(out);
  back_.Encode(out);
}

void LaneRuns::Restore(const FreshRun& front, PackedRuns next, uint64_t segment_begin, uint64_t segment_end,
                       uint64_t segment_deleted, PackedRuns back) {
  *this = LaneRuns();
  if (segment_end != 0) {
    More& more = MakeMore();
    more.begin = segment_begin;
    more.end = segment_end;
    more.deleted = segment_deleted;
  }
  front_ = front;
  if (!next.empty()) MakeMore().next = std::move(next);
  back_ = std::move(back);
  if (!has_front()) Advance();
}

}  // namespace penstock::broker
