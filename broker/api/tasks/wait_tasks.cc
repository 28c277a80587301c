#include "broker/api/tasks/wait_tasks.h"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/access/producer_check.h"
#include "broker/api/access/withhold.h"
#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "broker/api/tasks/task_watch.h"
#include "common/mutex.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

constexpr size_t kAwaitedTasksMax = 1'000;
// Watches that have not read their task yet. This leaves room in the mailbox and the read pool for other calls.
constexpr size_t kOpeningWatchesMax = 32;
// A response is sent at the first size. It still takes a task that was just read, up to the second.
constexpr size_t kFullResponseBytes = size_t{1} << 20U;
constexpr size_t kResponseBytesMax = size_t{5} << 19U;
// What a call may hold for each task that it still watches, so that limits.watchers bounds the memory of all calls.
constexpr size_t kHeldBytesPerWatch = 1'024;

bool IsErrorOfOneTask(const absl::Status& status) {
  return absl::IsNotFound(status) || absl::IsPermissionDenied(status) || absl::IsDataLoss(status);
}

// One WaitTasks call. It watches each task, and responds once half of them have finished. Responding after the first
// would make the caller's repeated requests quadratic. Its watches own it.
class ManyWaiter final : public OpenCall, public std::enable_shared_from_this<ManyWaiter> {
 public:
  ManyWaiter(ApiContext& context, v1::WaitTasksResponse* response, Call& call)
      : context_(context), pass_(call.pass()), response_(*response), call_(call) {}

  void Start(const v1::WaitTasksRequest& request, Span timeout) {
    if (timeout > 0) {
      call_.WakeAfter(ToDuration(timeout), [weak = weak_from_this()] {
        if (const auto waiter = weak.lock()) waiter->OnWake();
      });
    }
    context_.calls.Add(shared_from_this(), pass_);
    {
      MutexLock lock(mu_);
      timed_out_ |= timeout == 0;
      for (int i = 0; i < request.task_ids_size(); ++i) AddSlot(i, request.task_ids(i));
      started_ = true;
    }
    Advance();
  }

  void Stop(const absl::Status& why) override { Fail(why); }

 private:
  struct Slot {
    int index = 0;  // in the request
    TaskId task;
    std::shared_ptr<TaskWatch> watch = nullptr;  // set while it has to be left
    bool opened = false;
    bool done = false;
  };

  // Checks the caller's permission each time that the watch has read the task, because the task may have moved.
  class SlotListener final : public TaskWatch::Listener, public std::enable_shared_from_this<SlotListener> {
   public:
    SlotListener(std::shared_ptr<ManyWaiter> waiter, size_t slot) : waiter_(std::move(waiter)), slot_(slot) {}

    void OnTask(v1::Task task, bool finished) override {
      const Pass* const pass = waiter_->pass_.get();
      if (Allows(pass, Right::kReadPayloads, kAllQueues)) return OnAllowed(std::move(task), finished);
      // A task without retention has no queue at its end.
      if (!QueueOfOutcome(task).empty()) queue_ = QueueOfOutcome(task);
      if (queue_.empty()) return OnWatchFailed(absl::NotFoundError("the task has finished and is no longer retained"));
      if (!Allows(pass, Right::kReadPayloads, queue_)) return CheckProducer(std::move(task), finished);
      v1::WaitTaskResponse shown;
      *shown.mutable_task() = std::move(task);
      const absl::Status status = WithholdPayloads(pass, queue_, &shown);
      status.ok() ? OnAllowed(std::move(*shown.mutable_task()), finished) : OnWatchFailed(status);
    }

    void OnWatchFailed(const absl::Status& status) override {
      IsErrorOfOneTask(status) ? waiter_->OnOutcome(slot_, status) : waiter_->Fail(status);
    }

    std::weak_ptr<TaskWatch> watch;  // constant once it has started

