#include "broker/api/tasks/task_walk.h"

#include <algorithm>
#include <utility>
#include <variant>
#include <vector>

#include "broker/api/fields.h"
#include "broker/api/open_calls.h"
#include "broker/api/tasks/convert.h"
#include "broker/api/tasks/timer_batch.h"
#include "broker/api/ticket_table.h"
#include "broker/api/workflows/specs.h"
#include "broker/core/state/core_state.h"
#include "broker/core/state/lane_head.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"

namespace penstock::broker {
namespace {

// What one call may look at: a page may be short and not the last.
constexpr int kStepsMax = 32;
constexpr size_t kCostMax = 5'000;         // a task, or a lane, costs 1,
constexpr size_t kPayloadPerCost = 1'024;  // and so many bytes of a payload that is looked into, too
constexpr uint32_t kRunsMax = 256;
constexpr uint32_t kRunningMax = 500;
constexpr size_t kBlockCost = 8;
constexpr size_t kDoneMax = 256;
constexpr size_t kTimersMin = 256;
constexpr size_t kSkippedTimersPerCost = 16;
constexpr size_t kMismatchesPerMatch = 4;  // with more, a filter is selective enough to screen blocks
// Skipping history is much cheaper than reading tasks. A record counts as at least this many bytes.
constexpr size_t kHistoryBytesPerCost = 1'024;
constexpr size_t kHistoryRecordBytes = 128;
// Marks a position within a history record as a task id. Brokers before format 6 counted entries, which a deletion
// from the record would shift.
constexpr uint64_t kFromTaskId = uint64_t{1} << 63;
// Marks a position among the queue's own history records, as opposed to the shared ones.
constexpr uint64_t kOwnHistory = uint64_t{1} << 63;
constexpr size_t kHistorySeekCost = 4;

bool Waits(v1::TaskState state) {
  return state == v1::TASK_STATE_SCHEDULED || state == v1::TASK_STATE_AVAILABLE || state == v1::TASK_STATE_RETRYABLE ||
         state == v1::TASK_STATE_BLOCKED;
}

class ContextSource final : public TaskSource {
 public:
  explicit ContextSource(ApiContext& context) : TaskSource(context.screens), context_(context) {}

  void Ask(Command command, size_t bytes, std::function<void(Reply)> done) override {
    std::visit(
        [&](auto& named) {
          if constexpr (requires { named.ticket; }) {
            broker::Ask(context_.door, context_.tickets, std::move(named), bytes, std::move(done));
          } else {
            done(Reply{Ticket(), absl::InternalError("this command has no response"), {}});
          }
        },
        command);
  }

  absl::Status Read(std::function<void(std::unique_ptr<TaskReader>)> read) override {
    return context_.Read(std::move(read));
  }

 private:
  ApiContext& context_;
};

// One walk. It goes through the phases in which tasks may be found, and in each alternates between asking the core and
// reading in the pool. One step runs at a time; the steps share ownership.
class Walker final : public std::enable_shared_from_this<Walker> {
 public:
  Walker(std::shared_ptr<TaskSource> source, std::shared_ptr<const TaskFilter> filter, const PageToken& from,
         uint32_t page_size, TaskWalk::Done done)
      : source_(std::move(source)),
        filter_(std::move(filter)),
        page_size_(page_size),
        done_(std::move(done)),
        token_(from) {}

  void Start() {
    if (token_.phase >= kEnd) {
      return Finish(BadField(FieldPath("page_token"), "is invalid; use the next_page_token of the previous page"));
    }
    if (token_.phase != kStart && token_.filter != filter_->hash()) {
      return Finish(
          BadField(FieldPath("page_token"), "belongs to a different filter; start again from the first page"));
    }
    token_.filter = filter_->hash();
    screen_ = source_->screens().Take(NameOfPage());
    if (token_.phase == kStart) NextPhase();
    Step();
  }

