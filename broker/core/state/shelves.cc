#include "broker/core/state/shelves.h"

#include <algorithm>

#include "broker/storage/envelope.h"
#include "common/coding.h"
#include "common/crc32c.h"

namespace penstock::broker {
namespace {

// Of a shelf: so much is read and written in one go, while nobody is served.
constexpr size_t kShelfBytes = 4 << 20;
constexpr size_t kShelfBlocks = 4'096;
// How many shelves ahead a block counts as next.
constexpr size_t kNearShelves = 16;
constexpr size_t kChecksumBytes = 4;
// In a table: for each entry, and for each slot.
constexpr size_t kEntryBytes = 8;
constexpr size_t kSlotBytes = 2;

// An entry of a block, as a number that sorts as parts stand on a shelf.
struct Piece {
  Piece(const TaskBlock::Entry& of, uint32_t block, uint32_t entry)
      : order(uint64_t{of.fifo ? 0xfu : of.priority} << 60 | uint64_t{of.lane.value()} << 28 | block << 16 | entry) {}
  uint32_t block() const { return order >> 16 & 0xfff; }  // its number on the shelf
  uint32_t entry() const { return order & 0xffff; }
  friend bool operator<(Piece a, Piece b) { return a.order < b.order; }

  uint64_t order;
};
static_assert(kShelfBlocks <= 1 << 12);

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
  if (!file_.exists() || Has(block->id())) return;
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
    for (uint32_t entry = 0; entry < entries.size(); ++entry) pieces.emplace_back(entries[entry], i, entry);
    slots.push_back(blocks[i]->IndexSlots());
    tables.push_back(static_cast<uint32_t>(parts));
    parts += kEntryBytes * entries.size() + kSlotBytes * blocks[i]->slot_count();
  }
  std::sort(pieces.begin(), pieces.end());
  buffer_.assign(parts, '\0');
  const auto put = [this](size_t at, uint64_t number, int bytes) { WriteBigEndian(&buffer_[at], number, bytes); };
  for (uint32_t i = 0; i < blocks.size(); ++i) {
    const size_t begin = tables[i] + kEntryBytes * blocks[i]->entries().size();
    for (uint32_t slot = 0; slot < blocks[i]->slot_count(); ++slot) {
      put(begin + kSlotBytes * slot, blocks[i]->entry_of(slot), kSlotBytes);
    }
  }
  for (const Piece piece : pieces) {
    const size_t begin = buffer_.size();
    buffer_.append(kChecksumBytes, '\0');
    blocks[piece.block()]->AppendPart(piece.entry(), slots[piece.block()].Of(piece.entry()), &buffer_);
    put(begin, Crc32c(std::string_view(buffer_).substr(begin + kChecksumBytes)), kChecksumBytes);
    put(tables[piece.block()] + kEntryBytes * piece.entry(), begin << 32 | (buffer_.size() - begin), kEntryBytes);
  }
  buffer_.resize((buffer_.size() + ScratchPages::kPageBytes - 1) / ScratchPages::kPageBytes * ScratchPages::kPageBytes);
  const uint64_t place = shelves_.empty() ? 0 : shelves_.rbegin()->first + shelves_.rbegin()->second.size;
  if (!file_.Write(place, buffer_)) return Clear();
  shelves_[place] = {buffer_.size(), static_cast<uint32_t>(blocks.size())};
  for (uint32_t i = 0; i < blocks.size(); ++i) {
    blocks_[blocks[i]->id()] = {place, tables[i], static_cast<uint32_t>(blocks[i]->entries().size()),
                                blocks[i]->slot_count()};
  }
}

Shelves::Block Shelves::Read(BlockId block, uint32_t entry) {
  const auto found = blocks_.find(block);
  if (found == blocks_.end() || entry >= found->second.entries) return nullptr;
  const Place& place = found->second;
  Decoder table(file_.Read(place.shelf + place.table + kEntryBytes * entry, kEntryBytes));
  const uint64_t offset = table.Big32();
  const uint64_t size = table.Big32();
  // Tables have no checksum.
  const bool fits = size <= ScratchPages::kPageBytes || offset + size <= shelves_.at(place.shelf).size;
  Decoder stored(fits ? file_.Read(place.shelf + offset, size) : std::string_view());
  if (const uint32_t checksum = stored.Big32(); stored.ok() && checksum == Crc32c(stored.rest())) {
    auto part = TaskBlock::ParsePart(std::string(stored.rest()));
    if (part.ok() && (*part)->id() == block && (*part)->entry_of((*part)->part_slots().front()) == entry) {
      return *std::move(part);
    }
  }
  Clear();
  return nullptr;
}

std::optional<uint32_t> Shelves::EntryOf(BlockId block, uint32_t slot) {
  const auto found = blocks_.find(block);
  if (found == blocks_.end() || slot >= found->second.slots) return std::nullopt;
  const Place& place = found->second;
  Decoder table(file_.Read(place.shelf + place.table + kEntryBytes * place.entries + kSlotBytes * slot, kSlotBytes));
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
  file_.Free(shelf->first, shelf->second.size);
  shelves_.erase(shelf);
  if (shelves_.empty()) file_.FreeMemory();
}

void Shelves::Clear() {
  for (const auto& [place, shelf] : shelves_) file_.Free(place, shelf.size);
  shelves_.clear();
  blocks_.clear();
  near_end_ = BlockId();
  file_.FreeMemory();
}

}  // namespace penstock::broker
