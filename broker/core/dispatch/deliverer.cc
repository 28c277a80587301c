#include "broker/core/dispatch/deliverer.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "broker/core/costs/messages.h"
#include "broker/core/output/streams.h"
#include "broker/core/state/state_codec.h"
#include "broker/storage/block_outline.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// Taken from a lane in one go at most: a lane of expired tasks may be long.
constexpr uint32_t kTries = 256;
// A delivery keeps its whole block in memory. Once a batch has read this much, small tasks are copied instead.
constexpr uint64_t kPinnedBytesMax = 4 << 20;

}  // namespace

// --- heads ---

std::optional<Lifecycle::StoredTask> Deliverer::LoadStored(TaskId task) {
  auto stored = lifecycle_.Load(task);
  if (stored.ok() && stored->block != nullptr) return *std::move(stored);
  context_.Unreadable(stored.ok() ? absl::DataLossError("its block is missing") : stored.status(),
                      "task " + task.ToString());
  return std::nullopt;
}

std::optional<Lifecycle::StoredTask> Deliverer::DueHolder(Lane* lane) {
  const KeyHold hold = *NextHold(*lane);
  if (hold.due == kNever || TimerPosition{hold.due, hold.task} > lane->due_cursor()) return std::nullopt;
  auto stored = LoadStored(hold.task);
  // A record that is damaged must not stop its key for ever: it has been reported.
  if (!stored || !stored->record) {
    context_.state.RemoveHold(lane, hold.task);
    return std::nullopt;
  }
  return stored;
}

void Deliverer::DropEmptyRuns(Lane* lane) {
  if (lane->rest == nullptr || !std::exchange(lane->rest->left_out_of_turn, false)) return;
  if (LoadFront(lane)) return;
  // Nothing is left without a timer: all runs are over.
  while (!lane->runs.empty()) {
    LoadRuns(lane);
    if (!lane->runs.has_front()) return;
    context_.state.PopRun(lane);
  }
}

std::optional<Deliverer::Head> Deliverer::HeadOf(Lane* lane) {
  if (lane->key.fifo || lane->fresh_count == 0) DropEmptyRuns(lane);
  if (lane->key.fifo && lifecycle_.stuck_table().FindByKey(lane->key) != nullptr) return std::nullopt;
  while (lane->key.fifo && NextHold(*lane) != nullptr) {
    const KeyHold hold = *NextHold(*lane);
    if (auto stored = DueHolder(lane)) return Head{stored->type, stored->priority, hold.due};
    if (lane->FindHold(hold.task) != nullptr) return std::nullopt;
  }
  std::optional<Head> head;
  if (lane->fresh_count > 0) {
    LoadRuns(lane);
    if (lane->runs.has_front()) {
      const FreshRun& front = lane->runs.front();
      head = lane->key.fifo ? Head{front.type(), front.priority(), front.since}
                            : Head{lane->key.type, lane->key.priority, front.since};
    }
  }
  while (const auto timer = timers_.Peek(lane)) {
    const Time due = timer->position.due;
    if (head && !Timers::GoesBefore(due, head->since)) break;
    if (!lane->key.fifo) return Head{lane->key.type, lane->key.priority, due};
    if (head && head->since == due && LoadFront(lane) && FrontIsBefore(*lane, timer->position)) {
      const FreshRun& front = lane->runs.front();
      return Head{front.type(), front.priority(), front.since};
    }
    if (auto stored = LoadStored(timer->position.task)) return Head{stored->type, stored->priority, due};
    timers_.Take(lane);  // out of the way; it has been reported
  }
  return head;
}

Deliverer::Oldest Deliverer::OldestOf(Lane* lane) {
  Oldest oldest;
  if (lane->fresh_count > 0) LoadRuns(lane);
  if (lane->fresh_count > 0 && lane->runs.has_front()) {
    const FreshRun& front = lane->runs.front();
    oldest = {front.since, lane->key.fifo ? front.type() : lane->key.type};
  }
  const auto timer = timers_.Peek(lane);
  if (timer && timer->position.due < oldest.since) oldest = {timer->position.due, lane->key.type};
  return oldest;
}

std::optional<TaskId> Deliverer::FirstOf(Lane* lane) {
  const auto timer = timers_.Peek(lane);
  const bool fresh = LoadFront(lane);
  if (!timer && !fresh) return std::nullopt;
  if (timer && (!fresh || !FrontIsBefore(*lane, timer->position))) {
    return timer->position.task;
  }
  const FreshRun& front = lane->runs.front();
  return TaskId(context_.state.partition(), front.block.value(),
                lane->head->block->FreshSlots(front.entry)[front.position]);
}