 private:
  // Stored in page tokens: never renumber.
  enum Phase : uint8_t {
    kStart = 0,
    kWaiting = 1,    // lanes: place = lane, block, slot
    kTimers = 2,     // one lane's timers: place = lane, due, task
    kRunning = 3,    // by session: place = token of the last task, its session
    kDead = 4,       // newest first: place = end, task of the last
    kCancelled = 5,  // the same
    kCompleted = 6,  // the same: those with a record
    kHistory = 7,    // newest first: place = kOwnHistory | part << 32 | bucket, sequence, kFromTaskId | next task
    kEnd = 8,
  };

  // Such a walk stays in its first phase: place = the last task.
  bool by_key() const { return !filter_->unique_key().empty(); }

  bool WantsPhase(Phase phase) const {
    switch (phase) {
      case kWaiting:
        return filter_->MayFit(v1::TASK_STATE_SCHEDULED) || filter_->MayFit(v1::TASK_STATE_AVAILABLE) ||
               filter_->MayFit(v1::TASK_STATE_RETRYABLE) || filter_->MayFit(v1::TASK_STATE_BLOCKED);
      case kRunning:
        return filter_->MayFit(v1::TASK_STATE_RUNNING);
      case kDead:
        return filter_->MayFit(v1::TASK_STATE_DEAD);
      case kCancelled:
        return filter_->MayFit(v1::TASK_STATE_CANCELLED);
      case kCompleted:
      case kHistory:
        return filter_->MayFit(v1::TASK_STATE_COMPLETED);
      default:  // kTimers is entered from kWaiting only
        return phase == kEnd;
    }
  }

  void NextPhase() {
    auto phase = static_cast<Phase>(token_.phase);
    do {
      phase = static_cast<Phase>(phase + 1);
    } while (!WantsPhase(phase));
    MoveTo(phase);
  }
  void MoveTo(Phase phase, uint64_t a = 0, uint64_t b = 0, uint64_t c = 0) {
    token_.phase = phase;
    token_.place = {a, b, c};
  }

  // Takes the next step, or answers.
  void Step() {
    if (token_.phase == kEnd || Full() || ++steps_ > kStepsMax) return Finish(absl::OkStatus());
    if (by_key()) {
      ListByKeyCommand command = {{}, filter_->queue(), filter_->unique_key()};
      if (token_.place[0] != 0) command.before = TaskId(token_.place[0]);
      return AskThenRead(std::move(command), &Walker::VisitByKey);
    }
    if (token_.phase == kRunning) {
      ListRunningCommand command;
      command.queue = filter_->queue();
      command.after = {SessionNumber(token_.place[1]), FencingToken(token_.place[0])};
      command.limit = kRunningMax;
      return AskThenRead(std::move(command), &Walker::VisitRunning);
    }
    // Those of finished tasks tell the queue's number; a lane's timers are read from the store, into which this puts
    // the young ones.
    ListLanesCommand command;
    command.queue = filter_->queue();
    command.max_runs = token_.phase == kWaiting ? kRunsMax : 1;
    command.key = filter_->key();
    command.group = filter_->group();
    if (token_.phase == kWaiting) {
      command.from_lane = LaneId(static_cast<uint32_t>(token_.place[0]));
      command.from_block = BlockId(token_.place[1]);
    }
    AskThenRead(std::move(command), &Walker::VisitReply);
  }

  // Calls `visit` with the core's answer and a fresh reader_, then steps on.
  template <class Answer, class CommandType>
  void AskThenRead(CommandType command, absl::Status (Walker::*visit)(const Answer&)) {
    source_->Ask(std::move(command), kSmallCommandBytes, [self = shared_from_this(), visit](Reply reply) {
      auto* answer = std::get_if<Answer>(&reply.value);
      if (answer == nullptr) return self->Finish(reply.status);
      const absl::Status refused =
          self->source_->Read([self, visit, answer = std::make_shared<const Answer>(std::move(*answer))](
                                  std::unique_ptr<TaskReader> reader) {
            if (reader == nullptr) return self->Finish(StoppingError());
            self->reader_ = std::move(reader);
            const absl::Status status = (*self.*visit)(*answer);
            self->reader_.reset();
            if (!status.ok()) return self->Finish(status);
            self->Step();
          });
      if (!refused.ok()) self->Finish(refused);
    });
  }

