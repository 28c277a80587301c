#include "broker/core/state/checkpoint.h"

#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "broker/model/labels.h"
#include "broker/model/release.h"
#include "common/coding.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// So many lanes that are over do not matter.
constexpr size_t kLanesOver = 100'000;
// What checkpoints that are demanded for them write in a second, at most.
constexpr Span kDemandedBytes = 5'000'000;

absl::StatusOr<std::vector<FreshRun>> NoSegment(LaneId /*lane*/, uint64_t /*segment*/, bool /*fifo*/) {
  return absl::DataLossError("a checkpoint reads a segment");
}

}  // namespace

absl::Status RestoreType(std::string_view key, std::string_view value, CoreState* state) {
  ASSIGN_OR_RETURN(const records::TypeRecord record, OpenRecord<records::TypeRecord>(key, value));
  const std::string labels = LabelText(record.labels());
  state->AddType(TypeId(Decoder(key.substr(2)).Big32()), record.name(), labels);
  if (releases::ReleaseOf(labels).empty()) ++state->types_by_queue()[record.queue()];
  return absl::OkStatus();
}

absl::Status RestoreQueue(std::string_view key, std::string_view value, CoreState* state) {
  ASSIGN_OR_RETURN(const records::QueueRecord record, OpenRecord<records::QueueRecord>(key, value));
  ReadQueueRecord(record, state->AddQueue(QueueId(Decoder(key.substr(2)).Big32()), record.name()));
  return absl::OkStatus();
}

absl::Status Checkpointer::LoadCheckpoint(const StoreReader& store, KnownLanes* known) {
  const std::string in_use = context_.keys.CheckpointInUse();
  const auto value = store.Get(Family::kMeta, in_use);
  if (value.ok()) {
    ASSIGN_OR_RETURN(const std::string_view body, OpenValue(in_use, *value));
    Decoder decoder(body);
    sequence_ = decoder.Varint();
    if (!decoder.ok()) return absl::DataLossError("the pointer to the current checkpoint is missing");
  } else if (!absl::IsNotFound(value.status())) {
    return value.status();
  }
  uint32_t pieces = 0;
  const auto load = [&](std::string_view key, std::string_view stored) -> absl::Status {
    keys_.emplace_back(key);
    Decoder place(key.substr(2));
    // Others are what is left of one that the broker did not finish.
    if (place.Big64() != sequence_) return absl::OkStatus();
    ASSIGN_OR_RETURN(const std::string_view piece, OpenValue(key, stored));
    if (place.Big32() != pieces) {
      return absl::DataLossError(fmt::format("piece {} of the checkpoint is missing", pieces));
    }
    bytes_ += piece.size();
    return Annotate(ApplyDelta(piece, sequence_, NoSegment, known, &context_.state),
                    fmt::format("piece {} of the checkpoint", pieces++));
  };
  RETURN_IF_ERROR(ScanEach(store, Family::kMeta, context_.keys.First('k'), context_.keys.Past('k'), load));
  if (!value.ok()) return absl::OkStatus();  // no checkpoint has been finished yet
  return known->complete() ? absl::OkStatus() : absl::DataLossError("the last pieces of the checkpoint are missing");
}

absl::Status Checkpointer::Recover(const StoreReader& store, uint64_t applied) {
  KnownLanes known;
  RETURN_IF_ERROR(LoadCheckpoint(store, &known));
  const auto read_segment = [&](LaneId lane, uint64_t segment, bool fifo) {
    return ReadSegment(store, context_.keys, lane, segment, fifo);
  };
  const auto missing = [](uint64_t first, uint64_t last) {
    return absl::DataLossError(fmt::format("the deltas of commits {} to {} are missing", first, last));
  };
  uint64_t last = sequence_;
  const auto replay = [&](std::string_view key, std::string_view value) -> absl::Status {
    const uint64_t sequence = Decoder(key.substr(1)).Big64();
    ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
    if (sequence != last + 1) return missing(last + 1, sequence - 1);
    last = sequence;
    delta_bytes_ += body.size();
    return Annotate(ApplyDelta(body, sequence, read_segment, &known, &context_.state),
                    fmt::format("delta of commit {}", sequence));
  };
  RETURN_IF_ERROR(
      ScanEach(store, Family::kDeltas, context_.keys.Delta(sequence_ + 1), context_.keys.Delta(applied + 1), replay));
  return last == applied ? absl::OkStatus() : missing(last + 1, applied);
}