void Deliverer::LoadRuns(Lane* lane) {
  while (!lane->runs.has_front() && lane->runs.segment_begin() < lane->runs.segment_end()) {
    const std::string key = context_.keys.Segment(lane->id, lane->runs.segment_begin());
    std::vector<FreshRun> runs;
    auto value = context_.commit.Get(Family::kIndex, key);
    auto body = value.ok() ? OpenValue(key, *value) : absl::StatusOr<std::string_view>(value.status());
    auto decoded = body.ok() ? DecodeRuns(*body, lane->key.fifo) : absl::StatusOr<std::vector<FreshRun>>(body.status());
    if (decoded.ok()) {
      runs = *std::move(decoded);
    } else {
      context_.Unreadable(decoded.status(), fmt::format("segment of lane {}", lane->id.value()));
    }
    context_.state.LoadSegment(lane, runs);
  }
  if (lane->runs.has_front()) return;
  // Only after damage: what could not be read still counts as waiting. It has been reported.
  context_.state.Count(lane->queue, Counter::kAvailable, -static_cast<int64_t>(lane->fresh_count));
  context_.state.ChangeFresh(lane, -static_cast<int64_t>(lane->fresh_count));
}

bool Deliverer::LoadFront(Lane* lane) {
  while (lane->fresh_count > 0) {
    LoadRuns(lane);
    if (!lane->runs.has_front()) return false;
    const FreshRun run = lane->runs.front();
    LaneHead& head = context_.heads.Of(lane);
    if (head.block == nullptr || head.block->id() != run.block) {
      auto block = context_.blocks.LoadEntry(run.block, {lane->id, lane->key, run.entry});
      if (!block.ok()) {
        // Every task of it is finished, or it is damaged: then it is reported, and the lane goes on behind it.
        if (!absl::IsNotFound(block.status())) {
          const TypeId type = lane->key.fifo ? run.type() : lane->key.type;
          context_.Unreadable(
              block.status(),
              fmt::format("block {}: its tasks with queue={} type={} priority={}, starting at {}, will not run",
                          run.block.value(), lane->queue->name, context_.state.TypeName(type),
                          lane->key.fifo ? run.priority() : lane->key.priority,
                          TaskId(context_.state.partition(), run.block.value(), 0).ToString()));
        }
        context_.state.PopRun(lane);
        continue;
      }
      head.block = *std::move(block);
    }
    const BlockState* state = context_.state.FindBlock(run.block);
    const auto slots = head.block->FreshSlots(run.entry);
    uint16_t position = run.position;
    while (position < slots.size() && state != nullptr && state->is_gone(slots[position])) ++position;
    if (position < slots.size()) {
      if (position != run.position) context_.state.SetFrontPosition(lane, position);
      return true;
    }
    context_.state.PopRun(lane);
    head.block = nullptr;
  }
  return false;
}

// A task of a FIFO key that was changed without being postponed keeps its place among those of its commit.
bool Deliverer::FrontIsBefore(const Lane& lane, const TimerPosition& timer) const {
  const FreshRun& front = lane.runs.front();
  if (timer.due != front.since || !lane.key.fifo) return timer.due > front.since;
  const uint16_t slot = lane.head->block->FreshSlots(front.entry)[front.position];
  return TaskId(context_.state.partition(), front.block.value(), slot) < timer.task;
}

// --- delivery ---

TaskPlace Deliverer::PlaceOf(const Lane& lane, TypeId type) const {
  return {lane.key.queue,    context_.state.BaseType(type), lane.group, lane.key.fifo ? lane.key.name : 0, lane.id,
          HasStepCosts(type)};
}

Deliverer::Admission Deliverer::Admit(const Lane& lane, TypeId type, const TaskCost& cost,
                                      const records::TaskRecord* record) {
  const TaskPlace place = PlaceOf(lane, type);
  if (meters_.rules().MayReject(cost.plain) && meters_.FindExceeded(place, cost, record) != nullptr)
    return Admission::kReject;
  return meters_.Fits(place, cost) ? Admission::kStart : Admission::kWait;
}