  void Finish(const absl::Status& status) {
    if (!status.ok()) return done_(status);
    page_.next = token_;
    page_.at_end = token_.phase == kEnd;
    if (!page_.at_end && !screen_.empty()) source_->screens().Keep(NameOfPage(), std::move(screen_));
    done_(std::move(page_));
  }
  // The token has only a hash of the filter.
  std::string NameOfPage() const { return token_.ToString() + filter_->fields().SerializeAsString(); }

  // In every phase but kRunning.
  absl::Status VisitReply(const LanesReply& lanes) {
    if (token_.phase >= kCancelled && filter_->NeedsInput() && !lanes.kept_input) {
      if (!WantsPhase(kWaiting) && !WantsPhase(kRunning) && !WantsPhase(kDead)) {
        // A queue that keeps input, and has finished no task since, has an empty list.
        const auto queue =
            GetRecord<records::QueueRecord>(reader_->store(), Family::kMeta, reader_->keys().Queue(lanes.queue));
        page_.input_missing = !queue.ok() || !queue->keep_input();
      }
      NextPhase();
      return absl::OkStatus();
    }
    switch (static_cast<Phase>(token_.phase)) {
      case kTimers: {
        const LaneId lane(static_cast<uint32_t>(token_.place[0]));
        ASSIGN_OR_RETURN(const bool done,
                         VisitTimers(lane, static_cast<Time>(token_.place[1]), TaskId(token_.place[2])));
        if (done) MoveTo(kWaiting, uint64_t{lane.value()} + 1);
        return absl::OkStatus();
      }
      case kDead:
        return VisitDone(lanes.queue, State::kDead);
      case kCancelled:
        return VisitDone(lanes.queue, State::kCancelled);
      case kCompleted:
        return VisitDone(lanes.queue, State::kCompleted);
      case kHistory:
        return VisitHistoryRecords(lanes.queue);
      default:
        return VisitLanes(lanes);
    }
  }

  absl::Status VisitLanes(const LanesReply& lanes) {
    const bool wants_runs = filter_->MayFit(v1::TASK_STATE_AVAILABLE) && filter_->MayFitUntouched();
    const auto [first_lane, from_block, from_slot] = token_.place;
    for (const LaneView& lane : lanes.lanes) {
      if (Full()) {
        MoveTo(kWaiting, lane.lane.value());
        return absl::OkStatus();
      }
      ++cost_;
      const bool resumed = lane.lane.value() == first_lane;
      const bool goes_on = lanes.more && lanes.next_lane == lane.lane;
      const bool type_wanted = filter_->type().empty() || filter_->type() == lane.type || lane.type.empty();
      if (wants_runs && type_wanted) {
        ASSIGN_OR_RETURN(const bool done, VisitRuns(lane, resumed ? from_block : 0, resumed ? from_slot : 0));
        if (!done) return absl::OkStatus();
        if (goes_on) {
          MoveTo(kWaiting, lanes.next_lane.value(), lanes.next_block.value());
          return absl::OkStatus();
        }
      }
      if (lane.has_timed && type_wanted) {
        ASSIGN_OR_RETURN(const bool done, VisitTimers(lane.lane, 0, TaskId()));
        if (!done) return absl::OkStatus();
      }
      // The rest of a lane that goes on is of no interest here.
      MoveTo(kWaiting, uint64_t{lane.lane.value()} + 1);
    }
    if (!lanes.more) {
      NextPhase();  // to kTimers at least, which WantsPhase passes over
    } else if (lanes.lanes.empty() || lanes.next_lane != lanes.lanes.back().lane) {
      MoveTo(kWaiting, lanes.next_lane.value(), lanes.next_block.value());
    }
    return absl::OkStatus();
  }

