#include "broker/api/output/stream_output.h"

#include <algorithm>
#include <functional>
#include <string>
#include <utility>
#include <variant>

#include "broker/api/access/producer_check.h"
#include "broker/api/command_poster.h"
#include "broker/api/fields.h"
#include "broker/api/lookup/task_type.h"
#include "broker/api/outbound/admit.h"
#include "broker/api/outbound/memory.h"
#include "broker/core/output/read.h"
#include "common/mutex.h"
#include "common/status.h"
#include "fmt/format.h"
#include "google/protobuf/util/time_util.h"

namespace penstock::broker::output {
namespace {

using Response = v1::StreamOutputResponse;
using Room = std::shared_ptr<outbound::Reservation>;

constexpr size_t kPageBytes = 48 << 10;

void AddEntries(const Entries& entries, Response* response) {
  for (const Entry& entry : entries) {
    v1::OutputEntry& out = *response->add_entries();
    out.set_position(entry.position);
    if (entry.restart) {
      v1::OutputRestart& restart = *out.mutable_restart();
      restart.set_attempt(static_cast<int32_t>(entry.restart->attempt));
      restart.set_keep_through(entry.restart->keep_through);
      for (const std::string& step : entry.restart->steps) restart.add_steps(step);
    } else {
      out.set_json(entry.json);
      if (!entry.step.empty()) out.set_step(entry.step);
    }
  }
}

size_t BufferedBytes(const Entry& entry) {
  size_t bytes = sizeof(v1::OutputEntry) + entry.json.size() + entry.step.size();
  if (entry.restart) {
    for (const std::string& step : entry.restart->steps) bytes += sizeof(std::string) + step.size();
  }
  return bytes;
}

bool ShowsEnd(const TaskSnapshot& snapshot) {
  return snapshot.place == TaskSnapshot::Place::kFinished || IsFinal(snapshot.state);
}

// Serves one StreamOutput call. A reader that keeps up gets its entries from the core's events, through a small buffer.
// When that is full, only the stream's last position is noted, and the reader catches up from the store.
//
// One operation runs at a time, on any thread: reading the task, reading a page, or sending a response.
class OutputSource final : public OutStream::Source,
                           public Waiter,
                           private CommandPoster::Owner,
                           public std::enable_shared_from_this<OutputSource> {
 public:
  OutputSource(Api& api, TaskId task, const v1::StreamOutputRequest& request, std::shared_ptr<OutStream> call)
      : api_(api),
        task_(task),
        type_(request.type()),
        stored_only_(request.stored_only()),
        restricted_(!Allows(call->pass().get(), Right::kReadPayloads, kAllQueues)),
        call_(std::move(call)),
        poster_(api.context.door, *this),
        taken_(request.after_position()) {}

  absl::Status Start() {
    ticket_ = api_.context.tickets.AddLasting(shared_from_this());
    absl::Status status = api_.context.door.Post(FollowCommand{ticket_, task_}, kSmallCommandBytes);
    if (!status.ok()) {
      api_.context.tickets.Remove(ticket_);
      return status;
    }
    ++api_.output_counters.readers;
    call_->Attach(shared_from_this());
    FinishOperation();
    return absl::OkStatus();
  }

  void OnReply(Reply reply) override {
    if (!reply.status.ok()) return call_->End(reply.status);
    {
      auto& followed = std::get<FollowReply>(reply.value);
      MutexLock lock(mu_);
      snapshot_ = std::move(followed.snapshot);
      stream_ = followed.stream;
      last_ = followed.last_position;
      out_of_range_ = taken_ > last_;
      last_is_final_ = stored_only_ || out_of_range_ || ShowsEnd(snapshot_);
      must_read_task_ = true;
    }
    Advance();
  }

  void OnWatchEvent(WatchEvent event) override {
    if (!event.status.ok()) return call_->End(event.status);
    {
      MutexLock lock(mu_);
      if (last_is_final_) return;
      if (event.output != nullptr) {
        OnEntries(*event.output);
      } else {
        snapshot_ = std::move(event.snapshot);
        last_is_final_ = must_read_task_ = true;
      }
    }
    Advance();
  }

  void OnWritten() override { FinishOperation(); }

  void OnEnd() override {
    {
      MutexLock lock(mu_);
      closed_ = true;
    }
    --api_.output_counters.readers;
    api_.context.tickets.Remove(ticket_);
    poster_.Post(UnwatchCommand{ticket_}, kSmallCommandBytes, shared_from_this());
  }

 private:
  void OnEntries(const Entries& entries) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    const bool caught_up = taken_ == last_;
    size_t bytes = buffer_bytes_;
    for (const Entry& entry : entries) {
      last_ = entry.position;
      bytes += BufferedBytes(entry);
      // Before each run, another producer may have replaced the task through its unique key.
      if (restricted_ && (entry.position == 1 || entry.restart)) must_read_task_ = true;
    }
    if (!caught_up || bytes > outbound::kUncountedBytes) return;
    if (buffer_ == nullptr) buffer_ = std::make_unique<Response>();
    AddEntries(entries, buffer_.get());
    buffer_bytes_ = bytes;
    taken_ = last_;
  }