bool Deliverer::PassesClaims(Lane* lane) {
  if (context_.state.PrecedenceOf(lane->ready->owner->type) != kStartedPrecedence) return false;
  const std::optional<TaskId> id = lane->hold() != nullptr ? lane->hold()->task : FirstOf(lane);
  if (!id) return false;
  const auto task = lifecycle_.Load(*id);
  if (!task.ok() || task->block == nullptr) return false;  // its delivery reports the error
  const TaskCost cost = meters_.ledger().CostOf(*task);
  return !cost.spent.empty() && meters_.Check(PlaceOf(*lane, task->type), &cost).open();
}

bool Deliverer::RejectIfOversized(Lane* lane, const Lifecycle::StoredTask& task) {
  const TaskPlace place = PlaceOf(*lane, task.type);
  const TaskCost cost{task.extras().cost, task.spec()};
  const ThrottleRule* rule = meters_.FindExceeded(place, cost, task.record.get());
  if (rule == nullptr) return false;
  if (lane->key.fifo) context_.state.PutHold(lane, KeyHold{task.id});  // a dead task may block its key
  lifecycle_.RejectUndelivered(task, {"cost exceeds limit", costs::DescribeOversizedCost(*rule, cost), ""});
  return true;
}

uint32_t Deliverer::Deliver(Lane* lane, const Head& head, Session* session, SessionMessage& message, uint32_t count) {
  lane->runs.ExpectMore();
  context_.Promise(*lane->queue);
  if (lane->key.fifo) count = std::min<uint32_t>(count, 1);
  // Room for all at once, but where many take turns not a little more each time.
  if (const size_t room = message.deliveries.size() + count; room > message.deliveries.capacity()) {
    message.deliveries.reserve(std::max(room, 2 * message.deliveries.capacity()));
  }
  uint32_t given = 0;
  bool others = false;
  if (lane->queue->shared) expected_ = ready_.Expected(head.type);
  for (uint32_t tries = 0; given < count && tries < kTries && !full() && !others; ++tries) {
    // An expired or unreadable task is taken out of the way and not counted.
    given += DeliverNext(lane, head, session, message, count - given, &others);
    if (head.until != kNever && given < count && OldestOf(lane).since > head.until) break;
  }
  if (const uint32_t charged = std::exchange(charged_, 0); charged > 0) ready_.Charge(lane, charged, expected_);
  return given;
}

uint32_t Deliverer::DeliverBehind(Lane* lane, Session* session, SessionMessage& message, uint32_t count,
                                  absl::FunctionRef<bool(TypeId)> accepts) {
  if (IsSuspect(context_.state.FindLease(lane->hold()->task)->type)) return 0;
  for (batch_size_ = 1; batch_size_ <= count && batch_size_ < kKeyHoldersMax; ++batch_size_) {
    const std::optional<Head> head = HeadOf(lane);
    if (!head || IsSuspect(head->type) || context_.state.IsGraph(head->type) || !accepts(head->type)) break;
    if (Deliver(lane, *head, session, message, 1) == 0) break;
  }
  return static_cast<uint32_t>(std::exchange(batch_size_, 0) - 1);
}

uint32_t Deliverer::DeliverNext(Lane* lane, const Head& head, Session* session, SessionMessage& message, uint32_t count,
                                bool* others) {
  // In a FIFO key's lane the next task may be of another type, which this session may not take.
  auto is_other = [&](TypeId type, uint8_t priority) {
    *others = type != head.type || priority != head.priority;
    return *others;
  };
  auto must_wait = [&](const Lifecycle::StoredTask& task) {
    // A checkpoint's size is unknown until it is loaded.
    const size_t bytes = task.record && task.record->has_checkpoint() ? SIZE_MAX : task.spec().size();
    *others = IsThrottled(*lane, task) || StopsAtSize(bytes);
    return *others;
  };
  if (lane->key.fifo && NextHold(*lane) != nullptr) {
    auto stored = DueHolder(lane);
    if (!stored || is_other(stored->type, stored->priority)) {
      *others = true;
      return 0;
    }
    if (must_wait(*stored)) return 0;
    ++taken_;
    const bool retryable = stored->record->state() == static_cast<uint32_t>(State::kRetryable);
    const Time due = stored->record->run_time();
    timers_.Remove(lane, due, stored->id, retryable ? TimerKind::kRetryable : TimerKind::kReturned);
    return DeliverStored(lane, *std::move(stored), due, session, message) ? 1 : 0;
  }
  const auto timer = timers_.Peek(lane);
  const bool fresh = LoadFront(lane);
  if (!fresh && !timer) {
    *others = true;
    return 0;
  }
  if (!timer || (fresh && FrontIsBefore(*lane, timer->position))) {
    const FreshRun& front = lane->runs.front();
    if (lane->key.fifo && is_other(front.type(), front.priority())) return 0;
    return DeliverFresh(lane, session, message, count, others);
  }
  const auto [due, task] = timer->position;
  auto stored = LoadStored(task);
  if (stored && lane->key.fifo && is_other(stored->type, stored->priority)) return 0;
  if (stored && must_wait(*stored)) return 0;
  ++taken_;
  timers_.Take(lane);
  return stored && DeliverStored(lane, *std::move(stored), due, session, message) ? 1 : 0;
}

