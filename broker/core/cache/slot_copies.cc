#include "broker/core/cache/slot_copies.h"

#include <array>
#include <string>

#include "broker/core/cache/scratch_pages.h"
#include "broker/core/cache/shelf.h"
#include "common/coding.h"

namespace penstock::broker {
namespace {

constexpr size_t kSlotOffsetBytes = 4;

}  // namespace

bool SlotCopies::Add(const TaskBlock& block) {
  if (file_ == nullptr) file_ = store_.MakeScratch();
  if (file_ == nullptr) return false;
  std::string bytes(kSlotOffsetBytes * (block.slot_count() + 1), '\0');
  bytes.reserve(2 * block.body().size());
  for (uint32_t slot = 0; slot <= block.slot_count(); ++slot) {
    WriteBigEndian(&bytes[kSlotOffsetBytes * slot], bytes.size(), kSlotOffsetBytes);
    const auto number = static_cast<uint16_t>(slot);
    if (slot < block.slot_count()) AppendCheckedPart(block, block.entry_of(slot), {&number, 1}, &bytes);
  }
  // Only whole pages can be freed.
  bytes.append(-bytes.size() % ScratchPages::kPageBytes, '\0');
  const Copy copy{end_, static_cast<uint32_t>(bytes.size()), block.slot_count()};
  end_ += copy.size;
  if (!file_->Write(copy.place, bytes)) {
    Clear();
    return false;
  }
  copies_[block.id()] = copy;
  return true;
}

std::shared_ptr<const TaskBlock> SlotCopies::Read(BlockId block, uint32_t slot) {
  const auto copy = copies_.find(block);
  if (copy == copies_.end() || slot >= copy->second.slots) return nullptr;
  const auto is_wanted = [&] { return last_part_ != nullptr && last_part_->id() == block && last_part_->Knows(slot); };
  if (!is_wanted()) last_part_ = ReadPart(copy->second, slot);
  if (!is_wanted()) Clear();
  return last_part_;
}

std::shared_ptr<const TaskBlock> SlotCopies::ReadPart(const Copy& copy, uint32_t slot) const {
  std::array<char, 2 * kSlotOffsetBytes> offsets = {};
  if (!file_->Read(copy.place + kSlotOffsetBytes * slot, offsets.size(), offsets.data())) return nullptr;
  Decoder decoder({offsets.data(), offsets.size()});
  const uint32_t begin = decoder.Big32();
  const uint32_t end = decoder.Big32();
  if (begin >= end || end > copy.size) return nullptr;
  std::string part(end - begin, '\0');
  return file_->Read(copy.place + begin, part.size(), part.data()) ? ParseCheckedPart(part) : nullptr;
}

void SlotCopies::Remove(BlockId block) {
  const auto copy = copies_.find(block);
  if (copy == copies_.end()) return;
  file_->Free(copy->second.place, copy->second.size);
  copies_.erase(copy);
  last_part_ = nullptr;
  if (copies_.empty()) end_ = 0;
}

void SlotCopies::Clear() {
  if (end_ != 0) file_->Free(0, end_);
  end_ = 0;
  copies_.clear();
  last_part_ = nullptr;
}

}  // namespace penstock::broker