  void FinishOperation() {
    {
      MutexLock lock(mu_);
      busy_ = false;
    }
    Advance();
  }

  // Starts the next operation, unless one is running.
  void Advance() {
    std::function<void()> operation;
    std::unique_ptr<Response> response;
    {
      MutexLock lock(mu_);
      if (busy_ || closed_) return;
      const bool drained = buffer_ == nullptr && taken_ == last_;
      if (greeting_ != nullptr) {
        response = std::move(greeting_);
      } else if (std::exchange(must_read_task_, false) || (drained && outcome_deferred_)) {
        operation = [this, admitted = opened_, snapshot = snapshot_] {
          Read([this, snapshot](TaskReader& reader) { return ReadTask(reader, snapshot); }, admitted);
        };
      } else if (buffer_ != nullptr) {
        response = std::move(buffer_);
        buffer_bytes_ = 0;
      } else if (taken_ < last_) {
        operation = [this, stream = stream_, after = taken_, through = last_] {
          SendPage({stream, after, through}, nullptr);
        };
      } else if (outcome_ != nullptr) {
        response = std::move(outcome_);
      } else if (opened_ && stored_only_) {
        operation = [this] { call_->End(absl::OkStatus()); };
      } else {
        return;
      }
      busy_ = true;
    }
    if (response == nullptr) return operation();
    const bool last = response->has_task();
    call_->Say(std::move(response), last);
  }

  // Runs `read` in the read pool. An error ends the call.
  void Read(std::function<absl::Status(TaskReader&)> read, bool admitted) {
    const absl::Status rejected = api_.context.Read(
        [self = shared_from_this(), read = std::move(read)](std::unique_ptr<TaskReader> reader) {
          const absl::Status status = reader == nullptr ? StoppingError() : read(*reader);
          if (!status.ok()) self->call_->End(status);
        },
        admitted);
    if (!rejected.ok()) call_->End(rejected);
  }

  absl::Status ReadTask(TaskReader& reader, const TaskSnapshot& snapshot) {
    v1::Task task;
    absl::Status status = reader.Read(snapshot, kOutcomeParts, &task);
    if (absl::IsNotFound(status) && !ShowsEnd(snapshot)) {
      // A task without retention may just have finished. The core's event then has its outcome.
      MutexLock lock(mu_);
      if (opened_ || ShowsEnd(snapshot_)) status = absl::OkStatus();
    }
    RETURN_IF_ERROR(status);
    if (!task.spec().queue().empty() && task.dead_letter_source().empty()) queue_ = task.spec().queue();
    RETURN_IF_ERROR(CheckPermission(reader));
    RETURN_IF_ERROR(lookup::CheckType(type_, task));
    RETURN_IF_ERROR(OnTask(std::move(task), ShowsEnd(snapshot)));
    FinishOperation();
    return absl::OkStatus();
  }

  absl::Status CheckPermission(const TaskReader& reader) const {
    if (!restricted_) return absl::OkStatus();
    const Grant& grant = call_->pass()->grant;
    if (grant.Allows(Right::kReadPayloads, queue_)) return absl::OkStatus();
    ASSIGN_OR_RETURN(const bool is_producer, ReadIsProducer(reader, task_, grant.name));
    if (is_producer && grant.Allows(Right::kSubmit, queue_)) return absl::OkStatus();
    return grant.Lacks(Right::kReadPayloads, "the queue of this task");
  }

  // The store may be ahead of the core's events, so `task` may be newer than the snapshot that it was read with.
  absl::Status OnTask(v1::Task task, bool snapshot_shows_end) {
    MutexLock lock(mu_);
    if (out_of_range_) {
      return absl::OutOfRangeError(
          fmt::format("cannot read after position {}, because the stream has {} entries; read it from the beginning",
                      taken_, last_));
    }
    const bool first = !std::exchange(opened_, true);
    if (first) {
      greeting_ = std::make_unique<Response>();
      greeting_->set_task_id(task_.ToString());
      if (task.has_create_time()) *greeting_->mutable_create_time() = task.create_time();
    }
    const bool expects_end = snapshot_shows_end || outcome_deferred_;
    if (!IsFinal(static_cast<State>(task.state()))) {
      return expects_end ? absl::UnavailableError("the task has changed; reconnect") : absl::OkStatus();
    }
    // The core may not remember a task that finished before the call.
    if (!expects_end && !(first && task.output_entries() <= last_)) return absl::OkStatus();
    last_is_final_ = true;
    // What a dead letter emits in its dead-letter queue is not for its callers.
    if (!task.dead_letter_source().empty()) last_ = std::clamp(task.output_entries(), taken_, last_);
    // A slow reader must not hold a large result outside the memory budget.
    outcome_deferred_ =
        (first || buffer_ != nullptr || taken_ < last_) && task.ByteSizeLong() > outbound::kUncountedBytes;
    if (outcome_deferred_) {
      RetainResult(std::move(task));
    } else {
      outcome_ = std::make_unique<Response>();
      *outcome_->mutable_task() = std::move(task);
    }
    return absl::OkStatus();
  }

