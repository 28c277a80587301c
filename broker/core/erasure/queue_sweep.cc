#include "broker/core/erasure/queue_sweep.h"

#include <algorithm>
#include <optional>

#include "absl/algorithm/container.h"
#include "common/status.h"

namespace penstock::broker::erasure {
namespace {

constexpr size_t kSweepPageBytes = 64 << 10;
constexpr size_t kSweepPageKeys = 256;
// A restart repeats at most this many pages.
constexpr int kPagesPerStore = 64;

// Queue ids start at 1, and are never reused.
uint32_t CountDeletedQueues(CoreState& state) {
  return state.next().queue - 1 - static_cast<uint32_t>(state.queues().size());
}

}  // namespace

absl::Status QueueSweep::Restore() {
  auto stored = GetRecord<records::SweepRecord>(context_.commit, Family::kMeta, context_.keys.QueueSweep());
  if (!absl::IsNotFound(stored.status())) {
    ASSIGN_OR_RETURN(record_, std::move(stored));
  }
  if (record_.deleted_queues() != CountDeletedQueues(context_.state)) Add(QueueId(), /*has_history=*/true, {});
  return absl::OkStatus();
}

void QueueSweep::Add(QueueId queue, bool has_history, const std::vector<std::string>& queue_patterns) {
  records::ErasureRecord& scope = *record_.add_waiting();
  scope.set_queue_id(queue.value());
  scope.mutable_queue_patterns()->Add(queue_patterns.begin(), queue_patterns.end());
  scope.set_keep_undelivered_events(true);
  if (has_history) record_.set_waiting_has_history(true);
  record_.set_deleted_queues(CountDeletedQueues(context_.state));
  if (!active()) StartPass();
  Store();
}

void QueueSweep::StartPass() {
  record_.clear_current();
  record_.mutable_current()->Swap(record_.mutable_waiting());
  record_.set_phase(record_.waiting_has_history() ? kHistory : kCache);
  record_.clear_waiting_has_history();
  last_owner_ = TaskId();
  start_sequence_ = context_.sequence;
}

void QueueSweep::Store() {
  context_.Put(Family::kMeta, context_.keys.QueueSweep(), record_);
  unstored_pages_ = 0;
}

absl::Status QueueSweep::Advance() {
  // The history of the open batch, which may have tasks of the queue, is not visible yet.
  if (context_.sequence == start_sequence_) return absl::OkStatus();
  const Keys& keys = context_.keys;
  // The janitor deletes the buckets that have ended.
  const uint32_t first_bucket = BucketOf(context_.now.wall + 1);
  const char kind = record_.phase() == kCache ? 'C' : 'L';
  ASSIGN_OR_RETURN(const bool done, record_.phase() == kHistory
                                        ? SweepPage(Family::kHistory, keys.FirstOfBucket(first_bucket), "")
                                        : SweepPage(Family::kIndex, keys.First(kind), keys.Past(kind)));
  if (done) {
    record_.clear_next_key();
    record_.set_phase(record_.phase() + 1);
    if (record_.phase() >= kDone) {
      swept_before_ = start_sequence_;
      StartPass();
    }
  }
  if (done || ++unstored_pages_ >= kPagesPerStore) Store();
  return absl::OkStatus();
}

absl::StatusOr<bool> QueueSweep::SweepPage(Family family, const std::string& begin, const std::string& end) {
  std::vector<std::pair<std::string, std::string>> page;
  size_t bytes = 0;
  bool done = true;
  RETURN_IF_ERROR(context_.commit.Scan(
      family, std::max(begin, record_.next_key()), end, [&](std::string_view key, std::string_view value) {
        page.emplace_back(key, value);
        bytes += value.size();
        // Two entries at least, to outpace a step's own completions.
        done = page.size() < 2 || (page.size() < kSweepPageKeys && bytes < kSweepPageBytes);
        return done;
      }));
  for (const auto& [key, value] : page) {
    if (const auto body = OpenValue(key, value); !body.ok()) {
      context_.Unreadable(body.status(), "a record that may belong to a deleted queue");
    } else {
      const absl::Status status = SweepEntry(key, *body);
      if (absl::IsAborted(status)) return false;
      RETURN_IF_ERROR(status);
    }
    record_.set_next_key(key + '\0');
  }
  if (family == Family::kHistory && !done) {
    // Skips the rest of what no deleted queue can have written.
    const std::string& last = page.back().first;
    const std::optional<HistoryAddress> address = Keys::AddressOfHistory(last);
    if (!address) {
      record_.set_next_key(context_.keys.History({Keys::BucketOfHistory(last), 0, QueueId(1)}));
    } else if (!address->queue.empty() && context_.state.FindQueue(address->queue) != nullptr) {
      record_.set_next_key(context_.keys.PastHistoryOf(address->bucket, address->queue));
    }
  }
  return done;
}

absl::Status QueueSweep::SweepEntry(const std::string& key, std::string_view body) {
  if (record_.phase() == kHistory) return SweepHistory(key, body);
  if (record_.phase() == kRelations) return SweepRelation(key, body);
  const QueueId queue(Decoder(std::string_view(key).substr(2)).Big32());
  if (context_.state.FindQueue(queue) == nullptr) context_.commit.Delete(Family::kIndex, key);
  return absl::OkStatus();
}

absl::Status QueueSweep::SweepHistory(const std::string& key, std::string_view body) {
  if (!Keys::AddressOfHistory(key)) return absl::OkStatus();  // it is deleted with its entry
  const auto has_queue = [this](const FinishedTask& task) { return context_.state.FindQueue(task.queue) != nullptr; };
  bool intact = true;
  RETURN_IF_ERROR(VisitHistory(body, [&](const FinishedTask& task) {
    intact = has_queue(task);
    return intact;
  }));
  return intact ? absl::OkStatus() : FilterHistory(context_, key, body, has_queue);
}

absl::Status QueueSweep::SweepRelation(const std::string& key, std::string_view body) {
  records::RelationRecord relation;
  RETURN_IF_ERROR(ParseRecord(body, &relation));
  const auto scope =
      absl::c_find_if(record_.current(), [&](const auto& queue) { return queue.queue_id() == relation.queue_id(); });
  const TaskId owner(Decoder(std::string_view(key).substr(2)).Big64());
  if (scope == record_.current().end() || owner == last_owner_) return absl::OkStatus();
  // The owner may have moved to another queue.
  ASSIGN_OR_RETURN(const std::optional<FoundTask> moved, remover_.Find(owner));
  if (!moved) erase_related_(owner, *scope);
  last_owner_ = owner;
  return absl::OkStatus();
}

}  // namespace penstock::broker::erasure
