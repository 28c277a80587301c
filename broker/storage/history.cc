#include "broker/storage/history.h"

#include <utility>

#include "broker/storage/differences.h"
#include "common/coding.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

enum FinishedFlag : uint8_t { kAsBefore = 1, kNoResult = 2, kHasRecord = 4, kHasIdentifiers = 8, kHasDetached = 16 };

// Reads entries one behind the other. What an entry shares with the one before it costs nothing: most tasks of a commit
// are neighbours, of one type, done by one worker.
class EntryDecoder {
 public:
  // Of entries that `decoder` stands at.
  EntryDecoder(Decoder& decoder, Time commit_time) : decoder_(decoder) {
    task_.create_time = task_.start_time = task_.end_time = commit_time;
  }

  // The next but for its worker, which stands in worker().
  const FinishedTask& Next() {
    task_.task = TaskId(task_.task.value() + static_cast<uint64_t>(decoder_.Signed()));
    task_.token = FencingToken(task_.token.value() + static_cast<uint64_t>(decoder_.Signed()));
    Add(decoder_.Signed(), &task_.create_time);
    Add(decoder_.Signed(), &task_.start_time);
    const uint8_t flags = decoder_.Byte();
    if ((flags & kAsBefore) == 0) {
      task_.queue = QueueId(static_cast<uint32_t>(decoder_.Varint()));
      task_.type = TypeId(static_cast<uint32_t>(decoder_.Varint()));
      task_.priority = decoder_.Byte();
      worker_ = decoder_.Varint();
    }
    task_.content_type = (flags & kNoResult) != 0 ? std::string_view() : decoder_.Bytes();
    task_.result = (flags & kNoResult) != 0 ? std::string_view() : decoder_.Bytes();
    task_.record = (flags & kHasRecord) != 0 ? decoder_.Bytes() : std::string_view();
    task_.identifiers = (flags & kHasIdentifiers) != 0 ? decoder_.Bytes() : std::string_view();
    task_.detached_result_bytes = (flags & kHasDetached) != 0 ? static_cast<uint32_t>(decoder_.Varint()) : 0;
    task_.detached_payload_bytes = (flags & kHasDetached) != 0 ? static_cast<uint32_t>(decoder_.Varint()) : 0;
    return task_;
  }
  uint64_t worker() const { return worker_; }

 private:
  // Of what is broken it may overflow, and wraps around.
  static void Add(int64_t difference, Time* time) {
    *time = static_cast<Time>(static_cast<uint64_t>(*time) + static_cast<uint64_t>(difference));
  }

  Decoder& decoder_;
  FinishedTask task_;
  uint64_t worker_ = 0;
};

}  // namespace

void HistoryBuilder::Add(const FinishedTask& task, Time commit_time) {
  if (entries_.empty()) {
    last_ = FinishedTask();
    last_.create_time = last_.start_time = commit_time;
    last_worker_ = 0;
  }
  size_t worker = last_worker_;
  if (worker >= workers_.size() || workers_[worker] != task.worker) {
    worker = 0;
    while (worker < workers_.size() && workers_[worker] != task.worker) ++worker;
    if (worker == workers_.size()) workers_.emplace_back(task.worker);
  }
  const bool as_before = !entries_.empty() && task.queue == last_.queue && task.type == last_.type &&
                         task.priority == last_.priority && worker == last_worker_;
  const bool no_result = task.content_type.empty() && task.result.empty();
  const bool has_detached = (task.detached_result_bytes | task.detached_payload_bytes) != 0;
  char head[4 * kVarintBytesMax + 1];
  char* end = WriteDifference(head, task.task.value(), last_.task.value());
  end = WriteDifference(end, task.token.value(), last_.token.value());
  end = WriteDifference(end, task.create_time, last_.create_time);
  end = WriteDifference(end, task.start_time, last_.start_time);
  *end++ = static_cast<char>((as_before ? kAsBefore : 0) | (no_result ? kNoResult : 0) |
                             (task.record.empty() ? 0 : kHasRecord) | (task.identifiers.empty() ? 0 : kHasIdentifiers) |
                             (has_detached ? kHasDetached : 0));
  entries_.append(head, static_cast<size_t>(end - head));
  if (!as_before) {
    if (stored_bytes_.empty() || task.queue != last_.queue) stored_bytes_.emplace_back(task.queue, 0);
    PutVarint(&entries_, task.queue.value());
    PutVarint(&entries_, task.type.value());
    entries_.push_back(static_cast<char>(task.priority));
    PutVarint(&entries_, worker);
  }
  if (!no_result) {
    PutBytes(&entries_, task.content_type);
    PutBytes(&entries_, task.result);
  }
  if (!task.record.empty()) PutBytes(&entries_, task.record);
  if (!task.identifiers.empty()) PutBytes(&entries_, task.identifiers);
  if (has_detached) {
    PutVarint(&entries_, task.detached_result_bytes);
    PutVarint(&entries_, task.detached_payload_bytes);
  }
  stored_bytes_.back().second += StoredBytes(task);
  last_ = task;
  last_worker_ = worker;
}

std::optional<FencingToken> HistoryBuilder::TokenOf(TaskId task) const {
  Decoder decoder(entries_);
  EntryDecoder entries(decoder, 0);
  while (!decoder.done()) {
    if (const FinishedTask& entry = entries.Next(); entry.task == task) return entry.token;
  }
  return std::nullopt;
}

void HistoryBuilder::Rewrite(Time commit_time, HistoryEdit keep) {
  const HistoryBuilder old = std::exchange(*this, {});
  Decoder decoder(old.entries_);
  EntryDecoder entries(decoder, commit_time);
  while (!decoder.done()) {
    FinishedTask task = entries.Next();
    task.worker = old.workers_[entries.worker()];
    if (keep(task)) Add(task, commit_time);
  }
}

std::string HistoryBuilder::Finish(Time commit_time) {
  std::string body;
  body.reserve(64 + entries_.size());
  PutSigned(&body, commit_time);
  PutVarint(&body, workers_.size());
  for (const std::string& worker : workers_) PutBytes(&body, worker);
  body += entries_;
  workers_.clear();
  entries_.clear();
  stored_bytes_.clear();
  return body;
}

absl::Status VisitHistory(std::string_view body, absl::FunctionRef<bool(const FinishedTask&)> visit) {
  Decoder decoder(body);
  const Time commit_time = decoder.Signed();
  const uint64_t worker_count = decoder.Varint();
  std::vector<std::string_view> workers;
  for (uint64_t i = 0; i < worker_count && decoder.ok(); ++i) workers.push_back(decoder.Bytes());
  EntryDecoder entries(decoder, commit_time);
  while (decoder.ok() && !decoder.done()) {
    FinishedTask task = entries.Next();
    if (!decoder.ok() || entries.worker() >= workers.size()) {
      return absl::DataLossError("a history record is corrupt");
    }
    task.worker = workers[entries.worker()];
    if (!visit(task)) return absl::OkStatus();
  }
  return decoder.ok() ? absl::OkStatus() : absl::DataLossError("a history record is corrupt");
}

absl::StatusOr<std::string> RewriteHistory(std::string_view body, HistoryEdit keep) {
  const Time commit_time = Decoder(body).Signed();
  HistoryBuilder builder;
  RETURN_IF_ERROR(VisitHistory(body, [&](FinishedTask task) {
    if (keep(task)) builder.Add(task, commit_time);
    return true;
  }));
  return builder.empty() ? std::string() : builder.Finish(commit_time);
}

}  // namespace penstock::broker
