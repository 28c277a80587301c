#ifndef PENSTOCK_BROKER_CORE_STATE_STATE_CODEC_H_
#define PENSTOCK_BROKER_CORE_STATE_STATE_CODEC_H_

// Deltas and checkpoints: CoreState as bytes. A delta holds what one batch changed, a checkpoint everything.
//
//   delta   = next section*
//   next    = varint(block) varint(lane) varint(queue) varint(type) varint(session)      the next numbers
//   section = tag:1 content:
//     1  queue counters   varint(queue) 10 x varint(counter)
//     2  lane changed     varint(lane) lane-key bytes(run operations) alive:1 [counts]
//                         counts: varint(fresh) varint(timed) varint(due) signed(cursor due) varint(cursor task)
//                         varint(front position), of a FIFO key: varint(0) | holder | varint(1) varint(n) n x holder
//                         holder: varint(task) varint(0: it runs or blocks; else 1 + when it is due)
//     3  lane removed     varint(lane)
//     4  block touched    varint(block) varint(slots)
//     5  slots gone       varint(n) n x signed(task - task before)
//     6  block compacted  varint(block)
//     7  leases           varint(n) n x (signed(task - before) signed(token - before) flags:1 [details])
//                         flags: 1 details as before, 2 exceptional, 4 started, 8 cancel requested,
//                         with 1: 16 signed(create - before) follows, 32 priority follows, 64 varint(attempt) follows
//                         details: varint(session) varint(queue) varint(type) priority varint(attempt) signed(create)
//                         signed(start)
//     8  leases updated   varint(n) n x (signed(task - before) flags:1 signed(start))
//     9  endings          varint(n) n x (signed(task - before) flags:1 [varint(bucket)] [varint(queue) varint(part)])
//                         flags: 1 lease removed, 2 slot finished, 4 has history in bucket, 8 in the bucket
//                         that was named last, 16 the queue and part of its history record change (format 7)
//    10  lane purged      varint(lane) varint(first segment) varint(end segment) varint(timed) fifo:1 runs
//    11  purge progress   bytes(varint(lane) operation:1 ...)
//    15  meter            varint(throttle) scope:8 signed(when its bucket is full, in ns since 1970) signed(cooled
//                         until); both 0: it is forgotten
//    16  waiting bytes    varint(queue) varint(bytes of TaskSpecs that wait); behind the counters of queues that count
//                         or counted them
//    18  run times        varint(type) varint(runs) varint(mean) varint(deviation)
//    19  young keys       bytes(changes, see young_keys.h)
//    21  blocked tasks    varint(queue) varint(count); follows the counters of a queue that has any
//    22  pull lease       varint(task) signed(deadline) signed(limit) varint(request); follows the lease
//    30  stored bytes     varint(queue) signed(bytes) varint(open bucket) signed(its bytes); follows the counters of a
//                         queue that has any
//    31  coverage         6 x varint: the fields of usage::Coverage
//    40  run costs        varint(task) bytes(named costs) only replays:1 varint(n) n x (varint(throttle)
//                         varint(reserved) varint(0, or 1 + reported)); follows the lease
//    41  reservation time varint(task) signed(time); follows the run costs (format 7)
//    42  meter usage      varint(throttle) scope:8 varint(total cost) varint(count) varint(n) n x (signed(end - before)
//                         varint(amount)); follows the meter (format 7)
//    43  coverage queue   varint(queue of the next history record); follows the coverage (format 7)
//   and in checkpoints only:
//    20  lane             varint(lane) lane-key varint(first segment) varint(end segment)
//                         varint(deleted segments) runs(front, or none) packed(before the segments) packed(back) counts
//    12  lane, format 3   the same, with runs(front and before the segments) runs(back)
//    13  block            varint(block) varint(slots) compacted:1 bits(finished) bits(gone) bytes(finishes)
//    14  segment garbage  varint(lane) varint(first) varint(end)
//    17  lanes known      varint(lane) varint(commit): of the lanes from where the section 17 before it ended (from 1
//                         on) up to before this one, the checkpoint has what there was after that commit
//   lane-key = varint(queue) varint(type) priority [group:8 of a FIFO key]
//   priority = byte:1 [name:8]      byte: priority, 0x10 a name follows, 0x20 it is that of a FIFO key, else of a group
//   runs = varint(n) n x (varint(block) signed(since) varint(entry) varint(position) [varint(kind), of a FIFO key])
//   packed = varint(n) [varint(size of base) bytes([base] n x run)]      base: a run that is done with
//   run  = signed(block) signed(since) varint(entry) varint(position) varint(kind); from the second on, the base
//          included, block and since are differences to the first one's, and kind is xored with its kind
//   entry = the directory entry in the low 14 bits, and from format 7 on the number of tasks above them
//   bits = varint(words) words x 8 bytes

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "broker/core/state/core_state.h"
#include "broker/storage/envelope.h"
#include "broker/storage/keys.h"
#include "common/status.h"

