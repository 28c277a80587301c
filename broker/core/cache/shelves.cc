#include "broker/core/cache/shelves.h"

#include <algorithm>
#include <string>
#include <utility>

#include "broker/storage/envelope.h"
#include "common/coding.h"

namespace penstock::broker {
namespace {

// Whether lanes that have so many parts and bytes together are better served by pieces than by pages.
bool AreWorthPieces(const ShelfOptions& options, size_t lanes, size_t parts, size_t bytes) {
  return parts >= 2 * lanes && bytes >= options.piece_bytes_min * lanes;
}

// Null: it is damaged, or another part.
Shelves::Block OpenPart(std::string_view stored, BlockId block, LaneEntry entry) {
  Shelves::Block part = ParseCheckedPart(stored);
  if (part == nullptr || part->id() != block || part->entry_of(part->part_slots().front()) != entry.number) {
    return nullptr;
  }
  return part;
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

bool Shelves::Begin(BlockId first, size_t bytes_max) {
  const uint64_t place = shelves_.empty() ? 0 : shelves_.rbegin()->first + shelves_.rbegin()->second.size;
  // While the disk is short, every read of a block comes here. One page finds that out before a shelf is built in vain.
  if (!file_.Write(place, std::string(ScratchPages::kPageBytes, '\0'))) return FailWrite(), false;
  builder_ = std::make_unique<ShelfBuilder>(place, bytes_max, options_);
  uncollected_ = first;
  goes_on_ = false;
  return true;
}

bool Shelves::Collect(IsRemoved is_removed) {
  size_t bytes = 0;
  // What cannot be read is reported when its turn comes.
  (void)store_.Scan(Family::kBlocks, keys_.Block(uncollected_), {}, [&](std::string_view key, std::string_view value) {
    if (!builder_->HasRoom(value.size())) {
      goes_on_ = builder_->levels() >= options_.ahead_levels;
      return false;
    }
    const auto body = OpenValue(key, value);
    const auto block = body.ok() ? TaskBlock::Parse(std::string(*body)) : body.status();
    if (!block.ok() || Has((*block)->id())) return false;
    if (!is_removed((*block)->id())) builder_->Add(**block);
    uncollected_ = BlockId((*block)->id().value() + 1);
    collected_tasks_ += (*block)->slot_count();
    bytes += value.size();
    return bytes < options_.step_bytes;
  });
  return bytes >= options_.step_bytes;
}

void Shelves::Build(IsRemoved is_removed) {
  if (!builder_->is_closed() && Collect(is_removed)) return;
  const auto& blocks = builder_->blocks();
  if (blocks.empty()) return Abandon();
  if (!builder_->is_closed()) {
    // The kernel can then give the blocks' pages to the shelf, and does not hold the backlog twice.
    store_.Uncache(Family::kBlocks, keys_.Block(blocks.begin()->first), keys_.Block(uncollected_));
    return builder_->Close();
  }
  if (!builder_->Write(file_, options_.step_bytes)) return FailWrite();
  if (!builder_->is_written()) return;
  Shelf& shelf = shelves_[builder_->place()] = std::move(builder_->shelf());
  shelf.blocks = static_cast<uint32_t>(blocks.size());
  blocks_.insert(blocks.begin(), blocks.end());
  next_ = uncollected_;
  near_end_ = BlockId(next_.value() + options_.near_shelves * blocks.size());
  builder_.reset();
}

void Shelves::Abandon() {
  if (builder_ != nullptr) ++counts_.abandoned;
  if (builder_ != nullptr && builder_->shelf().size > 0) file_.Free(builder_->place(), builder_->shelf().size);
  builder_.reset();
  goes_on_ = false;
}

void Shelves::Fill(const Block& block, IsRemoved is_removed) {
  if (!file_.exists() || Has(block->id())) return;
  if (builder_ != nullptr) return Build(is_removed);
  if (!Begin(next_, options_.bytes_max)) return;
  if (IsNext(block->id())) Collect(is_removed);
  if (builder_->blocks().empty()) {
    builder_->Add(*block);
    uncollected_ = BlockId(block->id().value() + 1);
  }
  while (builder_ != nullptr) Build(is_removed);
}

void Shelves::BuildAhead(IsRemoved is_removed) {
  if (builder_ != nullptr) {
    const size_t before = shelves_.size();
    Build(is_removed);
    if (shelves_.size() > before) ++counts_.built_ahead;
    return;
  }
  if (!goes_on_) return;
  size_t ahead = 0;
  for (auto last = shelves_.rbegin(); last != shelves_.rend() && !last->second.is_entered; ++last) {
    if (++ahead == options_.ahead_shelves) return;
  }
  size_t bytes = 0;
  for (const auto& [place, shelf] : shelves_) bytes += shelf.size;
  if (Begin(next_, std::clamp(bytes / options_.ahead_share, options_.bytes_max, options_.ahead_bytes_max)))
    Build(is_removed);
}

void Shelves::Expect(uint64_t place, Extent* extent) {
  if (extent == nullptr || std::exchange(extent->is_expected, true)) return;
  // FindRows reads from mark to mark.
  const size_t before = extent->first_row % kRowsPerMark;
  file_.Expect(place + kRowBytes * (extent->first_row - before), kRowBytes * (before + extent->rows + kRowsPerMark));
  file_.Expect(place + extent->offset, extent->size);
}

const Shelves::Extent* Shelves::Enter(uint64_t place, Shelf& shelf, uint64_t order) {
  Extent* extent = shelf.ExtentOf(order);
  if (extent == nullptr || std::exchange(extent->is_entered, true)) return extent;
  shelf.is_entered = true;
  Expect(place, extent);
  auto next = shelves_.upper_bound(place);
  for (size_t i = 0; i < options_.ahead_shelves && next != shelves_.end(); ++i, ++next) {
    Expect(next->first, next->second.ExtentOf(order));
  }
  return extent;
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
  const Extent* extent = Enter(place, shelf, order);
  const std::string_view rows = FindRows(place, shelf, order);
  if (extent == nullptr || rows.empty()) return {};
  const StoredRow first(rows);
  size_t taken = kRowBytes;
  size_t size = first.size;
  for (; taken < rows.size(); taken += kRowBytes) {
    const StoredRow row(rows.substr(taken));
    if (!HaveOneLane(row.order, order) || size + row.size > options_.piece_bytes_max) break;
    size += row.size;
  }
  // Rows have no checksum.
  if (first.offset + size > shelf.size) return {};
  // Where its neighbours read pieces, a page would serve this lane alone, and push rows out of memory.
  if (AreWorthPieces(options_, 1, taken / kRowBytes, size) ||
      AreWorthPieces(options_, extent->lanes, extent->rows, extent->size)) {
    return ReadPiece(place, rows.substr(0, taken), first.offset, size);
  }
  return file_.Read(place + first.offset, first.size);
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
  // The piece has waited for its lane's turn since a thousand others had theirs.
  if (piece != pieces_.end()) FetchParts(std::string_view(piece->second.bytes).substr(piece->second.next_part));
  if (piece == pieces_.end() || piece->second.next_block() != block) {
    blocks_.prefetch(block);  // Read comes next, and a long backlog's table is far from the processor
    return nullptr;
  }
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
  if (builder_ != nullptr) builder_->Remove(block);
  const auto found = blocks_.find(block);
  if (found == blocks_.end()) return;
  const auto shelf = shelves_.find(found->second.shelf);
  blocks_.erase(found);
  if (--shelf->second.blocks > 0) return;
  file_.Free(shelf->first, shelf->second.size);
  // The next shelf takes the place of the last one.
  if (const auto next = shelves_.erase(shelf); next == shelves_.end()) ForgetPieces();
  if (!shelves_.empty()) return;
  Abandon();
  file_.FreeMemory();
}

void Shelves::FailWrite() {
  ++counts_.failed_writes;
  Clear();
}

void Shelves::Clear() {
  Abandon();
  for (const auto& [place, shelf] : shelves_) file_.Free(place, shelf.size);
  shelves_.clear();
  blocks_.clear();
  near_end_ = BlockId();
  ForgetPieces();
  file_.FreeMemory();
}

}  // namespace penstock::broker
