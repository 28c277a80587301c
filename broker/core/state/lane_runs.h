#ifndef PENSTOCK_BROKER_CORE_STATE_LANE_RUNS_H_
#define PENSTOCK_BROKER_CORE_STATE_LANE_RUNS_H_

// In which blocks a lane's tasks are, in their order.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/types/span.h"
#include "broker/model/precedence.h"
#include "broker/model/types.h"
#include "common/coding.h"

namespace penstock::broker {

// A lane's tasks in one block: those of one entry of its directory, so of one type and priority. `position` counts
// within TaskBlock::FreshSlots(entry).
struct FreshRun {
  BlockId block;
  Time since = 0;  // when the block was made
  uint16_t entry = 0;
  uint16_t position = 0;
  // Of a FIFO key's lane, whose key names neither: 24 bits of type, then 4 of priority and 4 of precedence.
  uint32_t kind = 0;
  uint16_t count = 0;  // of its tasks when they were enqueued; 0: unknown, before format 7

  // Stored in one number.
  uint64_t entry_and_count() const { return entry | uint64_t{count} << TaskId::kSlotBits; }
  void set_entry_and_count(uint64_t both) {
    entry = static_cast<uint16_t>(both % TaskId::kSlotsMax);
    count = static_cast<uint16_t>(both >> TaskId::kSlotBits);
  }

  static constexpr uint32_t kTypesMax = (1 << 24) - 1;
  static uint32_t Kind(TypeId type, uint8_t priority) {
    return (type.value() & kTypesMax) | uint32_t{priority} << 24 | PrecedenceBits(type) << 28;
  }
  TypeId type() const { return WithPrecedence(TypeId(kind & kTypesMax), kind >> 28); }
  uint8_t priority() const { return static_cast<uint8_t>(kind >> 24 & 15); }

  friend bool operator==(const FreshRun&, const FreshRun&) = default;
};

// A long lane's runs are stored away in segments of this many.
inline constexpr uint64_t kSegmentRuns = 256;

// Runs one behind the other in some ten bytes each, where a FreshRun takes 32. A million lanes have millions of them.
class PackedRuns {
 public:
  PackedRuns() = default;
  explicit PackedRuns(absl::Span<const FreshRun> runs);

  bool empty() const { return row_ == nullptr; }
  uint32_t size() const { return row_ == nullptr ? 0 : row_->count; }
  void PushBack(const FreshRun& run);
  // REQUIRES: !empty().
  FreshRun PopFront();
  void ExpectPopFront() const {
    __builtin_prefetch(row_.get());
    if (row_ != nullptr) __builtin_prefetch(row_->bytes() + kFirstLineBytes);
  }
  void Visit(absl::FunctionRef<void(const FreshRun&)> visit) const;

  // `packed` of state_codec.h. A checkpoint has millions of runs, so it takes their bytes as they are.
  void Encode(std::string* out) const;
  // Nullopt: it is broken.
  static std::optional<PackedRuns> Decode(Decoder& decoder);

 private:
  // The head of an allocation whose rest is the runs, as differences to the first that was put into it.
  struct Row {
    uint32_t capacity = 0;
    uint32_t end = 0;    // of the bytes in use
    uint32_t begin = 0;  // of those that are not popped yet; the first run's bytes stay for what the others differ from
    uint32_t count = 0;

    char* bytes() { return reinterpret_cast<char*>(this + 1); }
    const char* bytes() const { return reinterpret_cast<const char*>(this + 1); }
  };
  static constexpr size_t kFirstLineBytes = 64 - sizeof(Row);
  struct Free {
    void operator()(Row* row) const { ::operator delete(row); }
  };
  void Append(std::string_view packed, uint32_t runs);
  // Makes room for `bytes` more.
  void Reserve(uint32_t bytes);

  std::unique_ptr<Row, Free> row_;
};

// The runs of a lane, oldest first: the front, those that follow it in memory, the stored segments [segment_begin,
// segment_end), and the back. A lane of a million blocks costs no more memory than one of a few hundred; one with a
// single run, the usual case among many lanes, has nothing but its front.
class LaneRuns {
 public:
  // False although runs are left: the next ones are in the store, see LoadSegment.
  bool has_front() const { return !front_.block.empty(); }
  bool empty() const { return !has_front() && segment_begin() == segment_end(); }
  const FreshRun& front() const { return front_; }
  FreshRun& front() { return front_; }
  uint64_t segment_begin() const { return more_ == nullptr ? 0 : more_->begin; }
  uint64_t segment_end() const { return more_ == nullptr ? 0 : more_->end; }
  // Segments below are deleted from the store, or will be with the checkpoint that is being written.
  uint64_t segment_deleted() const { return more_ == nullptr ? 0 : more_->deleted; }
  // What a checkpoint makes of that. The store has the segments lane by lane, so it writes all of them anew to be rid
  // of one of each: those that were read stay until they are a third.
  uint64_t segment_deleted_next() const {
    const bool is_worth_it = 2 * (segment_begin() - segment_deleted()) >= segment_end() - segment_begin();
    return is_worth_it ? segment_begin() : segment_deleted();
  }
  void set_segment_deleted(uint64_t segment) { more_->deleted = segment; }

  void Append(const FreshRun& run);
  // The back has grown so long that it is to be stored as segment number segment_end.
  bool ShouldSpill() const;
  std::vector<FreshRun> SpillBack();
  // The front is done with. REQUIRES: has_front().
  void Pop();
  // Among a million lanes, what Pop reads is two steps away from the processor's cache. These fetch them meanwhile.
  void ExpectMore() const { __builtin_prefetch(more_.get()); }
  void ExpectPop() const { (more_ == nullptr ? back_ : more_->next).ExpectPopFront(); }
  // Segment number segment_begin has been read. REQUIRES: !has_front().
  void LoadSegment(const std::vector<FreshRun>& runs);

  // The last of them that is in memory; without a block: there is none.
  FreshRun newest() const;

  // Those before the stored segments, and those behind them.
  void VisitFirst(absl::FunctionRef<void(const FreshRun&)> visit) const;
  void VisitBack(absl::FunctionRef<void(const FreshRun&)> visit) const;
  // For checkpoints: those between the front and the segments, then the back, as PackedRuns::Encode writes them.
  void EncodeBehindFront(std::string* out) const;
  // For recovery. `front` may have no block.
  void Restore(const FreshRun& front, PackedRuns next, uint64_t segment_begin, uint64_t segment_end,
               uint64_t segment_deleted, PackedRuns back);

 private:
  // What long lanes have, and those whose front is done with while several runs follow it.
  struct More {
    PackedRuns next;  // between the front and the segments
    uint64_t begin = 0;
    uint64_t end = 0;
    uint64_t deleted = 0;
  };
  More& MakeMore();
  // Fills an empty front from what is in memory.
  void Advance();

  FreshRun front_;
  PackedRuns back_;
  std::unique_ptr<More> more_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_STATE_LANE_RUNS_H_