  // True: the lane's runs in the reply have been visited to the end.
  absl::StatusOr<bool> VisitRuns(const LaneView& lane, uint64_t from_block, uint64_t from_slot) {
    for (const LaneRun& run : lane.runs) {
      if (Full()) {
        MoveTo(kWaiting, lane.lane.value(), run.block.value(), run.block.value() == from_block ? from_slot : 0);
        return false;
      }
      if (!run.gone.empty()) cost_ += kBlockCost;  // no task of it may be left to count
      const auto block = reader_->Block(run.block, filter_->parts().payload);
      if (absl::IsNotFound(block.status())) continue;  // all its tasks are finished meanwhile
      if (absl::IsDataLoss(block.status())) {
        LogFor("rpc").error("block is unreadable: {}", ToStd(block.status().message()));
        continue;
      }
      RETURN_IF_ERROR(block.status());
      const std::shared_ptr<const TaskBlock> tasks = (*block)->block;
      if (!filter_->FitsCreateTime(reader_->ToWall(tasks->create_time()))) {
        ++cost_;
        continue;
      }
      if (run.entry >= tasks->entries().size()) return absl::DataLossError("a lane refers to a missing block entry");
      const auto fresh = tasks->FreshSlots(run.entry);
      for (const uint16_t slot : fresh.subspan(std::min<size_t>(run.position, fresh.size()))) {
        if (BlockState::Test(run.gone, slot)) continue;
        if (run.block.value() == from_block && slot < from_slot) continue;
        if (Full()) {
          MoveTo(kWaiting, lane.lane.value(), run.block.value(), slot);
          return false;
        }
        const TaskId task(reader_->keys().partition(), run.block.value(), slot);
        if (filter_->only_untouched() && HasRecord(task)) {
          ++cost_;
          continue;
        }
        RETURN_IF_ERROR(Visit(task));
      }
    }
    return true;
  }

  // True: the lane's timers have been visited to the end.
  absl::StatusOr<bool> VisitTimers(LaneId lane, Time from_due, TaskId from_task) {
    // Only a selective filter needs a second step. Its larger batch has more tasks of each block.
    const size_t runs_max = steps_ == 1 ? std::max<size_t>(kTimersMin, page_size_ + 1) : kCostMax;
    ASSIGN_OR_RETURN(const TimerBatch batch, ReadTimerBatch(*reader_, *filter_, lane, {from_due, from_task}, runs_max));
    reader_->KeepBlocks();
    size_t skipped = batch.skipped;
    for (const TimerRun& run : batch.runs) {
      for (uint32_t i = 0; i < run.count; ++i) {
        const TaskId task(run.position.task.value() + i);
        if (Full()) {
          MoveTo(kTimers, lane.value(), static_cast<uint64_t>(run.position.due), task.value());
          return false;
        }
        // A scheduled task that has a record has left the run of its block: it is met where it went.
        if (run.kind == TimerKind::kScheduled && screen_.Excludes(task)) {
          ++page_.seen;
          ++skipped;
        } else if (run.kind == TimerKind::kScheduled && HasRecord(task)) {
          ++cost_;
        } else {
          RETURN_IF_ERROR(VisitScattered(task));
        }
      }
    }
    cost_ += skipped / kSkippedTimersPerCost;
    if (batch.next) MoveTo(kTimers, lane.value(), static_cast<uint64_t>(batch.next->due), batch.next->task.value());
    return !batch.next;
  }

  absl::Status VisitRunning(const RunningReply& running) {
    const auto go_on_after = [this](const RunningPlace& place) {
      MoveTo(kRunning, place.token.value(), place.session.value());
    };
    for (size_t i = 0; i < running.tasks.size(); ++i) {
      if (Full()) return absl::OkStatus();
      RETURN_IF_ERROR(Visit(running.tasks[i]));
      go_on_after(running.places[i]);
    }
    if (running.more) {
      go_on_after(running.next);
    } else {
      NextPhase();
    }
    return absl::OkStatus();
  }