void Checkpointer::DemandIfLanesAreFull() {
  const size_t lanes = context_.state.lane_count();
  if (next_ || lanes + lanes / 8 < context_.options.max_lanes || context_.now.elapsed < next_demand_) return;
  demanded_ = true;
  next_demand_ = context_.now.elapsed + std::max<Span>(kSecond, static_cast<Span>(bytes_) * kSecond / kDemandedBytes);
}

void Checkpointer::Store() {
  // Also before lanes that are over take as much memory as the others.
  const bool many_lanes = context_.state.lane_count() > 2 * lanes_ + kLanesOver;
  // While young keys heap up, a checkpoint would only repeat the deltas.
  const size_t worth_it =
      std::max<size_t>({context_.options.checkpoint_bytes, 4 * bytes_, 3 * context_.state.young().memory_bytes()});
  if (!next_ && (demanded_ || many_lanes || delta_bytes_ >= worth_it)) Begin();
  if (next_) {
    StorePiece();
    const bool at_once = next_->sequence == context_.sequence;
    if (next_->lane == kPastLanes) {
      Finish();
      if (at_once) return;
    }
  }
  const std::string body = EncodeDelta(context_.state);
  delta_bytes_ += body.size();
  context_.PutBody(Family::kDeltas, context_.keys.Delta(context_.sequence), body);
}

void Checkpointer::Begin() {
  next_ = Next();
  next_->sequence = context_.sequence;
  next_->blocks = EncodeBlocks(context_.state, context_.options.checkpoint_piece_bytes);
  demanded_ = false;
  delta_bytes_ = 0;
  // Of lanes that are gone: only a replay of what came before could still read them, and whoever clears a purged one.
  auto& garbage = context_.state.segment_garbage();
  if (garbage.empty()) return;
  absl::flat_hash_set<LaneId> purged;
  for (const auto& lane : context_.state.purged_lanes()) purged.insert(lane.lane);
  std::erase_if(garbage, [&](const CoreState::SegmentGarbage& segments) {
    if (purged.contains(segments.lane)) return false;
    next_->segments.push_back(segments);
    return true;
  });
}

void Checkpointer::StorePiece() {
  CoreState& state = context_.state;
  const LaneId first = next_->lane;
  std::string piece = EncodePiece(state, /*first=*/next_->keys.empty());
  if (!next_->blocks.empty()) {
    piece += next_->blocks.front();
    next_->blocks.pop_front();
  }
  // One lane at least, however much else there is.
  const size_t piece_bytes = std::max(context_.options.checkpoint_piece_bytes, piece.size() + 1);
  if (next_->blocks.empty() && !next_->has_young) {
    next_->young = AddYoungKeys(state, next_->young, piece_bytes, &piece);
    next_->has_young = next_->young.empty();
  }
  if (next_->has_young) next_->lane = AddLanes(state, first, context_.sequence, piece_bytes, &piece);
  next_->bytes += piece.size();
  next_->keys.push_back(context_.keys.CheckpointPiece(next_->sequence, static_cast<uint32_t>(next_->keys.size())));
  context_.PutBody(Family::kMeta, next_->keys.back(), piece);

  // What the piece leaves out goes: lanes that are over, and segments that were read.
  std::vector<Lane*> over;
  for (auto it = state.lanes().lower_bound(first); it != state.lanes().end() && it->first < next_->lane; ++it) {
    Lane* lane = it->second.get();
    LaneRuns& runs = lane->runs;
    if (const uint64_t deleted = runs.segment_deleted_next(); runs.segment_deleted() < deleted) {
      next_->segments.push_back({lane->id, runs.segment_deleted(), deleted});
      runs.set_segment_deleted(deleted);
    }
    if (lane->is_over()) over.push_back(lane);
  }
  for (Lane* lane : over) {
    context_.drop_lane(lane);
    state.RemoveLane(lane);
  }
}

void Checkpointer::Finish() {
  for (const std::string& key : keys_) context_.commit.Delete(Family::kMeta, key);
  context_.commit.DeleteRange(Family::kDeltas, context_.keys.Delta(sequence_),
                              context_.keys.Delta(next_->sequence + 1));
  for (const CoreState::SegmentGarbage& segments : next_->segments) {
    for (uint64_t segment = segments.begin; segment < segments.end; ++segment) {
      context_.commit.Delete(Family::kIndex, context_.keys.Segment(segments.lane, segment));
    }
  }
  std::string in_use;
  PutVarint(&in_use, next_->sequence);
  context_.PutBody(Family::kMeta, context_.keys.CheckpointInUse(), in_use);
  sequence_ = next_->sequence;
  keys_ = std::move(next_->keys);
  bytes_ = next_->bytes;
  lanes_ = context_.state.lane_count();
  next_.reset();
}

}  // namespace penstock::broker
