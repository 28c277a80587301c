#include "broker/core/cache/shelf.h"

#include <algorithm>
#include <bitset>

#include "common/crc32c.h"

namespace penstock::broker {
namespace {

// A smaller part takes as long to cut and to sort.
constexpr size_t kPartBytesMin = 256;
// A part is about so much larger than its share of the block.
constexpr size_t kPartHeadBytes = 32;
// Parts that follow each other come from all over the memory, so they are fetched this many ahead.
constexpr size_t kPartsAhead = 4;

}  // namespace

void AppendCheckedPart(const TaskBlock& block, uint32_t entry, absl::Span<const uint16_t> slots, std::string* out) {
  const size_t begin = out->size();
  out->append(kChecksumBytes, '\0');
  block.AppendPart(entry, slots, out);
  WriteBigEndian(&(*out)[begin], Crc32c(std::string_view(*out).substr(begin + kChecksumBytes)), kChecksumBytes);
}

std::shared_ptr<const TaskBlock> ParseCheckedPart(std::string_view stored) {
  Decoder decoder(stored);
  if (const uint32_t checksum = decoder.Big32(); !decoder.ok() || checksum != Crc32c(decoder.rest())) return nullptr;
  return TaskBlock::ParsePart(std::string(decoder.rest())).value_or(nullptr);
}

Shelf::Extent* Shelf::ExtentOf(uint64_t order) {
  const auto behind = std::ranges::upper_bound(extents, order, {}, &Extent::order);
  if (behind != extents.begin() && HaveOneLevel((behind - 1)->order, order)) return &*(behind - 1);
  return behind != extents.end() && HaveOneLevel(behind->order, order) ? &*behind : nullptr;
}

bool ShelfBuilder::HasRoom(size_t bytes) const {
  const size_t room = std::clamp(lanes_.size() * ScratchPages::kPageBytes, options_.bytes_min, bytes_max_);
  return parts_bytes_ + bytes <= room && rows_.size() < bytes_max_ / kPartBytesMin && parts_.size() < kShelfBlocks;
}

void ShelfBuilder::Add(const TaskBlock& block) {
  const auto number = static_cast<uint32_t>(parts_.size());
  blocks_[block.id()] = {place_, number, static_cast<uint32_t>(slots_.size()), block.slot_count()};
  const TaskBlock::SlotIndex slots = block.IndexSlots();
  const size_t first_row = rows_.size();
  std::string& parts = parts_.emplace_back();
  parts.reserve(block.body().size() + kPartHeadBytes * block.entries().size());
  std::bitset<LaneEntry::kFifoLevel + 1> levels;
  for (uint32_t i = 0; i < block.entries().size(); ++i) {
    const LaneEntry entry(block.entry(i).lane, block.entry(i).lane_key(), i);
    levels[entry.level] = true;
    if (lanes_.size() < bytes_max_ / ScratchPages::kPageBytes) lanes_.insert(entry.lane);
    const size_t begin = parts.size();
    AppendCheckedPart(block, i, slots.Of(i), &parts);
    rows_.push_back(
        {OrderOf(entry, number), static_cast<uint32_t>(begin), static_cast<uint32_t>(parts.size() - begin)});
  }
  levels_ += levels.count();
  parts_bytes_ += parts.size();
  for (uint32_t slot = 0; slot < block.slot_count(); ++slot) {
    slots_.push_back(rows_[first_row + block.entry_of(slot)].order);
  }
}

void ShelfBuilder::AddToExtents(size_t row, uint64_t offset) {
  std::vector<Shelf::Extent>& extents = shelf_.extents;
  const uint64_t order = rows_[row].order;
  if (row == 0 || extents.back().size >= options_.extent_bytes || !HaveOneLevel(extents.back().order, order)) {
    extents.push_back(
        {.order = order, .first_row = static_cast<uint32_t>(row), .offset = static_cast<uint32_t>(offset)});
  }
  Shelf::Extent& extent = extents.back();
  if (extent.rows == 0 || !HaveOneLane(rows_[row - 1].order, order)) ++extent.lanes;
  ++extent.rows;
  extent.size += rows_[row].size;
}

void ShelfBuilder::Close() {
  is_closed_ = true;
  std::sort(rows_.begin(), rows_.end(), [](const Row& a, const Row& b) { return a.order < b.order; });
  shelf_.rows = static_cast<uint32_t>(rows_.size());
  uint64_t offset = kRowBytes * rows_.size() + kOrderBytes * slots_.size();
  unwritten_.reserve(offset);
  for (size_t i = 0; i < rows_.size(); ++i) {
    if (i % kRowsPerMark == 0) shelf_.marks.push_back(rows_[i].order);
    AddToExtents(i, offset);
    PutBig64(&unwritten_, rows_[i].order);
    PutBig64(&unwritten_, offset << 32 | rows_[i].size);
    offset += rows_[i].size;
  }
  for (const uint64_t order : slots_) PutBig64(&unwritten_, order);
}

std::string_view ShelfBuilder::PartOf(const Row& row) const {
  return std::string_view(parts_[BlockOfOrder(row.order)]).substr(row.offset, row.size);
}

bool ShelfBuilder::WritePages(ScratchPages& file) {
  const size_t size = unwritten_.size() - unwritten_.size() % ScratchPages::kPageBytes;
  const bool written = file.Write(place_ + shelf_.size, std::string_view(unwritten_).substr(0, size));
  shelf_.size += size;
  unwritten_.erase(0, size);
  return written;
}

bool ShelfBuilder::Write(ScratchPages& file, size_t bytes) {
  for (const uint64_t end = shelf_.size + bytes; next_row_ < rows_.size(); ++next_row_) {
    if (unwritten_.size() >= options_.write_bytes && !WritePages(file)) return false;
    if (shelf_.size >= end) return true;
    if (next_row_ + kPartsAhead < rows_.size()) FetchParts(PartOf(rows_[next_row_ + kPartsAhead]));
    unwritten_ += PartOf(rows_[next_row_]);
  }
  unwritten_.append(ScratchPages::kPageBytes - 1, '\0');  // fills the last page
  return WritePages(file);
}

}  // namespace penstock::broker