  absl::Status VisitByKey(const ListByKeyReply& found) {
    for (const TaskSnapshot& task : found.tasks) {
      if (Full()) return absl::OkStatus();
      RETURN_IF_ERROR(Visit(task));
      token_.place[0] = task.task.value();
    }
    if (!found.more) MoveTo(kEnd);
    return absl::OkStatus();
  }

  absl::Status VisitDone(QueueId queue, State state) {
    const Keys& keys = reader_->keys();
    const std::string end = token_.place[1] == 0
                                ? keys.DonePrefix(queue, static_cast<State>(static_cast<uint8_t>(state) + 1))
                                : keys.Done(queue, state, static_cast<Time>(token_.place[0]), TaskId(token_.place[1]));
    std::vector<std::pair<uint64_t, uint64_t>> found;  // when it ended, and its number
    RETURN_IF_ERROR(reader_->store().ScanBackward(Family::kIndex, keys.DonePrefix(queue, state), end,
                                                  [&](std::string_view key, std::string_view) {
                                                    Decoder decoder(key);
                                                    decoder.Raw(1 + 1 + 4 + 1);
                                                    const uint64_t ended = decoder.Big64();
                                                    found.emplace_back(ended, decoder.Big64());
                                                    return found.size() < kDoneMax;
                                                  }));
    for (const auto& [ended, task] : found) {
      if (Full()) return absl::OkStatus();
      RETURN_IF_ERROR(state == State::kDead ? VisitScattered(TaskId(task)) : Visit(TaskId(task)));
      token_.place = {ended, task, 0};
    }
    if (found.size() < kDoneMax) NextPhase();
    return absl::OkStatus();
  }

  void MoveToHistory(const HistoryAddress& address) {
    MoveTo(kHistory, (address.queue.empty() ? 0 : kOwnHistory) | uint64_t{address.part} << 32U | address.bucket,
           address.sequence, kFromTaskId);
  }

  // In each bucket, the queue's own records come before the shared ones.
  absl::Status VisitHistoryRecords(QueueId queue) {
    const Keys& keys = reader_->keys();
    while (!Full()) {
      const uint64_t place = token_.place[0];
      const HistoryAddress from = {static_cast<uint32_t>(place), token_.place[1],
                                   (place & kOwnHistory) != 0 ? queue : QueueId(),
                                   static_cast<uint32_t>((place & ~kOwnHistory) >> 32U)};
      if (from.bucket != 0) RETURN_IF_ERROR(VisitHistoryFrom(queue, from));
      if (Full()) break;
      cost_ += kHistorySeekCost;
      if (!from.queue.empty()) {
        MoveToHistory({from.bucket, UINT64_MAX});
        continue;
      }
      uint32_t bucket = 0;
      const std::string end =
          from.bucket != 0 ? keys.FirstOfBucket(from.bucket) : std::string(1, static_cast<char>(keys.partition() + 1));
      RETURN_IF_ERROR(reader_->store().ScanBackward(Family::kHistory, keys.FirstOfBucket(1), end,
                                                    [&bucket](std::string_view key, std::string_view) {
                                                      bucket = Keys::BucketOfHistory(key);
                                                      return false;
                                                    }));
      if (bucket == 0) {
        NextPhase();
        break;
      }
      MoveToHistory({bucket, UINT64_MAX, queue});
    }
    return absl::OkStatus();
  }

  // Visits the records with the bucket and queue of `from`, backward. That record is visited again, for the entries
  // not yet seen.
  absl::Status VisitHistoryFrom(QueueId queue, const HistoryAddress& from) {
    const Keys& keys = reader_->keys();
    const std::string end = std::min(keys.History(from) + '\0', keys.PastHistoryOf(from.bucket, from.queue));
    absl::Status status;
    size_t bytes = 0;
    const auto visit = [&](std::string_view key, std::string_view value) {
      const HistoryAddress address = Keys::AddressOfHistory(key).value_or(from);
      // The resumed record is free, or a large one would fill every page.
      const bool resumed = address == from;
      if (!resumed) MoveToHistory(address);
      status = VisitHistoryRecord(queue, key, value, resumed);
      if (!resumed) bytes += std::max(value.size(), kHistoryRecordBytes);
      cost_ += bytes / kHistoryBytesPerCost;
      bytes %= kHistoryBytesPerCost;
      return status.ok() && !Full();
    };
    RETURN_IF_ERROR(
        reader_->store().ScanBackward(Family::kHistory, keys.History({from.bucket, 0, from.queue}), end, visit));
    return status;
  }

