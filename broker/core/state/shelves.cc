#include "broker/core/state/shelves.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "broker/storage/envelope.h"
#include "common/coding.h"
#include "common/crc32c.h"

namespace penstock::broker {
namespace {

// A shelf is read and written in one go, while nobody is served. So it grows beyond the least size only as long as its
// lanes have less than a page each: the heads of lanes drift apart, and then a read serves one lane alone.
constexpr size_t kShelfBytesMin = 4 << 20;
constexpr size_t kShelfBytesMax = 16 << 20;
constexpr size_t kShelfParts = 1 << 16;
constexpr size_t kShelfBlocks = 1 << 12;
// How many shelves ahead a block counts as next.
constexpr size_t kNearShelves = 16;
// A shelf is written in pieces that stay in the processor's cache.
constexpr size_t kWriteBytes = 64 * ScratchPages::kPageBytes;
constexpr size_t kChecksumBytes = 4;
// A part is about so much larger than its share of the block.
constexpr size_t kPartHeadBytes = 32;
constexpr size_t kOrderBytes = 8;
constexpr size_t kRowBytes = 16;
constexpr size_t kRowsPerMark = 64;
// With less than the least, a page serves many lanes.
constexpr size_t kPieceBytesMin = 768;
constexpr size_t kPieceBytesMax = 8 << 10;
// Where a shelf has left the kernel's cache, its first reader fetches this much for the others.
constexpr uint64_t kExtentBytes = 512 << 10;

struct StoredRow {
  explicit StoredRow(std::string_view row) : StoredRow(Decoder(row)) {}
  explicit StoredRow(Decoder row) : order(row.Big64()), offset(row.Big32()), size(row.Big32()) {}
  uint64_t order;
  uint64_t offset;
  uint64_t size;
};

uint64_t OrderOf(LaneEntry entry, uint64_t block) {
  return uint64_t{entry.level} << 60 | uint64_t{entry.lane.value()} << 28 | block << 16 | entry.number;
}

size_t BlockOfOrder(uint64_t order) { return (order >> 16) % kShelfBlocks; }

LaneEntry EntryOfOrder(uint64_t order) {
  LaneEntry entry;
  entry.level = static_cast<uint8_t>(order >> 60);
  entry.lane = LaneId(static_cast<uint32_t>(order >> 28));
  entry.number = static_cast<uint16_t>(order);
  return entry;
}

// Null: it is damaged, or another part.
Shelves::Block OpenPart(std::string_view stored, BlockId block, LaneEntry entry) {
  Decoder decoder(stored);
  if (const uint32_t checksum = decoder.Big32(); !decoder.ok() || checksum != Crc32c(decoder.rest())) return nullptr;
  auto part = TaskBlock::ParsePart(std::string(decoder.rest()));
  if (!part.ok() || (*part)->id() != block) return nullptr;
  return (*part)->entry_of((*part)->part_slots().front()) == entry.number ? *std::move(part) : nullptr;
}

}  // namespace

BlockId Shelves::Piece::next_block() const {
  Decoder part(std::string_view(bytes).substr(next_part));
  part.Raw(kChecksumBytes);
  return BlockId(part.Varint());  // a part begins with it
}

std::string_view Shelves::Piece::TakeNext() {
  const size_t size = StoredRow(std::string_view(bytes).substr(kRowBytes * next_row++)).size;
  return std::string_view(bytes).substr(std::exchange(next_part, next_part + size), size);
}

std::string_view Shelves::Piece::Find(uint64_t order) {
  next_row = 0;
  next_part = kRowBytes * rows;
  while (next_row < rows) {
    const bool found = StoredRow(std::string_view(bytes).substr(kRowBytes * next_row)).order == order;
    const std::string_view part = TakeNext();
    if (found) return part;
  }
  return {};
}

// Cuts blocks into parts while they are in the processor's cache, and writes the parts in their order.
class Shelves::Builder {
 public:
  const std::vector<std::pair<BlockId, Place>>& blocks() const { return blocks_; }
  bool HasRoom(size_t bytes) const {
    const size_t room = std::clamp(lanes_.size() * ScratchPages::kPageBytes, kShelfBytesMin, kShelfBytesMax);
    return parts_bytes_ + bytes <= room && rows_.size() < kShelfParts && blocks_.size() < kShelfBlocks;
  }