   private:
    void CheckProducer(v1::Task task, bool finished) {
      const Grant& grant = waiter_->pass_->grant;
      const absl::Status denied = grant.Lacks(Right::kReadPayloads, "the queue of this task");
      if (PrincipalOf(waiter_->pass_) == nullptr || !grant.Allows(Right::kSubmit, queue_)) return OnWatchFailed(denied);
      const auto held = std::make_shared<v1::Task>(std::move(task));
      IsProducerOf(waiter_->context_, held->task_id(), grant.name,
                   [self = shared_from_this(), held, finished, denied](const absl::StatusOr<bool>& is_producer) {
                     if (!is_producer.ok()) return self->OnWatchFailed(is_producer.status());
                     *is_producer ? self->OnAllowed(std::move(*held), finished) : self->OnWatchFailed(denied);
                   });
    }

    void OnAllowed(v1::Task task, bool finished) {
      if (finished) return waiter_->OnOutcome(slot_, std::move(task));
      waiter_->OnUnfinished(slot_);
      if (const std::shared_ptr<TaskWatch> open = watch.lock()) open->Next();
    }

    const std::shared_ptr<ManyWaiter> waiter_;
    const size_t slot_;
    std::string queue_;
  };

  void AddSlot(int index, const std::string& id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    const absl::StatusOr<TaskId> task = CheckTaskId(FieldPath("task_ids", index), id);
    if (!task.ok()) return AddEntry(ToWaitEntry(index, task.status()));
    if (task->partition() >= context_.limits.placement.partitions()) {
      return AddEntry(ToWaitEntry(index, absl::NotFoundError("task " + id + " not found")));
    }
    if (task->partition() == context_.partition) slots_.push_back({index, *task});
  }

  void AddEntry(v1::WaitTasksResponse::Entry entry) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    const bool is_first = bytes_ == 0;
    bytes_ += entry.ByteSizeLong();
    if (is_first || bytes_ <= kResponseBytesMax) *response_.add_entries() = std::move(entry);
  }

  void OnUnfinished(size_t slot) {
    {
      MutexLock lock(mu_);
      if (!std::exchange(slots_[slot].opened, true)) ++opened_;
    }
    Advance();
  }

  void OnOutcome(size_t slot, absl::StatusOr<v1::Task> outcome) {
    std::shared_ptr<TaskWatch> watch;
    {
      MutexLock lock(mu_);
      Slot& own = slots_[slot];
      if (ended_ || std::exchange(own.done, true)) return;
      if (!std::exchange(own.opened, true)) ++opened_;
      ++done_;
      watch = std::exchange(own.watch, nullptr);
      AddEntry(ToWaitEntry(own.index, std::move(outcome)));
    }
    if (watch != nullptr) watch->Leave();
    Advance();
  }

  // The timeout has expired, or the caller is gone.
  void OnWake() {
    {
      MutexLock lock(mu_);
      timed_out_ = true;
    }
    Advance();
  }

  void Fail(const absl::Status& status) {
    {
      MutexLock lock(mu_);
      failure_.Update(status);
    }
    Advance();
  }

  bool ShouldRespond() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    if (!failure_.ok() || bytes_ >= kFullResponseBytes) return true;
    if (opened_ < slots_.size()) return false;
    const size_t unfinished = slots_.size() - done_;
    return timed_out_ || done_ >= unfinished || bytes_ > unfinished * kHeldBytesPerWatch;
  }

  // Opens more watches, or ends the call.
  void Advance() {
    while (true) {
      size_t slot = 0;
      TaskId task;
      {
        MutexLock lock(mu_);
        if (!started_ || ended_) return;
        ended_ = ShouldRespond();
        if (ended_) break;
        if (next_ == slots_.size() || next_ - opened_ >= kOpeningWatchesMax) return;
        slot = next_++;
        task = slots_[slot].task;
      }
      OpenWatch(slot, task);
    }
    Respond();
  }

  void OpenWatch(size_t slot, TaskId task) {
    const auto listener = std::make_shared<SlotListener>(shared_from_this(), slot);
    const auto watch = std::make_shared<TaskWatch>(context_, listener, "");
    listener->watch = watch;
    watch->Start(task, /*only_end=*/true);
    {
      // A watch cannot be left while it starts.
      MutexLock lock(mu_);
      if (!ended_ && !slots_[slot].done) {
        slots_[slot].watch = watch;
        return;
      }
    }
    watch->Leave();
  }

  void Respond() {
    const std::shared_ptr<ManyWaiter> self = shared_from_this();  // the watches give it up
    std::vector<std::shared_ptr<TaskWatch>> watches;
    absl::Status status;
    {
      MutexLock lock(mu_);
      for (Slot& slot : slots_) {
        if (slot.watch != nullptr) watches.push_back(std::exchange(slot.watch, nullptr));
      }
      // Outcomes may not be retained, so they go first. The caller's next request meets the failure again.
      if (response_.entries().empty()) status = failure_;
    }
    for (const std::shared_ptr<TaskWatch>& watch : watches) watch->Leave();
    context_.calls.Remove(this);
    call_.End(status);
  }

  ApiContext& context_;
  const std::shared_ptr<const Pass> pass_;
  v1::WaitTasksResponse& response_;  // changed under mu_, until ended_
  Call& call_;

  Mutex mu_;
  std::vector<Slot> slots_ ABSL_GUARDED_BY(mu_);  // the tasks of this partition
  size_t next_ ABSL_GUARDED_BY(mu_) = 0;
  size_t opened_ ABSL_GUARDED_BY(mu_) = 0;
  size_t done_ ABSL_GUARDED_BY(mu_) = 0;
  size_t bytes_ ABSL_GUARDED_BY(mu_) = 0;
  bool started_ ABSL_GUARDED_BY(mu_) = false;
  bool timed_out_ ABSL_GUARDED_BY(mu_) = false;
  bool ended_ ABSL_GUARDED_BY(mu_) = false;
  absl::Status failure_ ABSL_GUARDED_BY(mu_);
};