  // Visits the record at the token's place, in the order of task ids.
  absl::Status VisitHistoryRecord(QueueId queue, std::string_view key, std::string_view value, bool resumed) {
    ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
    const uint64_t from = token_.place[2];
    uint64_t entry = 0;
    std::vector<FinishedTask> candidates;
    RETURN_IF_ERROR(VisitHistory(body, [&](const FinishedTask& finished) {
      const uint64_t position = from >= kFromTaskId ? kFromTaskId | finished.task.value() : entry++;
      if (finished.queue != queue || position < from) return true;
      if (filter_->MayFit(finished) && filter_->FitsCreateTime(reader_->ToWall(finished.create_time))) {
        candidates.push_back(finished);
      } else if (!resumed) {
        ++page_.seen;
      }
      return true;
    }));
    std::sort(candidates.begin(), candidates.end(), [](const auto& a, const auto& b) { return a.task < b.task; });
    for (const FinishedTask& finished : candidates) {
      if (Full()) break;
      ++cost_;
      ++page_.seen;
      token_.place[2] = kFromTaskId | (finished.task.value() + 1);
      v1::Task task;
      absl::Status status =
          reader_->ReadFinished(finished, static_cast<uint32_t>(token_.place[0]), filter_->parts(), &task);
      if (status.ok()) status = AddIfWanted(finished.task, std::move(task));
      if (!absl::IsNotFound(status)) RETURN_IF_ERROR(status);
    }
    return absl::OkStatus();
  }

  // Reads a task and adds it to the page if it is one of those asked for.
  absl::Status Visit(const TaskSnapshot& snapshot) {
    ++page_.seen;
    ++cost_;
    v1::Task task;
    absl::Status status = reader_->Read(snapshot, filter_->parts(), &task);
    if (status.ok()) status = AddIfWanted(snapshot.task, std::move(task));
    if (absl::IsDataLoss(status)) {
      // One unreadable task does not hide the others; GetTask says what is wrong with it.
      LogFor("rpc").error("task is unreadable: {}", ToStd(status.message()));
      return absl::OkStatus();
    }
    return absl::IsNotFound(status) ? absl::OkStatus() : status;
  }
  absl::Status Visit(TaskId task) {
    TaskSnapshot snapshot;
    snapshot.task = task;
    return Visit(snapshot);
  }
  // Visits a waiting or dead task whose predecessor was probably in another block. Visit reports unreadable data.
  absl::Status VisitScattered(TaskId task) {
    const bool excluded = screen_.Excludes(task);
    if (!filter_->MayFitRecord(task, !excluded, *reader_).value_or(true)) {
      ++page_.seen;
      ++cost_;
      return absl::OkStatus();
    }
    const size_t matches = page_.tasks.size();
    RETURN_IF_ERROR(Visit(task));
    if (page_.tasks.size() > matches || ++mismatches_ < kMismatchesPerMatch * (matches + 1)) return absl::OkStatus();
    cost_ += screen_.Add(BlockId(task.block()), *filter_, *reader_).value_or(0);
    return absl::OkStatus();
  }
  absl::Status AddIfWanted(TaskId id, v1::Task task) {
    // Tasks move while they are read: whatever is found in a phase counts only in a state of that phase, lest it be
    // seen twice. One that was delivered since it was read in its lane is found again where it runs.
    const bool waiting_phase = token_.phase == kWaiting || token_.phase == kTimers;
    if (!by_key() && waiting_phase != Waits(task.state())) return absl::OkStatus();
    cost_ += task.spec().payload().size() / kPayloadPerCost;
    if (task.spec().has_workflow()) {
      cost_ += task.spec().workflow().ByteSizeLong() / kPayloadPerCost;
      workflows::DropSteps(task.mutable_spec());
    }
    ASSIGN_OR_RETURN(const bool fits, filter_->Fits(task, reader_.get()));
    if (!fits || !in_page_.insert(id.value()).second) return absl::OkStatus();
    if (task.has_spec()) task.mutable_spec()->clear_payload();
    ShowFormerUniqueKey(&task);
    if (filter_->shows_last_error()) RETURN_IF_ERROR(reader_->ReadLastError(id, &task));
    bytes_ += task.ByteSizeLong();
    page_.tasks.push_back(std::move(task));
    return absl::OkStatus();
  }
  bool HasRecord(TaskId task) const {
    return !absl::IsNotFound(reader_->store().Get(Family::kTasks, reader_->keys().TaskRecord(task)).status());
  }
  bool Full() const { return page_.tasks.size() >= page_size_ || bytes_ >= kPageBytes || cost_ >= kCostMax; }