  // Puts a result that expires soon into the snapshot, as the core does for a reader that saw the task complete.
  void RetainResult(v1::Task task) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    if (snapshot_.shared_result != nullptr || task.result().empty() || !outbound::ExpiresSoon(api_, task)) return;
    snapshot_.shared_result = outbound::MemoryOf(api_).results->Retain(std::move(*task.mutable_result()));
    if (snapshot_.shared_result == nullptr) return;
    snapshot_.state = State::kCompleted;
    snapshot_.attempt = static_cast<uint32_t>(task.attempt());
    snapshot_.end_time = google::protobuf::util::TimeUtil::TimestampToMicroseconds(task.end_time());
    snapshot_.result_content_type = task.result_content_type();
  }

  struct Range {
    TaskId stream;
    uint64_t after = 0;
    uint64_t through = 0;
  };

  void SendPage(Range range, Room room) {
    Read([this, range, room = std::move(room)](TaskReader& reader) { return ReadPage(reader, range, room); },
         /*admitted=*/true);
  }

  absl::Status ReadPage(const TaskReader& reader, Range range, Room room) {
    ASSIGN_OR_RETURN(const Entries entries,
                     ReadEntries(reader.store(), reader.keys(), range.stream, range.after, range.through, kPageBytes));
    auto response = std::make_unique<Response>();
    AddEntries(entries, response.get());
    const size_t bytes = response->ByteSizeLong();
    if (room == nullptr && bytes > outbound::kUncountedBytes) {
      const Caller& caller = call_->recipient();
      outbound::Budget& budget = outbound::BudgetOf(api_, caller);
      room = budget.TryReserve(outbound::RecipientOf(caller), bytes);
      if (room == nullptr) {
        budget.Reserve(outbound::RecipientOf(caller), bytes,
                       [self = shared_from_this(), range](absl::StatusOr<Room> granted) {
                         granted.ok() ? self->SendPage(range, *std::move(granted)) : self->call_->End(granted.status());
                       });
        return absl::OkStatus();
      }
    }
    if (room != nullptr) room->StartSending(bytes);
    {
      MutexLock lock(mu_);
      taken_ = entries.back().position;
    }
    call_->Say(std::move(response), /*last=*/false, std::move(room));
    return absl::OkStatus();
  }

  Api& api_;
  const TaskId task_;
  const std::string type_;
  const bool stored_only_;
  const bool restricted_;  // the caller may not read every task's stream
  const std::shared_ptr<OutStream> call_;
  CommandPoster poster_;
  Ticket ticket_;                       // constant after Start
  std::string queue_ = call_->queue();  // used only by the running operation

  Mutex mu_;
  bool busy_ ABSL_GUARDED_BY(mu_) = true;     // Start is the first operation
  bool opened_ ABSL_GUARDED_BY(mu_) = false;  // the task has been read once
  bool closed_ ABSL_GUARDED_BY(mu_) = false;
  bool must_read_task_ ABSL_GUARDED_BY(mu_) = false;
  TaskSnapshot snapshot_ ABSL_GUARDED_BY(mu_);
  TaskId stream_ ABSL_GUARDED_BY(mu_);
  uint64_t taken_ ABSL_GUARDED_BY(mu_);     // the last position that was sent or is in buffer_
  uint64_t last_ ABSL_GUARDED_BY(mu_) = 0;  // the last committed position
  bool last_is_final_ ABSL_GUARDED_BY(mu_) = false;
  bool out_of_range_ ABSL_GUARDED_BY(mu_) = false;
  // Unsent responses, in order.
  std::unique_ptr<Response> greeting_ ABSL_GUARDED_BY(mu_);
  std::unique_ptr<Response> buffer_ ABSL_GUARDED_BY(mu_);
  std::unique_ptr<Response> outcome_ ABSL_GUARDED_BY(mu_);
  size_t buffer_bytes_ ABSL_GUARDED_BY(mu_) = 0;
  bool outcome_deferred_ ABSL_GUARDED_BY(mu_) = false;  // the task is read again after the last entry
};

}  // namespace

absl::Status StreamOutput(Api& api, const v1::StreamOutputRequest& request, const std::shared_ptr<OutStream>& stream) {
  ASSIGN_OR_RETURN(const TaskId task, CheckTaskId(FieldPath("task_id"), request.task_id()));
  return std::make_shared<OutputSource>(api, task, request, stream)->Start();
}

}  // namespace penstock::broker::output