  void Add(const TaskBlock& block) {
    const auto number = static_cast<uint32_t>(blocks_.size());
    blocks_.push_back({block.id(), {0, number, static_cast<uint32_t>(slots_.size()), block.slot_count()}});
    const TaskBlock::SlotIndex slots = block.IndexSlots();
    const size_t first_row = rows_.size();
    std::string& parts = parts_.emplace_back();
    parts.reserve(block.body().size() + kPartHeadBytes * block.entries().size());
    for (uint32_t i = 0; i < block.entries().size(); ++i) {
      const TaskBlock::Entry& entry = block.entry(i);
      if (lanes_.size() < kShelfBytesMax / ScratchPages::kPageBytes) lanes_.insert(entry.lane);
      const size_t begin = parts.size();
      parts.append(kChecksumBytes, '\0');
      block.AppendPart(i, slots.Of(i), &parts);
      WriteBigEndian(&parts[begin], Crc32c(std::string_view(parts).substr(begin + kChecksumBytes)), kChecksumBytes);
      rows_.push_back({OrderOf({entry.lane, entry.lane_key(), i}, number), static_cast<uint32_t>(begin),
                       static_cast<uint32_t>(parts.size() - begin)});
    }
    parts_bytes_ += parts.size();
    for (uint32_t slot = 0; slot < block.slot_count(); ++slot) {
      slots_.push_back(rows_[first_row + block.entry_of(slot)].order);
    }
  }

  // False: the file has not taken all of it. The shelf's size says how far it may have come.
  bool Write(ScratchPages& file, uint64_t place, Shelf* shelf) {
    std::sort(rows_.begin(), rows_.end(), [](const Row& a, const Row& b) { return a.order < b.order; });
    shelf->blocks = static_cast<uint32_t>(blocks_.size());
    shelf->rows = static_cast<uint32_t>(rows_.size());
    std::string out;
    uint64_t offset = kRowBytes * rows_.size() + kOrderBytes * slots_.size();
    for (size_t i = 0; i < rows_.size(); ++i) {
      if (i % kRowsPerMark == 0) shelf->marks.push_back(rows_[i].order);
      PutBig64(&out, rows_[i].order);
      PutBig64(&out, offset << 32 | rows_[i].size);
      offset += rows_[i].size;
    }
    for (const uint64_t order : slots_) PutBig64(&out, order);
    const auto write_pages = [&] {
      const size_t size = out.size() - out.size() % ScratchPages::kPageBytes;
      const bool written = file.Write(place + shelf->size, std::string_view(out).substr(0, size));
      shelf->size += size;
      out.erase(0, size);
      return written;
    };
    for (const Row& row : rows_) {
      if (out.size() >= kWriteBytes && !write_pages()) return false;
      out.append(parts_[BlockOfOrder(row.order)], row.offset, row.size);
    }
    out.append(ScratchPages::kPageBytes - 1, '\0');  // fills the last page
    return write_pages();
  }

 private:
  struct Row {
    uint64_t order = 0;
    uint32_t offset = 0;  // in its block's parts
    uint32_t size = 0;
  };