  const std::shared_ptr<TaskSource> source_;
  const std::shared_ptr<const TaskFilter> filter_;
  const uint32_t page_size_;
  TaskWalk::Done done_;
  PageToken token_;
  TaskPage page_;
  absl::flat_hash_set<uint64_t> in_page_;
  BlockScreen screen_;
  size_t mismatches_ = 0;  // among the scattered tasks that were read
  int steps_ = 0;
  size_t cost_ = 0;                     // of what it has looked at
  size_t bytes_ = 0;                    // of the page
  std::unique_ptr<TaskReader> reader_;  // of the step that reads
};

}  // namespace

absl::StatusOr<TaskListing> ToListing(const v1::ListTasksRequest& request, const ApiLimits& limits) {
  if (request.filter().queue().empty()) {
    return BadField(FieldPath("filter.queue"), "is required; to list the tasks of all queues, use SearchTasks");
  }
  TaskListing listing;
  ASSIGN_OR_RETURN(TaskFilter filter, TaskFilter::Make(FieldPath("filter"), request.filter(), limits));
  const auto& states = request.filter().states();
  if (!states.empty() && std::none_of(states.begin(), states.end(),
                                      [&](int state) { return filter.MayFit(static_cast<v1::TaskState>(state)); })) {
    return BadField(FieldPath("filter.states"),
                    "includes no state that can match, because completed tasks have no error");
  }
  filter.set_shows_last_error(request.include_last_error());
  listing.filter = std::make_shared<const TaskFilter>(std::move(filter));
  ASSIGN_OR_RETURN(listing.page_size, ToPageSize(request.page_size(), limits));
  ASSIGN_OR_RETURN(listing.from, PageToken::Parse(request.page_token()));
  return listing;
}

std::shared_ptr<TaskSource> TaskSourceOf(ApiContext& context) { return std::make_shared<ContextSource>(context); }

void ReadTaskNow(std::shared_ptr<TaskSource> source, TaskId task, const TaskParts& parts,
                 std::function<void(absl::StatusOr<v1::Task>)> done) {
  source->Ask(GetTaskCommand{{}, task}, kSmallCommandBytes, [source, parts, done = std::move(done)](Reply reply) {
    auto* found = std::get_if<TaskReply>(&reply.value);
    if (found == nullptr) return done(reply.status);
    const absl::Status refused =
        source->Read([snapshot = std::move(found->snapshot), parts, done](std::unique_ptr<TaskReader> reader) {
          v1::Task read;
          const absl::Status status = reader == nullptr ? StoppingError() : reader->Read(snapshot, parts, &read);
          if (!status.ok()) return done(status);
          done(std::move(read));
        });
    if (!refused.ok()) done(refused);
  });
}

void TaskWalk::Start(std::shared_ptr<TaskSource> source, std::shared_ptr<const TaskFilter> filter,
                     const PageToken& from, uint32_t page_size, Done done) {
  std::make_shared<Walker>(std::move(source), std::move(filter), from, page_size, std::move(done))->Start();
}

}  // namespace penstock::broker
