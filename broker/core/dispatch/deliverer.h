#ifndef PENSTOCK_BROKER_CORE_DISPATCH_DELIVERER_H_
#define PENSTOCK_BROKER_CORE_DISPATCH_DELIVERER_H_

#include <memory>
#include <optional>

#include "broker/core/dispatch/meters.h"
#include "broker/core/dispatch/ready_index.h"
#include "broker/core/dispatch/sessions.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/timers.h"

namespace penstock::broker {

// Takes tasks off the heads of lanes and lends them to sessions. What stands at a head, and whether it may go, is
// decided here and nowhere else.
class Deliverer {
 public:
  Deliverer(CoreContext& context, Lifecycle& lifecycle, Timers& timers, Meters& meters, ReadyIndex& ready)
      : context_(context), lifecycle_(lifecycle), timers_(timers), meters_(meters), ready_(ready) {}

  // After a recovery.
  void Restore() { first_new_block_ = BlockId(context_.state.next().block); }
  void set_epoch(uint64_t epoch) { next_token_ = epoch << 40 | 1; }

  // The task that is next in a lane.
  struct Head {
    TypeId type;
    uint8_t priority = 0;
    Time since = 0;       // since when it has been available
    Time until = kNever;  // Deliver stops at a further task that became available after this
  };
  // nullopt: nothing of the lane may go now.
  std::optional<Head> HeadOf(Lane* lane);

  // Since when the lane's oldest task that is due has waited, whoever has its key; kNever: there is none. Of a FIFO key
  // the type may be unknown.
  struct Oldest {
    Time since = kNever;
    TypeId type;
  };
  Oldest OldestOf(Lane* lane);

  // The task that the lane gives next, whether its time has come or not, or another holds its key; nullopt: none is
  // known.
  std::optional<TaskId> FirstOf(Lane* lane);
  // Whether the next task of a ready lane is a wake that can start despite another lane's claim.
  bool PassesClaims(Lane* lane);

  // How the lane's head is counted by throttles.
  TaskPlace PlaceOf(const Lane& lane, TypeId type) const;

  // Lends up to `count` tasks, all of the head's type and priority. Returns how many; fewer when the lane has no more,
  // or only others, or a throttle lets no more.
  uint32_t Deliver(Lane* lane, const Head& head, Session* session, SessionMessage& message, uint32_t count);

  // Continues a Deliver that has just leased the head of a FIFO lane: leases up to `count` more in order, which all
  // hold the key. Stops at a task that is leased, not due, throttled, a suspect, a graph or not accepted. Returns how
  // many.
  uint32_t DeliverBehind(Lane* lane, Session* session, SessionMessage& message, uint32_t count,
                         absl::FunctionRef<bool(TypeId)> accepts);

  // Starts or resumes the graph at the lane's head, unless a throttle prevents it.
  void TakeGraph(Lane* lane);

  // The lane's head is dead, to make room. REQUIRES: the lane is not that of a FIFO key. Returns it; nullopt: there is
  // none.
  std::optional<TaskId> DropHead(Lane* lane);

  // Tasks taken out of lanes, given or expired, since the core was made.
  uint64_t taken() const { return taken_; }
  // How much more may be delivered in this batch.
  void set_bytes_limit(size_t limit) { bytes_limit_ = limit; }
  // Applies to the leases of the following deliveries.
  void set_share_charge(const ShareCharge& charge) { share_charge_ = charge; }
  size_t bytes_limit() const { return bytes_limit_; }
  bool full() const { return context_.delivered_bytes >= bytes_limit_; }
  // Deliver stops at a task that may be larger than this, which met_large_task() then reports.
  void LimitTaskSize(size_t bytes) {
    max_task_bytes_ = bytes;
    met_large_task_ = false;
  }
  bool met_large_task() const { return met_large_task_; }
  void EndBatch() { read_before_batch_ = context_.blocks.read_bytes(); }

