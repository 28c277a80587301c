#ifndef PENSTOCK_BROKER_STORAGE_TASK_BLOCK_H_
#define PENSTOCK_BROKER_STORAGE_TASK_BLOCK_H_

// A block: tasks that one commit enqueued, up to CoreOptions::block_bytes of them or one larger task, in the order of
// their arrival, with a directory of their lanes. Written once, never changed; a task's slot is part of its id.
//
//   block  = varint(block) signed(create time) varint(entries) entry* varint(slots) slot* specs
//   entry  = varint(lane) varint(queue) varint(type) byte:1 [name:8] [group:8]       a lane with tasks in this block;
//            byte: priority, 0x10: its group's name follows, 0x20: its FIFO key's name and its group's follow
//   slot   = varint(entry) varint(flags) [extras, in the order of the flags] varint(size of spec)
//   extras = 1: signed(run_time - create time)      64: dropped: the spec is gone (no bytes)
//         2048: bytes(unique key)                 4096: bytes(terms), see model/task_terms.h
//            The other flags up to 1024 are those of format 3, which had one for each term.
//   specs  = the serialized TaskSpecs, one behind the other
//
// A compacted block is a block in which the specs and unique keys of tasks that are done have been dropped.
//
// A part is what one entry of a block has, for who needs no more. It is never stored for good:
//
//   part   = varint(block) signed(create time) varint(slots of the block) varint(number of its entry) entry
//            varint(its slots) { varint(number of the slot) slot }* specs

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "broker/model/lane_key.h"
#include "broker/model/task_terms.h"
#include "broker/model/types.h"
#include "common/coding.h"

namespace penstock::broker {

// What the core must know of a task beyond its lane; the plain task has none of it.
struct SlotExtras : TaskTerms {
  Time run_time = 0;  // 0: not scheduled
  std::string_view unique_key;
};

// Immutable once made; shared by the core, which caches blocks, and by deliveries on their way out.
class TaskBlock {
 public:
  struct Entry {
    LaneId lane;
    QueueId queue;
    TypeId type;
    uint8_t priority = 0;
    // See LaneKey. A FIFO key's lane has an entry for each stretch of tasks of one type and priority.
    bool fifo = false;
    uint64_t name = 0;
    uint64_t group = 0;

    LaneKey lane_key() const { return fifo ? LaneKey::Fifo(queue, name) : LaneKey{queue, type, priority, false, name}; }
  };

  // Reads a stored block, the envelope being opened already. DataLoss if it is broken.
  static absl::StatusOr<std::shared_ptr<const TaskBlock>> Parse(std::string body);

  // Slots in the order of their entries: those of entry e stand at [begin[e], begin[e + 1]).
  struct SlotIndex {
    absl::InlinedVector<uint16_t, 8> slots;
    absl::InlinedVector<uint32_t, 2> begin;
    absl::Span<const uint16_t> Of(uint32_t entry) const {
      return {slots.data() + begin[entry], begin[entry + 1] - begin[entry]};
    }
  };
  // REQUIRES: not of a part.
  SlotIndex IndexSlots(bool fresh_only = false) const;

  // A part is a block that knows of its entry's slots only. `slots`: all of the entry's.
  static absl::StatusOr<std::shared_ptr<const TaskBlock>> ParsePart(std::string part);
  void AppendPart(uint32_t entry, absl::Span<const uint16_t> slots, std::string* out) const;
  // A part of several entries, in memory only: it knows the slots that are not `finished`, and their entries, whose
  // FreshSlots stay whole. Null if all are finished.
  std::shared_ptr<const TaskBlock> Rest(absl::FunctionRef<bool(uint32_t slot)> finished) const;
  bool Knows(uint32_t slot) const;

  BlockId id() const { return id_; }
  Time create_time() const { return create_time_; }
  uint32_t slot_count() const { return slot_count_; }
  // REQUIRES: not of a part.
  absl::Span<const Entry> entries() const { return entries_; }
  const Entry& entry(uint32_t number) const { return entries_[is_part() ? PlaceOfEntry(number) : number]; }
  // The encoded block, for the store.
  const std::string& body() const { return body_; }
  size_t memory_bytes() const;