void Deliverer::AdvanceFront(Lane* lane, size_t position, uint32_t count) {
  const TaskBlock& block = *lane->head->block;
  // Only its block tells whether a run is empty, and in a long backlog that would be read once more when its turn
  // comes.
  const bool may_have_gaps = block.id() < first_new_block_ || (lane->rest != nullptr && lane->rest->has_gaps);
  taken_ += count;
  BlockState* const state = context_.state.TouchBlock(block.id(), block.slot_count());
  state->used_time = context_.now.wall;
  if (!state->compacted && !MayHaveOutline(block)) state->may_have_outline = false;
  context_.state.SetFrontPosition(lane, static_cast<uint16_t>(position));
  context_.state.ChangeFresh(lane, -int64_t{count});
  context_.state.Count(lane->queue, Counter::kAvailable, -int64_t{count});
  if (position == block.FreshSlots(lane->runs.front().entry).size()) {
    context_.state.PopRun(lane);
    lane->head->block = nullptr;
  }
  // What is left of the front run, or the run behind it, may have left out of turn before.
  if (lane->key.fifo && may_have_gaps) lane->MakeRest().left_out_of_turn = true;
}

Lifecycle::StoredTask Deliverer::TakeFront(Lane* lane) {
  const FreshRun run = lane->runs.front();
  Lifecycle::StoredTask stored;
  stored.block = lane->head->block;
  const TaskBlock::Entry& entry = stored.block->entry(run.entry);
  stored.id = TaskId(context_.state.partition(), run.block.value(), stored.block->FreshSlots(run.entry)[run.position]);
  stored.lane = lane->key;
  stored.type = entry.type;
  stored.priority = entry.priority;
  AdvanceFront(lane, run.position + 1u, 1);
  context_.state.CountBytes(lane->queue, stored.id, -static_cast<int64_t>(stored.spec().size()));
  return stored;
}

// The tasks of a run have much in common: what they share is looked up once.
uint32_t Deliverer::DeliverFresh(Lane* lane, Session* session, SessionMessage& message, uint32_t count, bool* others) {
  lane->runs.ExpectPop();
  const FreshRun run = lane->runs.front();
  // The lane lets go of it when its run is taken; nothing is read of it after that.
  const std::shared_ptr<const TaskBlock>& block = lane->head->block;
  const TypeId type = lane->key.fifo ? run.type() : lane->key.type;
  const uint8_t priority = lane->key.fifo ? run.priority() : lane->key.priority;
  const auto slots = block->FreshSlots(run.entry);
  const BlockState* state = context_.state.FindBlock(run.block);
  uint32_t lent = 0;
  size_t position = run.position;
  for (; position < slots.size() && lent < count && !full(); ++position) {
    const uint16_t slot = slots[position];
    if (state != nullptr && state->is_gone(slot)) continue;
    const SlotExtras& extras = block->extras(slot);
    const Admission admission =
        meters_.any() ? Admit(*lane, type, {extras.cost, block->spec(slot)}, nullptr) : Admission::kStart;
    if (admission == Admission::kReject) {
      if (lent == 0) RejectIfOversized(lane, TakeFront(lane));
      break;
    }
    *others = admission == Admission::kWait || StopsAtSize(block->spec(slot).size());
    if (*others) break;
    const Lifecycle::Deadline deadline = Lifecycle::DeadlineOf(extras, block->create_time(), nullptr, lane->queue);
    if (deadline.time <= context_.now.wall) {
      if (lent > 0) break;  // it is the front then, next time
      lifecycle_.Expire(TakeFront(lane), false, deadline.reason);
      return 0;
    }
    const TaskId task(context_.state.partition(), run.block.value(), slot);
    context_.state.CountBytes(lane->queue, task, -static_cast<int64_t>(block->spec(slot).size()));
    Lend(lane, session, message, {task, type, priority, run.since, block});
    ++lent;
  }
  if (lent > 0) AdvanceFront(lane, position, lent);
  return lent;
}