namespace penstock::broker {

std::string EncodeDelta(CoreState& state);

// A checkpoint consists of pieces, each a delta of its own. Blocks, young keys and lanes may stand in any of them,
// later ones in later commits (checkpoint.h); the first has all else. This is all of it in one piece.
std::string EncodeCheckpoint(CoreState& state);
// A piece without blocks, young keys and lanes yet.
std::string EncodePiece(CoreState& state, bool first);
// What pieces are to say of blocks, about `piece_bytes` for each. REQUIRES: the state is that of the first piece.
std::deque<std::string> EncodeBlocks(const CoreState& state, size_t piece_bytes);
// Adds young keys from `first` on to a piece, about `piece_bytes` of them. Returns where to go on; empty: that is all.
std::string AddYoungKeys(const CoreState& state, const std::string& first, size_t piece_bytes, std::string* piece);
// Adds lanes from `first` on to a piece of commit `sequence`, until it has `piece_bytes`. Returns the next lane;
// kPastLanes: there is none, the checkpoint is complete.
inline constexpr LaneId kPastLanes{UINT32_MAX};
LaneId AddLanes(CoreState& state, LaneId first, uint64_t sequence, size_t piece_bytes, std::string* piece);

// Of which lanes a checkpoint knows more than the deltas of its first commits: it was written while they went on.
class KnownLanes {
 public:
  void Add(LaneId end, uint64_t sequence) { ranges_.push_back({end, sequence}); }
  bool complete() const { return !ranges_.empty() && ranges_.back().end == kPastLanes; }
  bool IsKnown(LaneId lane, uint64_t sequence) const;

 private:
  struct Range {
    LaneId end;
    uint64_t sequence = 0;
  };
  std::vector<Range> ranges_;
};

// A stored segment of a lane: `runs` as above.
std::string EncodeRuns(const std::vector<FreshRun>& runs, bool fifo);
absl::StatusOr<std::vector<FreshRun>> DecodeRuns(std::string_view body, bool fifo);
// `reader`: a StoreReader or a CommitBuilder.
template <class Reader>
absl::StatusOr<std::vector<FreshRun>> ReadSegment(const Reader& reader, const Keys& keys, LaneId lane, uint64_t segment,
                                                  bool fifo) {
  const std::string key = keys.Segment(lane, segment);
  ASSIGN_OR_RETURN(const std::string value, reader.Get(Family::kIndex, key));
  ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
  return DecodeRuns(body, fifo);
}

// Reads the segment of a lane; for replays of lanes with segments.
using SegmentReader =
    absl::FunctionRef<absl::StatusOr<std::vector<FreshRun>>(LaneId lane, uint64_t segment, bool fifo)>;

// Applies a delta, or to an empty state the pieces of a checkpoint, which fill `known`. `sequence` is the commit's.
// DataLoss if it is broken or does not fit.
absl::Status ApplyDelta(std::string_view body, uint64_t sequence, SegmentReader read_segment, KnownLanes* known,
                        CoreState* state);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_STATE_STATE_CODEC_H_