void WaitTasks(Api& api, const v1::WaitTasksRequest& request, v1::WaitTasksResponse* response, Call& call) {
  const absl::StatusOr<Span> timeout = CheckWaitTasks(request, api.context.limits);
  if (!timeout.ok()) return call.End(timeout.status());
  std::make_shared<ManyWaiter>(api.context, response, call)->Start(request, *timeout);
}

void ClaimWaitTasks(const v1::WaitTasksRequest& /*request*/, Claim* claim) { claim->or_producer = true; }

}  // namespace

absl::StatusOr<Span> CheckWaitTasks(const v1::WaitTasksRequest& request, const ApiLimits& limits) {
  if (request.task_ids().empty()) return BadField(FieldPath("task_ids"), "is required");
  RETURN_IF_ERROR(CheckCount(FieldPath("task_ids"), static_cast<size_t>(request.task_ids_size()), kAwaitedTasksMax));
  Span timeout = limits.wait_max;
  RETURN_IF_ERROR(
      ReadSpan(FieldPath("timeout"), request.has_timeout(), request.timeout(), 0, limits.wait_max, &timeout));
  return timeout;
}

v1::WaitTasksResponse::Entry ToWaitEntry(int index, absl::StatusOr<v1::Task> task) {
  v1::WaitTasksResponse::Entry entry;
  entry.set_index(static_cast<uint32_t>(index));
  if (task.ok()) {
    *entry.mutable_task() = *std::move(task);
  } else {
    entry.set_error_code(static_cast<int32_t>(task.status().code()));
    entry.set_error_message(std::string(task.status().message()));
  }
  return entry;
}

Method WaitTasksMethod() {
  return LongPoll(Unary(kAsks, Right::kReadPayloads,
                        scope::Of<ClaimWaitTasks, ScopeRule::Visibility::kFilteredByHandler>(), route::ByFirstTask(),
                        WaitTasks));
}

}  // namespace penstock::broker
