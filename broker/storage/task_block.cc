#include "broker/storage/task_block.h"

#include <algorithm>
#include <bit>
#include <cstdlib>

#include "absl/status/status.h"
#include "common/coding.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

enum Flag : uint64_t { kRunTime = 1, kDropped = 64, kUniqueKey = 2'048, kTerms = 4'096 };

// Of format 3.
enum OldFlag : uint64_t {
  kOldExpireTime = 2,
  kOldRunTimeout = 4,
  kOldRetryPolicy = 8,
  kOldUniqueKey = 16,
  kOldRetention = 32,
  kOldCost = 128,
  kOldLifeTimeout = 256,
  kOldUniqueWaiting = 512,
  kOldBackoff = 1'024,
};

enum EntryFlag : uint8_t { kPriority = 0x0f, kNamed = 0x10, kFifo = 0x20 };

// Differences of times: of what is broken they may overflow, and wrap around.
Time Plus(Time time, int64_t difference) {
  return static_cast<Time>(static_cast<uint64_t>(time) + static_cast<uint64_t>(difference));
}
int64_t Minus(Time time, Time other) {
  return static_cast<int64_t>(static_cast<uint64_t>(time) - static_cast<uint64_t>(other));
}

void EncodeEntry(const TaskBlock::Entry& entry, std::string* out) {
  char bytes[5 * kVarintBytesMax];
  char* end = WriteVarint(WriteVarint(WriteVarint(bytes, entry.lane.value()), entry.queue.value()), entry.type.value());
  *end++ = static_cast<char>(entry.priority | (entry.fifo ? kFifo : entry.name != 0 ? kNamed : 0));
  if (entry.fifo || entry.name != 0) end = WriteBigEndian(end, entry.name, 8);
  if (entry.fifo) end = WriteBigEndian(end, entry.group, 8);
  out->append(bytes, static_cast<size_t>(end - bytes));
}

TaskBlock::Entry DecodeEntry(Decoder& decoder) {
  TaskBlock::Entry entry;
  entry.lane = LaneId(static_cast<uint32_t>(decoder.Varint()));
  entry.queue = QueueId(static_cast<uint32_t>(decoder.Varint()));
  entry.type = TypeId(static_cast<uint32_t>(decoder.Varint()));
  const uint8_t byte = decoder.Byte();
  entry.priority = byte & kPriority;
  entry.fifo = (byte & kFifo) != 0;
  if (entry.fifo || (byte & kNamed) != 0) entry.name = decoder.Big64();
  entry.group = entry.fifo ? decoder.Big64() : entry.name;
  return entry;
}

void EncodeHeader(BlockId id, Time create_time, absl::Span<const TaskBlock::Entry> entries, uint32_t slot_count,
                  std::string* out) {
  PutVarint(out, id.value());
  PutSigned(out, create_time);
  PutVarint(out, entries.size());
  for (const auto& entry : entries) EncodeEntry(entry, out);
  PutVarint(out, slot_count);
}

void EncodeSlot(uint32_t entry, const SlotExtras& extras, Time create_time, bool dropped, size_t spec_size,
                std::string* out) {
  std::string terms;
  EncodeTerms(extras, &terms);
  uint64_t flags = 0;
  if (extras.run_time != 0) flags |= kRunTime;
  if (dropped) flags |= kDropped;
  if (!extras.unique_key.empty()) flags |= kUniqueKey;
  if (!terms.empty()) flags |= kTerms;
  PutVarint(out, entry);
  PutVarint(out, flags);
  if (flags & kRunTime) PutSigned(out, Minus(extras.run_time, create_time));
  if (flags & kUniqueKey) PutBytes(out, extras.unique_key);
  if (flags & kTerms) PutBytes(out, terms);
  PutVarint(out, spec_size);
}

inline void EncodePlainSlot(uint32_t entry, size_t spec_size, std::string* out) {
  PutVarint(out, entry);
  PutVarint(out, 0);  // no flags
  PutVarint(out, spec_size);
}

