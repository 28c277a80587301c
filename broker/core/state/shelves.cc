#include "broker/core/state/shelves.h"

#include <algorithm>

#include "broker/storage/envelope.h"
#include "common/coding.h"
#include "common/crc32c.h"
#include "common/random.h"

namespace penstock::broker {
namespace {

// Of a shelf: so much is read and written in one go, while nobody is served.
constexpr size_t kShelfBytes = 4 << 20;
constexpr size_t kShelfBlocks = 4'096;
// How many shelves ahead a block counts as next.
constexpr size_t kNearShelves = 16;
// In front of each part: its size, and its checksum.
constexpr size_t kPartHead = 8;
// In a table: for each entry, and for each slot.
constexpr size_t kEntryBytes = 8;
constexpr size_t kSlotBytes = 2;
constexpr size_t kPageBytes = 1 << 10;
constexpr size_t kPages = 8'192;

struct Piece {
  LaneId lane;
  uint32_t block = 0;  // its number on the shelf
  uint32_t entry = 0;
  uint32_t begin = 0;  // of its part

  uint64_t order() const { return uint64_t{lane.value()} << 32 | block << 16 | entry; }
};

}  // namespace

std::vector<Shelves::Block> Shelves::Collect(std::vector<Block> blocks, BlockId from,
                                             absl::FunctionRef<bool(BlockId)> is_removed) const {
  size_t bytes = 0;
  for (const Block& block : blocks) bytes += block->body().size();
  const std::string begin = keys_.Block(from);
  // What cannot be read is reported when its turn comes.
  (void)store_.Scan(Family::kBlocks, begin, {}, [&](std::string_view key, std::string_view value) {
    if (bytes + value.size() > kShelfBytes || blocks.size() == kShelfBlocks) return false;
    const auto body = OpenValue(key, value);
    const auto block = body.ok() ? TaskBlock::Parse(std::string(*body)) : body.status();
    if (!block.ok() || Has((*block)->id())) return false;
    if (is_removed((*block)->id())) return true;
    bytes += value.size();
    blocks.push_back(*block);
    return true;
  });
  return blocks;
}

void Shelves::Fill(const Block& block, absl::FunctionRef<bool(BlockId)> is_removed) {
  if (scratch_ == nullptr || Has(block->id())) return;
  std::vector<Block> blocks;
  if (IsNext(block->id())) blocks = Collect({}, next_, is_removed);
  if (blocks.empty()) blocks = Collect({block}, BlockId(block->id().value() + 1), is_removed);
  next_ = BlockId(blocks.back()->id().value() + 1);
  near_end_ = BlockId(next_.value() + kNearShelves * blocks.size());
  std::vector<TaskBlock::SlotIndex> slots;
  std::vector<Piece> pieces;
  std::vector<uint32_t> tables;
  size_t parts = 0;  // where they begin
  for (uint32_t i = 0; i < blocks.size(); ++i) {
    const auto& entries = blocks[i]->entries();
    for (uint32_t entry = 0; entry < entries.size(); ++entry) pieces.push_back({entries[entry].lane, i, entry});
    slots.push_back(blocks[i]->IndexSlots());
    tables.push_back(static_cast<uint32_t>(parts));
    parts += kEntryBytes * (entries.size() + (kSlotBytes * blocks[i]->slot_count() + kEntryBytes - 1) / kEntryBytes);
  }
  std::sort(pieces.begin(), pieces.end(), [](const Piece& a, const Piece& b) { return a.order() < b.order(); });
  buffer_.assign(parts, '\0');
  const auto put = [this](size_t at, uint64_t number, int bytes) { WriteBigEndian(&buffer_[at], number, bytes); };
  for (uint32_t i = 0; i < blocks.size(); ++i) {
    const size_t begin = tables[i] + kEntryBytes * blocks[i]->entries().size();
    for (uint32_t slot = 0; slot < blocks[i]->slot_count(); ++slot) {
      put(begin + kSlotBytes * slot, blocks[i]->entry_of(slot), kSlotBytes);
    }
  }
  for (Piece& piece : pieces) {
    const size_t begin = buffer_.size();
    piece.begin = static_cast<uint32_t>(begin);
    buffer_.append(kPartHead, '\0');
    blocks[piece.block]->AppendPart(piece.entry, slots[piece.block].Of(piece.entry), &buffer_);
    const std::string_view part = std::string_view(buffer_).substr(begin + kPartHead);
    put(begin, static_cast<uint32_t>(part.size()), 4);
    put(begin + 4, Crc32c(part), 4);
  }
  size_t lane_end = buffer_.size();
  for (size_t i = pieces.size(); i-- > 0;) {
    const Piece& piece = pieces[i];
    const size_t at = tables[piece.block] + kEntryBytes * piece.entry;
    put(at, piece.begin, 4);
    put(at + 4, lane_end - piece.begin, 4);
    if (i > 0 && pieces[i - 1].lane != piece.lane) lane_end = piece.begin;
  }
  const uint64_t place = shelves_.empty() ? 0 : shelves_.rbegin()->first + shelves_.rbegin()->second.size;
  if (!scratch_->Write(place, buffer_)) return Clear();
  pages_.resize(kPages);
  // Other shelves may have stood here.
  for (Page& page : pages_) {
    if (page.place >= place) page.place = UINT64_MAX;
  }
  shelves_[place] = {buffer_.size(), static_cast<uint32_t>(blocks.size())};
  for (uint32_t i = 0; i < blocks.size(); ++i) {
    blocks_[blocks[i]->id()] = {place, tables[i], static_cast<uint32_t>(blocks[i]->entries().size()),
                                blocks[i]->slot_count()};
  }
}

Decoder Shelves::ReadTable(const Place& place, size_t offset) {
  offset += place.table;
  const size_t begin = offset - offset % kPageBytes;
  Page& page = pages_[(MixBits(place.shelf) + begin / kPageBytes) % kPages];
  if (page.place != place.shelf + begin) {
    page.place = UINT64_MAX;
    page.bytes.resize(std::min<uint64_t>(kPageBytes, shelves_.at(place.shelf).size - begin));
    if (!scratch_->Read(place.shelf + begin, page.bytes.size(), page.bytes.data())) return Decoder("");
    page.place = place.shelf + begin;
  }
  return Decoder(std::string_view(page.bytes).substr(offset - begin));
}

std::vector<Shelves::Block> Shelves::Read(BlockId block, uint32_t entry, size_t bytes) {
  const Place place = blocks_.at(block);
  std::vector<Block> parts;
  if (entry >= place.entries) return parts;
  Decoder table = ReadTable(place, kEntryBytes * entry);
  const uint64_t at = place.shelf + table.Big32();
  const size_t reach = table.Big32();
  if (reach < kPartHead) return Clear(), parts;
  buffer_.resize(std::min(bytes, reach));
  if (!scratch_->Read(at, buffer_.size(), buffer_.data())) return Clear(), parts;
  const auto number = [this](size_t from) { return Decoder(std::string_view(buffer_).substr(from)).Big32(); };
  for (size_t from = 0; from + kPartHead <= buffer_.size();) {
    const size_t size = number(from);
    if (from + kPartHead + size > buffer_.size()) {
      if (!parts.empty()) break;  // half of the next one
      if (kPartHead + size > reach) return Clear(), parts;
      buffer_.resize(kPartHead + size);
      if (!scratch_->Read(at, buffer_.size(), buffer_.data())) return Clear(), parts;
    }
    const std::string_view bytes_of_part = std::string_view(buffer_).substr(from + kPartHead, size);
    if (Crc32c(bytes_of_part) != number(from + 4)) return Clear(), std::vector<Block>();
    auto part = TaskBlock::ParsePart(std::string(bytes_of_part));
    if (!part.ok()) return Clear(), std::vector<Block>();
    // Tables have no checksum.
    if (parts.empty() && ((*part)->id() != block || (*part)->entry_of((*part)->part_slots().front()) != entry)) {
      return Clear(), parts;
    }
    parts.push_back(*std::move(part));
    from += kPartHead + size;
  }
  return parts;
}

std::optional<uint32_t> Shelves::EntryOf(BlockId block, uint32_t slot) {
  const auto found = blocks_.find(block);
  if (found == blocks_.end() || slot >= found->second.slots) return std::nullopt;
  Decoder table = ReadTable(found->second, kEntryBytes * found->second.entries + kSlotBytes * slot);
  const uint16_t entry = table.Big16();
  if (!table.ok()) return Clear(), std::nullopt;
  return entry;
}

void Shelves::Remove(BlockId block) {
  const auto found = blocks_.find(block);
  if (found == blocks_.end()) return;
  const auto shelf = shelves_.find(found->second.shelf);
  blocks_.erase(found);
  if (--shelf->second.blocks > 0) return;
  scratch_->Free(shelf->first, shelf->second.size);
  shelves_.erase(shelf);
  if (shelves_.empty()) pages_.clear();
}

void Shelves::Clear() {
  for (const auto& [place, shelf] : shelves_) scratch_->Free(place, shelf.size);
  shelves_.clear();
  blocks_.clear();
  near_end_ = BlockId();
  pages_.clear();
}

}  // namespace penstock::broker