std::optional<TaskId> Deliverer::DropHead(Lane* lane) {
  const auto timer = timers_.Peek(lane);
  const bool fresh = LoadFront(lane);
  if (!fresh && !timer) return std::nullopt;
  if (fresh && (!timer || FrontIsBefore(*lane, timer->position))) {
    const Lifecycle::StoredTask stored = TakeFront(lane);
    lifecycle_.Drop(stored);
    return stored.id;
  }
  const TaskId task = timer->position.task;
  auto stored = LoadStored(task);
  timers_.Take(lane);
  if (!stored) return task;  // out of the way; it has been reported
  context_.state.TouchBlock(stored->block->id(), stored->block->slot_count());
  context_.state.CountBytes(lane->queue, stored->id, -static_cast<int64_t>(stored->waiting_bytes()));
  lifecycle_.Drop(*stored);
  return task;
}

void Deliverer::TakeGraph(Lane* lane) {
  const bool held = lane->hold() != nullptr;
  const auto timer = held ? std::nullopt : timers_.Peek(lane);
  std::optional<Lifecycle::StoredTask> task;
  if (!held && LoadFront(lane) && (!timer || FrontIsBefore(*lane, timer->position))) {
    const FreshRun& front = lane->runs.front();
    const TaskBlock& block = *lane->head->block;
    const TypeId type = block.entry(front.entry).type;
    const uint16_t slot = block.FreshSlots(front.entry)[front.position];
    if (!context_.state.IsGraph(type)) return;
    if (meters_.any() && Admit(*lane, type, {block.extras(slot).cost, block.spec(slot)}, nullptr) == Admission::kWait)
      return;
    task = TakeFront(lane);
  } else {
    task = held ? DueHolder(lane) : timer ? LoadStored(timer->position.task) : std::nullopt;
    if (task && (!context_.state.IsGraph(task->type) || IsThrottled(*lane, *task))) return;
    if (timer) timers_.Take(lane);
    if (!task) return;
    if (held) timers_.Remove(lane, task->record->run_time(), task->id, TimerKind::kReturned);
    context_.state.TouchBlock(task->block->id(), task->block->slot_count());
    context_.state.CountBytes(lane->queue, task->id, -static_cast<int64_t>(task->waiting_bytes()));
  }
  const SlotExtras& extras = task->extras();
  const Lifecycle::Deadline deadline = Lifecycle::DeadlineOf(extras, task->block->create_time(), task->record.get());
  if (deadline.time <= context_.now.wall) return lifecycle_.Expire(*task, false, deadline.reason);
  if (lifecycle_.ParkIfObstructed(*task)) return;
  if (meters_.rules().MayReject(extras.cost) && RejectIfOversized(lane, *task)) return;
  if (extras.unique_waiting) lifecycle_.ReleaseKeyOfWaiting(lane->queue->id, task->id, extras);
  // A start counts in rate limits, but a blocked task occupies no concurrency.
  const TaskPlace place = PlaceOf(*lane, task->type);
  if (meters_.any() && !task->blocked()) meters_.Take(place, {extras.cost, task->spec()});
  if (lane->key.fifo) context_.state.PutHold(lane, KeyHold{task->id});
  lifecycle_.StartGraph(*task);
}

bool Deliverer::DeliverStored(Lane* lane, Lifecycle::StoredTask&& stored, Time due, Session* session,
                              SessionMessage& message) {
  context_.state.TouchBlock(stored.block->id(), stored.block->slot_count());
  context_.state.CountBytes(lane->queue, stored.id, -static_cast<int64_t>(stored.waiting_bytes()));
  const records::TaskRecord* record = stored.record ? &*stored.record : nullptr;
  const Lifecycle::Deadline deadline =
      Lifecycle::DeadlineOf(stored.extras(), stored.block->create_time(), record, lane->queue);
  if (deadline.time <= context_.now.wall) {
    lifecycle_.Expire(stored, false, deadline.reason);
    return false;
  }
  if (record != nullptr && lifecycle_.ParkIfObstructed(stored)) return false;
  if (meters_.rules().MayReject(stored.extras().cost) && RejectIfOversized(lane, stored)) return false;
  Lend(lane, session, message, {stored.id, stored.type, stored.priority, due, stored.block, &stored});
  if (record != nullptr && record->has_output()) lifecycle_.streams().Delivered(context_.state.FindLease(stored.id));
  if (stored.record) context_.state.KeepRecord(stored.id, std::move(stored.record));
  return true;
}