// False: they are broken.
bool ReadOldExtras(uint64_t flags, Time create_time, Decoder& decoder, SlotExtras* extras) {
  if (flags & kOldExpireTime) extras->expire_time = Plus(create_time, decoder.Signed());
  if (flags & kOldRunTimeout) extras->run_timeout = static_cast<Span>(decoder.Varint());
  if (flags & kOldRetryPolicy) {
    RetryPolicyChange& retry = extras->retry;
    retry.max_attempts = static_cast<uint32_t>(decoder.Varint());
    retry.initial_backoff = static_cast<Span>(decoder.Varint());
    retry.max_backoff = static_cast<Span>(decoder.Varint());
    retry.multiplier = std::bit_cast<double>(decoder.Big64());
    retry.jitter = std::bit_cast<double>(decoder.Big64());
    retry.backoff = Backoff::kExponential;
  }
  if (flags & kOldUniqueKey) {
    extras->unique_key = decoder.Bytes();
    extras->unique_window = static_cast<Span>(decoder.Varint());
    extras->unique_waiting = (flags & kOldUniqueWaiting) != 0;
  }
  if (flags & kOldRetention) extras->result_retention = static_cast<Span>(decoder.Varint());
  if (flags & kOldCost) extras->cost = static_cast<uint16_t>(decoder.Varint());
  if (flags & kOldLifeTimeout) extras->life_timeout = static_cast<Span>(decoder.Varint());
  if ((flags & kOldBackoff) == 0) return true;
  const auto backoff = static_cast<Backoff>(decoder.Byte());
  extras->retry.backoff = backoff;
  return backoff >= Backoff::kExponential && backoff <= Backoff::kFixed;
}

}  // namespace

const SlotExtras TaskBlock::kPlain;

bool TaskBlock::ReadSlot(Decoder& decoder, uint64_t* offset, Slot* slot) {
  const uint64_t entry = decoder.Varint();
  const uint64_t flags = decoder.Varint();
  if (!is_part() && entry >= entries_.size()) return false;
  slot->entry = static_cast<uint16_t>(entry);
  slot->dropped = (flags & kDropped) != 0;
  if ((flags & ~uint64_t{kDropped}) != 0) {
    SlotExtras extras;
    if (flags & kRunTime) extras.run_time = Plus(create_time_, decoder.Signed());
    if (!ReadOldExtras(flags, create_time_, decoder, &extras)) return false;
    if (flags & kUniqueKey) extras.unique_key = decoder.Bytes();
    if ((flags & kTerms) && !DecodeTerms(decoder.Bytes(), &extras)) return false;
    slot->extras = static_cast<int32_t>(extras_.size());
    extras_.push_back(extras);
  }
  slot->spec_size = static_cast<uint32_t>(decoder.Varint());
  slot->spec_offset = static_cast<uint32_t>(*offset);
  *offset += slot->spec_size;
  return decoder.ok();
}

absl::StatusOr<std::shared_ptr<const TaskBlock>> TaskBlock::Parse(std::string body) {
  auto block = std::make_shared<TaskBlock>();
  block->body_ = std::move(body);
  Decoder decoder(block->body_);
  block->id_ = BlockId(decoder.Varint());
  block->create_time_ = decoder.Signed();
  const uint64_t entry_count = decoder.Varint();
  if (entry_count > TaskId::kSlotsMax) return absl::DataLossError("a block's directory is corrupt");
  block->entries_.reserve(entry_count);
  for (uint64_t i = 0; i < entry_count; ++i) block->entries_.push_back(DecodeEntry(decoder));
  const uint64_t slot_count = decoder.Varint();
  if (!decoder.ok() || slot_count > TaskId::kSlotsMax) return absl::DataLossError("a block's directory is corrupt");
  block->slots_.resize(slot_count);
  block->slot_count_ = static_cast<uint32_t>(slot_count);
  uint64_t offset = 0;
  for (Slot& slot : block->slots_) {
    if (!block->ReadSlot(decoder, &offset, &slot)) return absl::DataLossError("a block's slot is corrupt");
  }
  if (!decoder.ok() || decoder.rest().size() != offset) return absl::DataLossError("a block is truncated");
  const auto specs = static_cast<uint32_t>(block->body_.size() - offset);
  for (Slot& slot : block->slots_) slot.spec_offset += specs;
  block->fresh_ = block->IndexSlots(/*fresh_only=*/true);
  return std::shared_ptr<const TaskBlock>(std::move(block));
}

void TaskBlock::AppendPart(uint32_t entry, absl::Span<const uint16_t> slots, std::string* out) const {
  PutVarint(out, id_.value());
  PutSigned(out, create_time_);
  PutVarint(out, slot_count_);
  PutVarint(out, entry);
  EncodeEntry(this->entry(entry), out);
  PutVarint(out, slots.size());
  for (const uint16_t slot : slots) {
    PutVarint(out, slot);
    if (const Slot& at = At(slot); at.extras < 0 && !at.dropped) {
      EncodePlainSlot(entry, at.spec_size, out);
    } else {
      EncodeSlot(entry, extras(slot), create_time_, at.dropped, at.spec_size, out);
    }
  }
  for (const uint16_t slot : slots) out->append(spec(slot));
}