  uint32_t entry_of(uint32_t slot) const { return At(slot).entry; }
  const Entry& lane_of(uint32_t slot) const { return entry(At(slot).entry); }
  std::string_view spec(uint32_t slot) const {
    const Slot& at = At(slot);
    return std::string_view(body_).substr(at.spec_offset, at.spec_size);
  }
  bool dropped(uint32_t slot) const { return At(slot).dropped; }
  // The slots that a part knows of.
  absl::Span<const uint16_t> part_slots() const { return numbers_; }
  // Never null: plain tasks share the empty one.
  const SlotExtras& extras(uint32_t slot) const {
    const int32_t extras = At(slot).extras;
    return extras < 0 ? kPlain : extras_[static_cast<size_t>(extras)];
  }

  // The slots of a directory entry that are not scheduled, ascending: what waits in its lane in the order of arrival.
  absl::Span<const uint16_t> FreshSlots(uint32_t entry) const {
    const uint32_t place = is_part() ? PlaceOfEntry(entry) : entry;
    return place < entries_.size() ? fresh_.Of(place) : absl::Span<const uint16_t>();
  }

  // The block without the specs and unique keys of the slots that `dead` names.
  std::string Compact(absl::FunctionRef<bool(uint32_t slot)> dead) const;
  // The block with the specs that `new_spec` returns, each valid until its next call. Nullopt drops a slot.
  std::string Rewrite(absl::FunctionRef<std::optional<std::string_view>(uint32_t slot)> new_spec) const;

 private:
  struct Slot;

  // False: it is broken. `offset`: where its spec begins among the specs; moved behind it.
  bool ReadSlot(Decoder& decoder, uint64_t* offset, Slot* slot);
  bool is_part() const { return !numbers_.empty(); }
  const Slot& At(uint32_t slot) const { return is_part() ? AtOfPart(slot) : slots_[slot]; }
  const Slot& AtOfPart(uint32_t slot) const;
  // In a part's entries_; their end if it does not have the entry.
  uint32_t PlaceOfEntry(uint32_t number) const;

  struct Slot {
    uint32_t spec_offset = 0;
    uint32_t spec_size = 0;
    int32_t extras = -1;
    uint16_t entry = 0;
    bool dropped = false;
  };
  static const SlotExtras kPlain;

  BlockId id_;
  Time create_time_ = 0;
  uint32_t slot_count_ = 0;
  std::string body_;
  // Most parts have one task, and are read for it alone: they need no further allocations.
  absl::InlinedVector<Entry, 1> entries_;
  absl::InlinedVector<Slot, 1> slots_;
  std::vector<SlotExtras> extras_;
  absl::InlinedVector<uint16_t, 8> numbers_;        // of a part's slots, ascending; of a whole block: none
  absl::InlinedVector<uint16_t, 1> entry_numbers_;  // the same of its entries
  SlotIndex fresh_;
};

// Collects the tasks of one block.
class TaskBlockBuilder {
 public:
  bool empty() const { return slot_count_ == 0; }
  uint32_t slot_count() const { return slot_count_; }
  bool full() const { return slot_count_ == TaskId::kSlotsMax; }
  size_t bytes() const { return slots_.size() + specs_.size(); }

  // A directory entry. REQUIRES: a lane is named once, unless it is a FIFO key's.
  uint32_t AddEntry(const TaskBlock::Entry& entry);
  // Adds a task and returns its slot. `task.run_time` and `expire_time` are resolved; run_time 0 means not scheduled.
  // REQUIRES: !full().
  uint32_t Add(uint32_t entry, const NewTask& task, Time create_time);
  // The same for a task that is_plain().
  uint32_t AddPlain(uint32_t entry, std::string_view spec);

  // The finished block; the builder is empty again.
  std::shared_ptr<const TaskBlock> Finish(BlockId id, Time create_time);

 private:
  std::vector<TaskBlock::Entry> entries_;
  std::string slots_;
  std::string specs_;
  uint32_t slot_count_ = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_TASK_BLOCK_H_
