#include "broker/core/output/writer.h"

#include <algorithm>

#include "common/name_hash.h"
#include "fmt/format.h"

namespace penstock::broker::output {
namespace {

// What an entry counts beside its content. Part of the storage format.
constexpr size_t kEntryOverheadBytes = 16;
constexpr size_t kChunkBytes = 32 << 10;
// Bounds what ReadHead scans, and how far stored bytes lag behind.
constexpr uint64_t kHeadIntervalBytes = 4 << 10;
constexpr size_t kMaxDependencies = 4 * flows::kMaxSteps;

uint32_t DigestOf(const Write& item) { return static_cast<uint32_t>(NameHash(item.data)); }

}  // namespace

void Writer::Create(const records::TaskRecord& task) {
  head_.set_stream_id(task_.value());
  head_.set_token(token_.value());
  head_.set_revision(task.revision());
  head_changed_ = true;
}

absl::Status Writer::Open(const records::TaskRecord& task) {
  ASSIGN_OR_RETURN(head_, ReadHead(context_.commit, context_.keys, task_));
  const auto add = [this](std::string_view key, const Dependency& dependency) {
    if (dependency.step().empty()) {
      sequence_starts_.emplace_back(key, dependency);
    } else {
      live_steps_[dependency.step()] = key;
    }
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(
      ScanParts<Dependency>(context_.commit, context_.keys, TaskId(head_.stream_id()), kDependencyKind, 0, add));
  return head_.token() == token_.value() ? absl::OkStatus() : BeginRun(task);
}

absl::Status Writer::BeginRun(const records::TaskRecord& task) {
  Outcomes outcomes;
  if (task.has_steps()) {
    ASSIGN_OR_RETURN(outcomes, Outcomes::Load(journals_, task_, token_));
  }
  std::vector<std::string> repeated_steps;
  for (const auto& [step, key] : live_steps_) {
    if (!outcomes.Has(step)) repeated_steps.push_back(step);
  }
  RollBack(task, outcomes);

  records::OutputTailRecord& tail = *head_.mutable_tail();
  const uint64_t keep_through = std::max(head_.kept().position(), head_.checkpoint_position());
  const bool discards = keep_through < tail.live().position() || !repeated_steps.empty();
  *tail.mutable_live() = head_.kept();
  tail.mutable_live()->set_position(keep_through);
  tail.mutable_live()->clear_count();
  tail.mutable_live()->clear_digest();
  tail.clear_next_offset();
  head_.set_token(token_.value());
  head_.set_revision(task.revision());
  head_.clear_has_ordered_checkpoint();
  head_changed_ = true;
  const bool woken = static_cast<State>(task.state()) == State::kBlocked;
  // A task that snoozes forever must not grow its stream.
  if (discards || (!woken && tail.position() != 0 && tail.marked_attempt() != attempt_)) AppendMarker(repeated_steps);
  return absl::OkStatus();
}

void Writer::RollBack(const records::TaskRecord& task, const Outcomes& outcomes) {
  if (!task.has_checkpoint()) head_.clear_checkpoint_position();
  if (!task.has_steps() && task.revision() != head_.revision()) head_.clear_kept();  // its input may have changed
  for (const auto& [key, start] : sequence_starts_) {
    if (start.after_sequence() > kept().after_sequence) break;
    if (outcomes.CountThrough(start.after_sequence()) != start.outcomes()) *head_.mutable_kept() = start.before();
  }
  while (!sequence_starts_.empty() && sequence_starts_.back().second.after_sequence() > kept().after_sequence) {
    context_.commit.Delete(Family::kIndex, sequence_starts_.back().first);
    sequence_starts_.pop_back();
  }
}

absl::Status Writer::Apply(const Write& write) {
  const uint64_t position = head_.tail().position();
  switch (write.kind) {
    case Write::Kind::kItem:
      if (IsReplay(write)) {
        CompareReplay(write);
      } else {
        RETURN_IF_ERROR(AppendItem(write));
      }
      break;
    case Write::Kind::kKeep:
      if (!IsReplaying(head_)) *head_.mutable_kept() = head_.tail().live();
      head_.mutable_kept()->set_position(head_.tail().live().position());
      break;
    case Write::Kind::kRestartStep:
      if (live_steps_.contains(write.step)) AppendMarker({write.step});
      break;
    case Write::Kind::kCheckpoint:
      KeepForCheckpoint();
      head_.set_has_ordered_checkpoint(true);
      break;
  }
  head_.mutable_tail()->set_next_offset(head_.tail().next_offset() + 1);
  if (head_.tail().position() == position) head_changed_ = true;
  if (chunk_bytes_ >= kChunkBytes) WriteChunk();
  return absl::OkStatus();
}

void Writer::CompareReplay(const Write& item) {
  if (!IsReplaying(head_)) {
    replay_changed_ = true;
    return;
  }
  records::OutputPrefixRecord& live = *head_.mutable_tail()->mutable_live();
  live.set_count(live.count() + 1);
  live.set_digest(live.digest() + DigestOf(item));
  if (!IsReplaying(head_)) EndReplay();
}

void Writer::EndReplay() {
  records::OutputPrefixRecord& live = *head_.mutable_tail()->mutable_live();
  if (live.digest() != head_.kept().digest()) replay_changed_ = true;
  live.set_count(head_.kept().count());
  live.set_digest(head_.kept().digest());
}

void Writer::KeepForCheckpoint() {
  head_.set_checkpoint_position(head_.tail().live().position());
  head_changed_ = true;
}

absl::Status Writer::AppendItem(const Write& item) {
  const size_t bytes = kEntryOverheadBytes + item.data.size() + item.step.size();
  if (const uint64_t limit = context_.options.max_output_bytes_per_task; head_.tail().bytes() + bytes > limit) {
    return absl::OutOfRangeError(
        fmt::format("the output stream is full: {} stored and {} new bytes exceed limits.output_bytes_per_task ({}), "
                    "which covers all attempts and redrives; raise the limit, or emit less in a new task",
                    head_.tail().bytes(), bytes, limit));
  }
  if (item.point.ordinal != 0 && IsReplaying(head_)) EndReplay();
  RETURN_IF_ERROR(AddDependency(item));
  Chunk::Entry* entry = AppendEntry(bytes);
  entry->set_json(item.data);
  if (!item.step.empty()) {
    entry->set_step(item.step);
    return absl::OkStatus();
  }
  records::OutputPrefixRecord& live = *head_.mutable_tail()->mutable_live();
  const Point highest = std::max(item.point, Point{live.after_sequence(), live.ordinal()});
  live.set_position(head_.tail().position());
  live.set_after_sequence(highest.after_sequence);
  live.set_ordinal(highest.ordinal);
  if (item.point.ordinal == 0) return absl::OkStatus();
  live.set_count(live.count() + 1);
  live.set_bytes(live.bytes() + bytes);
  live.set_digest(live.digest() + DigestOf(item));
  return absl::OkStatus();
}

absl::Status Writer::AddDependency(const Write& item) {
  const records::OutputPrefixRecord& live = head_.tail().live();
  const bool exists =
      item.step.empty() ? item.point.after_sequence <= live.after_sequence() : live_steps_.contains(item.step);
  if (exists) return absl::OkStatus();
  if (live_steps_.size() + sequence_starts_.size() >= kMaxDependencies) {
    return absl::InvalidArgumentError(
        fmt::format("a stream can have at most {} different values of step and after_sequence", kMaxDependencies));
  }
  const std::string key = KeyOf(kDependencyKind, head_.tail().position() + 1);
  Dependency dependency;
  if (item.step.empty()) {
    ASSIGN_OR_RETURN(const Outcomes outcomes, Outcomes::Load(journals_, task_, token_));
    *dependency.mutable_before() = live;
    dependency.set_after_sequence(item.point.after_sequence);
    dependency.set_outcomes(outcomes.CountThrough(item.point.after_sequence));
    sequence_starts_.emplace_back(key, dependency);
  } else {
    dependency.set_step(item.step);
    live_steps_[item.step] = key;
  }
  context_.Put(Family::kIndex, key, dependency);
  return absl::OkStatus();
}

void Writer::AppendMarker(const std::vector<std::string>& steps) {
  Chunk::Restart restart;
  restart.set_attempt(attempt_);
  restart.set_keep_through(head_.tail().live().position());
  size_t bytes = kEntryOverheadBytes;
  for (const std::string& step : steps) {
    restart.add_steps(step);
    bytes += step.size();
    context_.commit.Delete(Family::kIndex, live_steps_.at(step));
    live_steps_.erase(step);
  }
  *AppendEntry(bytes)->mutable_restart() = std::move(restart);
  head_.mutable_tail()->set_marked_attempt(attempt_);
}

Chunk::Entry* Writer::AppendEntry(size_t bytes) {
  records::OutputTailRecord& tail = *head_.mutable_tail();
  tail.set_position(tail.position() + 1);
  tail.set_bytes(tail.bytes() + bytes);
  tail.clear_marked_attempt();
  chunk_bytes_ += bytes;
  return chunk_.add_entries();
}

void Writer::WriteChunk() {
  Chunk chunk = std::exchange(chunk_, Chunk());  // Clear would keep the memory of large items
  chunk_bytes_ = 0;
  *chunk.mutable_tail() = head_.tail();
  context_.Put(Family::kIndex, KeyOf(kChunkKind, head_.tail().position()), chunk);
  context_.effects.needs_sync = true;  // even in a relaxed queue, a position must never be reused
  readers_.Publish(task_, chunk);
}

void Writer::Flush() {
  if (chunk_bytes_ > 0) WriteChunk();
  if (!head_changed_ && head_.tail().bytes() - stored_bytes_ < kHeadIntervalBytes) return;
  context_.Put(Family::kTasks, context_.keys.OutputHead(task_), head_);
  context_.effects.needs_sync = true;
  head_changed_ = false;
  stored_bytes_ = head_.tail().bytes();
}

void Writer::FlushHead() {
  if (head_.tail().bytes() != stored_bytes_) head_changed_ = true;
  Flush();
}

}  // namespace penstock::broker::output