absl::StatusOr<std::shared_ptr<const TaskBlock>> TaskBlock::ParsePart(std::string part) {
  auto block = std::make_shared<TaskBlock>();
  block->body_ = std::move(part);
  Decoder decoder(block->body_);
  block->id_ = BlockId(decoder.Varint());
  block->create_time_ = decoder.Signed();
  block->slot_count_ = static_cast<uint32_t>(decoder.Varint());
  const auto entry = static_cast<uint16_t>(decoder.Varint());
  block->entries_.push_back(DecodeEntry(decoder));
  block->entry_numbers_.push_back(entry);
  const uint64_t slots = decoder.Varint();
  if (!decoder.ok() || slots == 0 || slots > TaskId::kSlotsMax) return absl::DataLossError("a part is corrupt");
  block->numbers_.resize(slots);
  block->slots_.resize(slots);
  uint64_t offset = 0;
  for (size_t i = 0; i < slots; ++i) {
    block->numbers_[i] = static_cast<uint16_t>(decoder.Varint());
    if (!block->ReadSlot(decoder, &offset, &block->slots_[i])) return absl::DataLossError("a part is corrupt");
    if (block->slots_[i].entry != entry) return absl::DataLossError("a part contains the slots of another part");
  }
  if (decoder.rest().size() != offset) return absl::DataLossError("a part is truncated");
  const auto specs = static_cast<uint32_t>(block->body_.size() - offset);
  for (size_t i = 0; i < slots; ++i) {
    Slot& slot = block->slots_[i];
    slot.spec_offset += specs;
    if (slot.extras < 0 || block->extras_[static_cast<size_t>(slot.extras)].run_time == 0) {
      block->fresh_.slots.push_back(block->numbers_[i]);
    }
  }
  block->fresh_.begin.push_back(0);
  block->fresh_.begin.push_back(static_cast<uint32_t>(block->fresh_.slots.size()));
  return std::shared_ptr<const TaskBlock>(std::move(block));
}

std::shared_ptr<const TaskBlock> TaskBlock::Rest(absl::FunctionRef<bool(uint32_t slot)> finished) const {
  const auto number_at = [this](size_t i) { return is_part() ? numbers_[i] : static_cast<uint16_t>(i); };
  std::vector<bool> is_needed(is_part() ? entry_numbers_.back() + size_t{1} : entries_.size());
  size_t bytes = 0;
  for (size_t i = 0; i < slots_.size(); ++i) {
    if (finished(number_at(i))) continue;
    is_needed[slots_[i].entry] = true;
    bytes += slots_[i].spec_size;
  }
  for (const SlotExtras& extras : extras_) bytes += extras.unique_key.size();

  auto rest = std::make_shared<TaskBlock>();
  rest->id_ = id_;
  rest->create_time_ = create_time_;
  rest->slot_count_ = slot_count_;
  rest->body_.reserve(bytes);  // unique keys point into it, so it must not move
  rest->fresh_.begin.push_back(0);
  for (uint32_t number = 0; number < is_needed.size(); ++number) {
    if (!is_needed[number]) continue;
    rest->entries_.push_back(entry(number));
    rest->entry_numbers_.push_back(static_cast<uint16_t>(number));
    const auto fresh = FreshSlots(number);
    rest->fresh_.slots.insert(rest->fresh_.slots.end(), fresh.begin(), fresh.end());
    rest->fresh_.begin.push_back(static_cast<uint32_t>(rest->fresh_.slots.size()));
  }
  for (size_t i = 0; i < slots_.size(); ++i) {
    if (finished(number_at(i))) continue;
    rest->numbers_.push_back(number_at(i));
    Slot& slot = rest->slots_.emplace_back(slots_[i]);
    slot.spec_offset = static_cast<uint32_t>(rest->body_.size());
    rest->body_.append(body_, slots_[i].spec_offset, slot.spec_size);
    if (slot.extras < 0) continue;
    SlotExtras& extras = rest->extras_.emplace_back(extras_[static_cast<size_t>(slot.extras)]);
    slot.extras = static_cast<int32_t>(rest->extras_.size() - 1);
    rest->body_ += extras.unique_key;
    extras.unique_key = std::string_view(rest->body_).substr(slot.spec_offset + slot.spec_size);
  }
  return rest->is_part() ? rest : nullptr;
}

bool TaskBlock::Knows(uint32_t slot) const {
  return is_part() ? std::binary_search(numbers_.begin(), numbers_.end(), slot) : slot < slot_count_;
}