void Deliverer::Meter(const Lane& lane, const Loan& loan, Lease* lease) {
  const TaskPlace place = PlaceOf(lane, loan.type);
  const TaskCost cost = loan.stored != nullptr ? meters_.ledger().CostOf(*loan.stored)
                                               : TaskCost{lease->cost, loan.block->spec(loan.task.slot())};
  lease->metered = meters_.Take(place, cost, lease);
  if (!meters_.has_units()) return;
  meters_.ledger().BeginRun(lease, place, cost, loan.stored != nullptr && loan.stored->blocked());
}

void Deliverer::Lend(Lane* lane, Session* session, SessionMessage& message, const Loan& loan) {
  const QueueState& queue = *lane->queue;
  const records::TaskRecord* record = loan.stored != nullptr && loan.stored->record ? &*loan.stored->record : nullptr;
  const SlotExtras& extras = loan.stored != nullptr ? loan.stored->extras() : loan.block->extras(loan.task.slot());
  Lease lease;
  lease.task = loan.task;
  lease.token = FencingToken(next_token_++);
  lease.session = session->number;
  lease.queue = lane->key.queue;
  lease.type = loan.type;
  lease.priority = loan.priority;
  lease.fifo = lane->key.fifo;
  lease.lane_name = lane->key.name;
  lease.attempt = static_cast<uint16_t>((record != nullptr ? record->attempt() : 0) + 1);
  lease.exceptional = record != nullptr;
  lease.create_time = loan.block->create_time();
  lease.start_time = context_.now.wall;
  lease.available_time = loan.available_time;
  lease.SetTerms(extras);
  const std::string_view slot_spec = loan.block->spec(loan.task.slot());
  lease.slot_size = static_cast<uint32_t>(slot_spec.size());
  lease.has_unique_key = !extras.unique_key.empty();
  if (lease.has_unique_key && extras.unique_waiting) {
    lifecycle_.ReleaseKeyOfWaiting(queue.id, loan.task, extras);
  }
  if (queue.shared) {
    lease.group = lane->group;
    lease.charged = expected_;
    ++charged_;
  }
  lease.share_charge = share_charge_;
  Lease* const added = context_.state.AddLease(lease);
  if (meters_.any()) Meter(*lane, loan, added);
  context_.state.Count(lane->queue, Counter::kRunning, 1);
  if (lane->key.fifo) context_.state.PutHold(lane, KeyHold{loan.task});

  Delivery& delivery = message.deliveries.emplace_back();
  delivery.task = loan.task;
  delivery.token = lease.token;
  delivery.attempt = lease.attempt;
  delivery.max_attempts = extras.retry.max_attempts.value_or(queue.settings.retry_policy.max_attempts) +
                          (record != nullptr ? record->attempt_base() : 0);
  added->expects_retry = delivery.attempt < delivery.max_attempts;
  delivery.create_time = lease.create_time;
  delivery.run_timeout = extras.run_timeout != 0 ? extras.run_timeout : queue.settings.run_timeout;
  if (extras.life_timeout != 0) {
    const Time life_end = Lifecycle::LifeEnd(extras, lease.create_time, record, &queue);
    delivery.run_timeout = std::min(delivery.run_timeout, life_end - context_.now.wall);
  }
  added->run_timeout_seconds =
      static_cast<uint32_t>((static_cast<uint64_t>(delivery.run_timeout) + kSecond - 1) / kSecond);
  if (record != nullptr && record->has_steps()) {
    delivery.has_steps = true;
    delivery.first_step = lifecycle_.FirstStep(*added);
  }
  if (record != nullptr && record->has_checkpoint()) {
    delivery.checkpoint = lifecycle_.LoadCheckpoint(loan.task, *record);
  }
  if (loan.stored != nullptr && loan.stored->changed != nullptr) {
    delivery.spec = loan.stored->spec();
    delivery.keepalive = loan.stored->changed;
  } else if (context_.blocks.read_bytes() - read_before_batch_ > kPinnedBytesMax &&
             lease.slot_size < loan.block->memory_bytes() / 2) {
    auto copy = std::make_shared<const std::string>(slot_spec);
    delivery.spec = *copy;
    delivery.keepalive = std::move(copy);
  } else {
    delivery.spec = slot_spec;
    delivery.keepalive = loan.block;
  }
  context_.delivered_bytes += delivery.bytes();
  if (record != nullptr || loan.task.block() <= context_.last_block_with_identifiers) {
    context_.state.KeepIdentifiers(added, delivery.spec);
  }
}

}  // namespace penstock::broker