  std::vector<std::pair<BlockId, Place>> blocks_;
  std::vector<Row> rows_;
  std::vector<uint64_t> slots_;
  // Each block has a string of its own, so that nothing is copied as the shelf grows.
  std::vector<std::string> parts_;
  size_t parts_bytes_ = 0;
  absl::flat_hash_set<LaneId> lanes_;  // as many as make a difference
};

void Shelves::Collect(BlockId from, absl::FunctionRef<bool(BlockId)> is_removed, Builder* builder) const {
  const std::string begin = keys_.Block(from);
  // What cannot be read is reported when its turn comes.
  (void)store_.Scan(Family::kBlocks, begin, {}, [&](std::string_view key, std::string_view value) {
    if (!builder->HasRoom(value.size())) return false;
    const auto body = OpenValue(key, value);
    const auto block = body.ok() ? TaskBlock::Parse(std::string(*body)) : body.status();
    if (!block.ok() || Has((*block)->id())) return false;
    if (!is_removed((*block)->id())) builder->Add(**block);
    return true;
  });
}

void Shelves::Fill(const Block& block, absl::FunctionRef<bool(BlockId)> is_removed) {
  if (!file_.exists() || Has(block->id())) return;
  const uint64_t begin = shelves_.empty() ? 0 : shelves_.rbegin()->first + shelves_.rbegin()->second.size;
  // While the disk is short, every read of a block comes here. One page finds that out before a shelf is built in vain.
  if (!file_.Write(begin, std::string(ScratchPages::kPageBytes, '\0'))) return Clear();
  Builder builder;
  if (IsNext(block->id())) Collect(next_, is_removed, &builder);
  if (builder.blocks().empty()) {
    builder.Add(*block);
    Collect(BlockId(block->id().value() + 1), is_removed, &builder);
  }
  next_ = BlockId(builder.blocks().back().first.value() + 1);
  near_end_ = BlockId(next_.value() + kNearShelves * builder.blocks().size());
  // The kernel can then give the blocks' pages to the shelf, and does not hold the backlog twice.
  store_.Uncache(Family::kBlocks, keys_.Block(builder.blocks().front().first), keys_.Block(next_));
  if (!builder.Write(file_, begin, &shelves_[begin])) return Clear();
  for (auto [id, place] : builder.blocks()) {
    place.shelf = begin;
    blocks_[id] = place;
  }
}

std::string_view Shelves::FindRows(uint64_t place, const Shelf& shelf, uint64_t order) {
  const auto mark = std::upper_bound(shelf.marks.begin(), shelf.marks.end(), order);
  if (mark == shelf.marks.begin()) return {};
  const size_t first = kRowsPerMark * static_cast<size_t>(mark - shelf.marks.begin() - 1);
  std::string_view rows = file_.Read(place + kRowBytes * first, kRowBytes * std::min(kRowsPerMark, shelf.rows - first));
  for (size_t count = rows.size() / kRowBytes; count > 1; count -= count / 2) {
    const std::string_view upper = rows.substr(count / 2 * kRowBytes);
    if (Decoder(upper).Big64() <= order) rows = upper;
  }
  return Decoder(rows).Big64() == order ? rows : std::string_view();
}

std::string_view Shelves::FindPart(uint64_t place, uint64_t order) {
  const LaneId lane = EntryOfOrder(order).lane;
  if (const auto kept = pieces_.find(lane); kept != pieces_.end() && kept->second.shelf == place) {
    const std::string_view part = kept->second.Find(order);
    if (!part.empty()) return part;
  }
  Shelf& shelf = shelves_.at(place);
  const std::string_view rows = FindRows(place, shelf, order);
  if (rows.empty()) return {};
  const StoredRow first(rows);
  size_t taken = kRowBytes;
  size_t size = first.size;
  for (; taken < rows.size(); taken += kRowBytes) {
    const StoredRow row(rows.substr(taken));
    if (EntryOfOrder(row.order).lane != lane || size + row.size > kPieceBytesMax) break;
    size += row.size;
  }
  // Rows have no checksum.
  if (first.offset + size > shelf.size) return {};
  const uint64_t extent = first.offset / kExtentBytes;
  if (const uint64_t bit = uint64_t{1} << extent % 64;
      (std::exchange(shelf.expected, shelf.expected | bit) & bit) == 0) {
    file_.Expect(place + extent * kExtentBytes, kExtentBytes);
  }
  if (taken == kRowBytes || size < kPieceBytesMin) return file_.Read(place + first.offset, first.size);
  return ReadPiece(place, rows.substr(0, taken), first.offset, size);
}

std::string_view Shelves::ReadPiece(uint64_t place, std::string_view rows, uint64_t offset, size_t size) {
  // Pieces of lanes that have run empty go no other way.
  if (pieces_bytes_ > pieces_bytes_max_) ForgetPieces();
  std::string bytes(rows.size() + size, '\0');
  rows.copy(bytes.data(), rows.size());
  if (!file_.ReadPast(place + offset, size, bytes.data() + rows.size())) return {};
  const StoredRow first(rows);
  Piece& piece = pieces_[EntryOfOrder(first.order).lane];
  pieces_bytes_ = pieces_bytes_ - piece.bytes.size() + bytes.size();
  piece = {place, rows.size() / kRowBytes, std::move(bytes)};
  return piece.Find(first.order);
}

void Shelves::ForgetPieces() {
  pieces_.clear();
  pieces_bytes_ = 0;
}

Shelves::Block Shelves::Read(BlockId block, LaneEntry entry) {
  const auto found = blocks_.find(block);
  if (found == blocks_.end()) return nullptr;
  Block part = OpenPart(FindPart(found->second.shelf, OrderOf(entry, found->second.number)), block, entry);
  if (part == nullptr) Clear();
  return part;
}

Shelves::Block Shelves::ReadNext(BlockId block, LaneEntry entry) {
  const auto piece = pieces_.find(entry.lane);
  if (piece == pieces_.end() || piece->second.next_block() != block) return nullptr;
  return OpenPart(piece->second.TakeNext(), block, entry);
}

std::optional<LaneEntry> Shelves::EntryOf(BlockId block, uint32_t slot) {
  const auto found = blocks_.find(block);
  if (found == blocks_.end() || slot >= found->second.slots) return std::nullopt;
  const Place& place = found->second;
  const uint64_t slots = place.shelf + kRowBytes * shelves_.at(place.shelf).rows;
  Decoder table(file_.Read(slots + kOrderBytes * (place.first_slot + slot), kOrderBytes));
  const uint64_t order = table.Big64();
  if (!table.ok()) return Clear(), std::nullopt;
  return EntryOfOrder(order);
}

void Shelves::Remove(BlockId block) {
  const auto found = blocks_.find(block);
  if (found == blocks_.end()) return;
  const auto shelf = shelves_.find(found->second.shelf);
  blocks_.erase(found);
  if (--shelf->second.blocks > 0) return;
  file_.Free(shelf->first, shelf->second.size);
  // The next shelf takes the place of the last one.
  if (const auto next = shelves_.erase(shelf); next == shelves_.end()) ForgetPieces();
  if (shelves_.empty()) file_.FreeMemory();
}

void Shelves::Clear() {
  for (const auto& [place, shelf] : shelves_) file_.Free(place, shelf.size);
  shelves_.clear();
  blocks_.clear();
  near_end_ = BlockId();
  ForgetPieces();
  file_.FreeMemory();
}

}  // namespace penstock::broker