uint32_t TaskBlock::PlaceOfEntry(uint32_t number) const {
  auto found = std::lower_bound(entry_numbers_.begin(), entry_numbers_.end(), number);
  if (found != entry_numbers_.end() && *found != number) found = entry_numbers_.end();
  return static_cast<uint32_t>(found - entry_numbers_.begin());
}

const TaskBlock::Slot& TaskBlock::AtOfPart(uint32_t slot) const {
  const auto number = std::lower_bound(numbers_.begin(), numbers_.end(), slot);
  return slots_[static_cast<size_t>(std::min(number, numbers_.end() - 1) - numbers_.begin())];
}

size_t TaskBlock::memory_bytes() const {
  return sizeof(*this) + body_.capacity() + entries_.capacity() * sizeof(Entry) + slots_.capacity() * sizeof(Slot) +
         extras_.capacity() * sizeof(SlotExtras) + (fresh_.slots.capacity() + numbers_.capacity()) * sizeof(uint16_t) +
         fresh_.begin.capacity() * sizeof(uint32_t);
}

// A counting sort, so that a block of a thousand lanes is as cheap as a block of one.
TaskBlock::SlotIndex TaskBlock::IndexSlots(bool fresh_only) const {
  SlotIndex index;
  index.begin.assign(entries_.size() + 1, 0);
  const auto counts = [&](const Slot& slot) {
    return !fresh_only || slot.extras < 0 || extras_[static_cast<size_t>(slot.extras)].run_time == 0;
  };
  for (const Slot& slot : slots_) {
    if (counts(slot)) ++index.begin[slot.entry + 1u];
  }
  for (size_t entry = 1; entry < index.begin.size(); ++entry) index.begin[entry] += index.begin[entry - 1];
  index.slots.resize(index.begin.back());
  std::vector<uint32_t> next(index.begin.begin(), index.begin.end() - 1);
  for (size_t slot = 0; slot < slots_.size(); ++slot) {
    if (counts(slots_[slot])) index.slots[next[slots_[slot].entry]++] = static_cast<uint16_t>(slot);
  }
  return index;
}

std::string TaskBlock::Compact(absl::FunctionRef<bool(uint32_t slot)> dead) const {
  return Rewrite([&](uint32_t slot) { return dropped(slot) || dead(slot) ? std::nullopt : std::optional(spec(slot)); });
}

std::string TaskBlock::Rewrite(absl::FunctionRef<std::optional<std::string_view>(uint32_t slot)> new_spec) const {
  std::string body;
  EncodeHeader(id_, create_time_, entries_, slot_count(), &body);
  std::string specs;
  for (uint32_t slot = 0; slot < slot_count(); ++slot) {
    const std::optional<std::string_view> replacement = new_spec(slot);
    const bool drop = !replacement;
    const std::string_view kept = replacement.value_or(std::string_view());
    SlotExtras kept_extras = extras(slot);
    if (drop) kept_extras.unique_key = {};
    EncodeSlot(entry_of(slot), kept_extras, create_time_, drop, kept.size(), &body);
    specs += kept;
  }
  return body + specs;
}

uint32_t TaskBlockBuilder::AddEntry(const TaskBlock::Entry& entry) {
  entries_.push_back(entry);
  return static_cast<uint32_t>(entries_.size() - 1);
}

uint32_t TaskBlockBuilder::Add(uint32_t entry, const NewTask& task, Time create_time) {
  const SlotExtras extras{{task}, task.run_time, task.unique_key};
  EncodeSlot(entry, extras, create_time, false, task.spec.size(), &slots_);
  specs_ += task.spec;
  return slot_count_++;
}

uint32_t TaskBlockBuilder::AddPlain(uint32_t entry, std::string_view spec) {
  EncodePlainSlot(entry, spec.size(), &slots_);
  specs_ += spec;
  return slot_count_++;
}

std::shared_ptr<const TaskBlock> TaskBlockBuilder::Finish(BlockId id, Time create_time) {
  std::string header;
  EncodeHeader(id, create_time, entries_, slot_count_, &header);
  // Blocks are kept in memory: a string that has to grow takes up to twice as much as it needs.
  std::string body;
  body.reserve(header.size() + slots_.size() + specs_.size());
  body += header;
  body += slots_;
  body += specs_;
  entries_.clear();
  slots_.clear();
  specs_.clear();
  slot_count_ = 0;
  auto block = TaskBlock::Parse(std::move(body));
  if (!block.ok()) {  // Our own encoding: a broken invariant, not an input.
    fmt::print(stderr, "a block that was just encoded cannot be read: {}\n", std::string(block.status().message()));
    std::abort();
  }
  return *block;
}

}  // namespace penstock::broker