 private:
  // What is lent, from where.
  struct Loan {
    TaskId task;
    TypeId type;
    uint8_t priority = 0;
    Time available_time = 0;
    const std::shared_ptr<const TaskBlock>& block;
    const Lifecycle::StoredTask* stored = nullptr;  // null: it is as its slot says
  };
  // The runs' front is in memory, if there is one.
  void LoadRuns(Lane* lane);
  // Of a FIFO key's lane that a task left out of turn: the front run has a task, or there is none. In the batch in
  // which it left: a recovery finds the lane as it is then.
  void DropEmptyRuns(Lane* lane);
  // The front run's block is loaded and its position stands at a task; false when no fresh task is left.
  bool LoadFront(Lane* lane);
  // The front goes before this timer. REQUIRES: LoadFront.
  bool FrontIsBefore(const Lane& lane, const TimerPosition& timer) const;
  // The front run's task is taken off its lane. REQUIRES: LoadFront.
  Lifecycle::StoredTask TakeFront(Lane* lane);
  // `count` tasks of the front run were taken; the next of it stands at `position`.
  void AdvanceFront(Lane* lane, size_t position, uint32_t count);
  // Lends what is next: of the front run up to `count` tasks. Returns how many; 0: the next one was taken out of the
  // way, or, with `others`, is not to be had.
  uint32_t DeliverNext(Lane* lane, const Head& head, Session* session, SessionMessage& message, uint32_t count,
                       bool* others);
  uint32_t DeliverFresh(Lane* lane, Session* session, SessionMessage& message, uint32_t count, bool* others);
  bool DeliverStored(Lane* lane, Lifecycle::StoredTask&& stored, Time due, Session* session, SessionMessage& message);
  enum class Admission : uint8_t { kStart, kWait, kReject };
  // What throttles say about a task. `record` may be null.
  Admission Admit(const Lane& lane, TypeId type, const TaskCost& cost, const records::TaskRecord* record);
  bool IsThrottled(const Lane& lane, const Lifecycle::StoredTask& task) {
    return meters_.any() &&
           Admit(lane, task.type, meters_.ledger().CostOf(task), task.record.get()) == Admission::kWait;
  }
  // For a task that has left its lane. True: it can never fit a throttle, and is dead now.
  bool RejectIfOversized(Lane* lane, const Lifecycle::StoredTask& task);
  bool StopsAtSize(size_t bytes) {
    met_large_task_ = bytes > max_task_bytes_;
    return met_large_task_;
  }
  // Counts a new lease in its throttles.
  void Meter(const Lane& lane, const Loan& loan, Lease* lease);
  void Lend(Lane* lane, Session* session, SessionMessage& message, const Loan& loan);
  // The lane's FIFO key is held by a task that is due; nullopt if it is not, or cannot be read.
  std::optional<Lifecycle::StoredTask> DueHolder(Lane* lane);
  std::optional<Lifecycle::StoredTask> LoadStored(TaskId task);
  const KeyHold* NextHold(const Lane& lane) const { return lane.hold_at(batch_size_); }

  CoreContext& context_;
  Lifecycle& lifecycle_;
  Timers& timers_;
  Meters& meters_;
  ReadyIndex& ready_;
  uint64_t next_token_ = 1;
  BlockId first_new_block_;  // what has left earlier ones out of turn is not known
  // What each task of the lane that is being served is charged with, and how many have been lent.
  Span expected_ = 0;
  uint32_t charged_ = 0;
  ShareCharge share_charge_;
  uint64_t taken_ = 0;
  size_t batch_size_ = 0;   // in DeliverBehind: the holders that are leased already, so that the head is behind them
  size_t bytes_limit_ = 0;  // of context_.delivered_bytes
  size_t max_task_bytes_ = SIZE_MAX;
  bool met_large_task_ = false;
  uint64_t read_before_batch_ = 0;  // BlockCache::read_bytes
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_DISPATCH_DELIVERER_H_
