#include "broker/core/answers/queries.h"

#include <algorithm>

#include "absl/container/btree_map.h"
#include "broker/core/answers/estimator.h"
#include "broker/core/state/state_codec.h"

namespace penstock::broker {
namespace {

// Lanes that one list looks at, so that it stops nobody; it goes on from there with its next command.
constexpr uint32_t kLanesLookedAt = 4'096;
// The same of leases and sessions; a session is looked at whole.
constexpr uint32_t kLeasesLookedAt = 4'096;
// So many leases take a status as long as a queue.
constexpr uint32_t kLeasesAsOne = 64;
// Likewise the lanes of a queue, of which its estimate looks at some.
constexpr size_t kLanesAsOne = 16;
// And a block that is read for the age of its oldest task takes as long as so many queues.
constexpr uint64_t kReadAs = 16;

}  // namespace

TaskSnapshot Queries::RunningSnapshot(const Lease& lease) {
  TaskSnapshot snapshot;
  snapshot.task = lease.task;
  snapshot.place = TaskSnapshot::Place::kRunning;
  snapshot.state = State::kRunning;
  snapshot.attempt = lease.attempt;
  snapshot.start_time = lease.started ? lease.start_time : 0;
  snapshot.cancel_requested = lease.cancel_requested;
  snapshot.stuck = lease.stuck;
  if (const Session* session = sessions_.Find(lease.session)) snapshot.worker = session->worker_name;
  if (const Sessions::Progress* progress = sessions_.ProgressOf(lease.task)) {
    snapshot.progress_percent = progress->percent;
    snapshot.progress_text = progress->text;
    snapshot.progress_time = progress->time;
    snapshot.progress_remaining = progress->Remaining(context_.now.wall);
  }
  return snapshot;
}

TaskSnapshot Queries::Snapshot(TaskId task) {
  if (const Lease* lease = context_.state.FindLease(task)) {
    TaskSnapshot running = RunningSnapshot(*lease);
    running.waiting_reason = explainer_.WaitingReason(*lease);
    return running;
  }
  TaskSnapshot snapshot;
  snapshot.task = task;
  snapshot.stuck = lifecycle_.stuck_table().Find(task) != nullptr;
  const BlockState* block = context_.state.FindBlock(BlockId(task.block()));
  if (block != nullptr && block->is_finished(task.slot())) {
    snapshot.place = TaskSnapshot::Place::kFinished;
    snapshot.finishes = block->finishes.Find(task.slot());
    return snapshot;
  }
  auto stored = lifecycle_.Load(task);
  if (!stored.ok()) return snapshot;
  snapshot.block = stored->block;
  if (stored->record && IsFinal(static_cast<State>(stored->record->state()))) {
    snapshot.state = static_cast<State>(stored->record->state());
    return snapshot;
  }
  const Lane* lane = context_.state.FindLane(stored->lane);
  const LaneId born_in = stored->record ? LaneId(stored->record->lane_id()) : stored->block->lane_of(task.slot()).lane;
  if (lane == nullptr || lane->id != born_in) {
    snapshot.place = TaskSnapshot::Place::kGone;
    return snapshot;
  }
  const Time due = stored->record ? stored->record->run_time() : stored->extras().run_time;
  if (due <= context_.now.wall) {
    snapshot.state = State::kAvailable;
    snapshot.waiting_reason = explainer_.WaitingReason(*stored);
  } else {
    snapshot.state = stored->state_until_due();
  }
  return snapshot;
}

uint64_t Queries::SegmentOf(const Lane& lane, BlockId block) {
  uint64_t begin = lane.runs.segment_begin();
  if (block.empty()) return begin;
  // The runs of a lane are in the order of their blocks: the last segment that begins at or before the block.
  uint64_t end = lane.runs.segment_end();
  while (begin + 1 < end) {
    const uint64_t middle = begin + (end - begin) / 2;
    const auto runs = ReadSegment(context_.commit, context_.keys, lane.id, middle, lane.key.fifo);
    if (!runs.ok() || runs->empty() || block < runs->front().block) {
      end = middle;
    } else {
      begin = middle;
    }
  }
  return begin;
}

void Queries::Answer(const ListLanesCommand& command) {
  const QueueState* queue = queues_.Find(command.ticket, command.queue);
  if (queue == nullptr) return;
  LanesReply reply;
  reply.queue = queue->id;
  reply.kept_input = queue->kept_input;
  uint32_t runs_left = command.max_runs;
  uint32_t lanes_left = kLanesLookedAt;
  LaneId from_lane = command.from_lane;
  if (command.key != 0) {
    // A key has one lane.
    const Lane* lane = context_.state.FindLane(LaneKey::Fifo(queue->id, command.key));
    if (lane == nullptr || lane->id < from_lane) return context_.ReplyTo(command.ticket, std::move(reply));
    from_lane = lane->id;
  }
  for (auto it = queue->lanes.lower_bound(from_lane); it != queue->lanes.end(); ++it) {
    Lane* lane = context_.state.FindLane(*it);
    if (command.key != 0 && lane->id != from_lane) break;
    if (runs_left == 0 || lanes_left-- == 0) {
      reply.more = true;
      reply.next_lane = lane->id;
      break;
    }
    if (!lane->has_waiting()) continue;
    // The tasks of a FIFO key may be of several groups.
    if (command.group != 0 && !lane->key.fifo && lane->group != command.group) continue;
    LaneView view;
    view.lane = lane->id;
    view.type = context_.state.TypeName(lane->key.type);
    view.priority = lane->key.priority;
    view.has_timed = lane->timed_count() > 0;
    const BlockId from = lane->id == command.from_lane ? command.from_block : BlockId();
    const auto add = [&](const FreshRun& run) {
      if (run.block < from || reply.more) return;
      if (runs_left == 0) {
        reply.more = true;
        reply.next_lane = lane->id;
        reply.next_block = run.block;
        return;
      }
      --runs_left;
      const BlockState* state = context_.state.FindBlock(run.block);
      view.runs.push_back(
          {run.block, run.entry, run.position, state != nullptr ? state->gone : std::vector<uint64_t>()});
    };
    if (lane->fresh_count > 0) {
      lane->runs.VisitFirst(add);
      // The middle of a very long lane is in the store.
      for (uint64_t segment = SegmentOf(*lane, from); !reply.more && segment < lane->runs.segment_end(); ++segment) {
        const auto runs = ReadSegment(context_.commit, context_.keys, lane->id, segment, lane->key.fifo);
        if (!runs.ok()) break;
        std::for_each(runs->begin(), runs->end(), add);
      }
      lane->runs.VisitBack(add);
    }
    reply.lanes.push_back(std::move(view));
    if (reply.more) break;
  }
  context_.ReplyTo(command.ticket, std::move(reply));
}

void Queries::Answer(const ListRunningCommand& command) {
  const QueueState* queue = queues_.Find(command.ticket, command.queue);
  if (queue == nullptr) return;
  RunningReply reply;
  reply.next = command.after;
  const auto& lists = context_.state.lease_lists();
  auto list = queue->counters.running == 0 ? lists.end() : lists.lower_bound(command.after.session);
  std::vector<const Lease*> found;
  for (uint32_t looked_at = 0; list != lists.end(); ++list) {
    const SessionNumber session = list->first;
    const LeaseList& leases = *list->second;
    if (looked_at >= kLeasesLookedAt || reply.tasks.size() >= command.limit) {
      reply.more = true;
      break;
    }
    const bool pulled = leases.count > 0 && context_.state.LeaseAt(leases.first).pulled;
    found.clear();
    if (pulled) {
      // A poller can hold too many leases to walk. One more than the page needs shows that more follow.
      const auto& positions = context_.state.pull_leases().by_position();
      const FencingToken after = session == command.after.session ? command.after.token : FencingToken();
      const auto end = positions.upper_bound({queue->id, session, FencingToken(UINT64_MAX)});
      for (auto it = positions.upper_bound({queue->id, session, after}); it != end && found.size() <= command.limit;
           ++it) {
        found.push_back(context_.state.FindLease(it->second));
      }
    }
    looked_at += 1 + (pulled ? static_cast<uint32_t>(found.size()) : leases.count);
    for (uint32_t index = leases.first; !pulled && index != kNoLease; index = context_.state.LeaseAt(index).next) {
      const Lease& lease = context_.state.LeaseAt(index);
      const bool listed = session == command.after.session && lease.token <= command.after.token;
      if (lease.queue == queue->id && !listed) found.push_back(&lease);
    }
    // After a recovery they need not be in this order.
    std::sort(found.begin(), found.end(), [](const Lease* a, const Lease* b) { return a->token < b->token; });
    const size_t count = std::min(found.size(), command.limit - reply.tasks.size());
    for (size_t i = 0; i < count; ++i) {
      reply.tasks.push_back(RunningSnapshot(*found[i]));
      reply.places.push_back({session, found[i]->token});
    }
    if (count < found.size()) {
      reply.more = true;
      if (count > 0) reply.next = reply.places.back();
      break;
    }
    reply.next = {session, FencingToken(UINT64_MAX)};
  }
  context_.ReplyTo(command.ticket, std::move(reply));
}

void Queries::AddRecentLeases(const QueueState* queue, uint64_t last, RecentBlocksReply* reply) {
  constexpr size_t kLeasesWanted = 1'024;
  std::vector<const Lease*> found;
  for (const auto& [session, leases] : context_.state.lease_lists()) {
    for (uint32_t index = leases->first; index != kNoLease; index = context_.state.LeaseAt(index).next) {
      const Lease& lease = context_.state.LeaseAt(index);
      if (lease.task.block() <= last && (queue == nullptr || lease.queue == queue->id)) found.push_back(&lease);
    }
  }
  if (found.size() > kLeasesWanted) {
    std::nth_element(found.begin(), found.begin() + kLeasesWanted, found.end(),
                     [](const Lease* a, const Lease* b) { return a->task > b->task; });
    reply->first = std::max(reply->first, found[kLeasesWanted]->task.block());
  }
  for (const Lease* lease : found) {
    if (lease->task.block() >= reply->first) reply->running.push_back(RunningSnapshot(*lease));
  }
}

void Queries::Answer(const RecentBlocksCommand& command) {
  constexpr size_t kBlocksMax = 256;
  RecentBlocksReply reply;
  const auto add = [&](const QueueState& queue) {
    const LaneId first_lane = queue.lanes.empty() ? LaneId(UINT32_MAX) : *queue.lanes.begin();
    reply.queues.push_back({queue.id, queue.name, first_lane, queue.counters.completed_total > 0});
  };
  const QueueState* only = nullptr;
  if (command.queue.empty()) {
    for (const auto& [name, queue] : context_.state.queues()) add(*queue);
  } else {
    only = queues_.Find(command.ticket, command.queue);
    if (only == nullptr) return;
    add(*only);
  }
  const auto& blocks = context_.state.blocks();
  for (auto it = blocks.upper_bound(BlockId(command.last)); command.with_progress && it != blocks.begin();) {
    const BlockState& block = *(--it)->second;
    if (reply.blocks.size() == kBlocksMax) {
      reply.first = block.id.value() + 1;
      break;
    }
    reply.blocks.push_back({block.id.value(), block.finished, block.finishes.body()});
  }
  AddRecentLeases(only, command.last, &reply);
  reply.end = context_.state.next().block;
  reply.open_summary = context_.summaries.EncodeOpen();
  context_.ReplyTo(command.ticket, std::move(reply));
}

WorkerView Queries::ViewOf(SessionNumber number, const Session& session) const {
  WorkerView view;
  view.number = number;
  view.name = session.worker_name;
  view.host = session.host;
  view.pid = session.pid;
  view.version = session.version;
  view.labels = session.labels;
  view.release = session.release;
  view.retiring = session.retiring;
  view.queues = session.queues;
  for (const HandledType& type : session.types) view.types.push_back(type.type);
  view.concurrency = session.concurrency;
  const LeaseList& leases = context_.state.LeasesOf(number);
  view.running = leases.count;
  // A poller reports no starts, so its prefetched tasks are those beyond its slots.
  view.started = session.pull ? std::min(leases.started, session.concurrency) : leases.started;
  view.connect_time = session.connect_time;
  view.silence = session.waiting_polls > 0 ? 0 : context_.now.begin() - session.last_heard;
  view.pull = session.pull;
  view.waiting_polls = session.waiting_polls;
  view.connected = session.connected();
  view.draining = session.draining;
  view.stuck_tasks = session.stuck_tasks;
  // Deliveries start in about their order: the first started one has run for longest, or nearly.
  for (uint32_t index = leases.first; index != kNoLease; index = context_.state.LeaseAt(index).next) {
    const Lease& lease = context_.state.LeaseAt(index);
    if (lease.started) view.oldest_run = std::max(view.oldest_run, context_.now.wall - lease.start_time);
    if (session.pull) break;
  }
  if (session.queues.size() > 1) view.loads = LoadsOf(session);
  return view;
}

std::vector<WorkerLoad> Queries::LoadsOf(const Session& session) const {
  CoreState& state = context_.state;
  absl::btree_map<QueueId, WorkerLoad> by_queue;
  for (uint32_t index = state.LeasesOf(session.number).first; index != kNoLease; index = state.LeaseAt(index).next) {
    const Lease& lease = state.LeaseAt(index);
    WorkerLoad& load = by_queue[lease.queue];
    ++load.running;
    if (!lease.started) continue;
    ++load.started;
    load.oldest_run = std::max(load.oldest_run, context_.now.wall - lease.start_time);
  }
  for (const TaskId task : session.stuck_tasks) {
    if (const stuck::Hold* hold = lifecycle_.stuck_table().Find(task)) {
      by_queue[hold->place.queue].stuck_tasks.push_back(task);
    } else if (const Lease* lease = state.FindLease(task)) {
      by_queue[lease->queue].stuck_tasks.push_back(task);
    }
  }
  std::vector<WorkerLoad> loads;
  for (auto& [id, load] : by_queue) {
    const QueueState* queue = state.FindQueue(id);
    if (queue == nullptr) continue;
    load.queue = queue->name;
    loads.push_back(std::move(load));
  }
  return loads;
}

void Queries::Answer(const StatusCommand& command, uint64_t epoch, cursors::SourceTable& sources,
                     const Schedules& schedules) {
  StatusReply reply;
  dispatcher_.Prepare();
  uint64_t looked_at = 0;
  if (!command.after_worker) {
    const auto& queues = context_.state.queues();
    auto queue = queues.upper_bound(command.after);
    for (; queue != queues.end() && looked_at < command.limit; ++queue) {
      const uint64_t reads = context_.blocks.reads();
      reply.queues.push_back(queues_.View(queue->second.get()));
      looked_at += 1 + kReadAs * (context_.blocks.reads() - reads) +
                   std::min(queue->second->lanes.size(), Estimator::kLanesOfDrain) / kLanesAsOne;
    }
    reply.more_queues = queue != queues.end();
  }
  if (!reply.more_queues && command.with_workers) {
    const auto& sessions = sessions_.all();
    auto session = sessions.upper_bound(command.after_worker.value_or(SessionNumber()));
    for (; session != sessions.end() && looked_at < command.limit; ++session) {
      reply.workers.push_back(ViewOf(session->first, *session->second));
      looked_at += 1 + reply.workers.back().running / kLeasesAsOne;
    }
    reply.more_workers = session != sessions.end();
  }
  if (!reply.more_queues && !reply.more_workers) {
    reply.epoch = epoch;
    reply.type_count = context_.state.type_count();
    reply.lane_count = context_.state.lane_count();
    reply.running_count = context_.state.lease_count();
    const Meters& meters = dispatcher_.meters();
    reply.throttles = meters.Loads();
    reply.cooled_waiting = meters.CooledWaiting();
    reply.sources = sources.Summarize();
    reply.quotas = context_.quotas.Views();
    reply.schedules = schedules.Troubled();
  }
  context_.ReplyTo(command.ticket, std::move(reply));
}

void Queries::Answer(const SampleQueuesCommand& command, Estimator& estimator) {
  QueueSamplesReply reply;
  reply.restarted = !std::exchange(sampled_, true) || command.restart;
  if (reply.restarted) {
    for (const auto& [name, queue] : context_.state.queues()) context_.stats.MarkChanged(queue.get());
  }
  dispatcher_.Prepare();
  QueueId id = reply.restarted ? QueueId() : command.after;
  const uint64_t reads = context_.blocks.reads();
  for (uint64_t work = 1; !reply.more; ++work) {
    id = context_.stats.TakeUnsampled(id);
    if (id.empty()) break;
    if (QueueState* queue = context_.state.FindQueue(id)) {
      reply.queues.push_back({id, queue->name, queue->counters, dispatcher_.OldestSince(queue)});
      estimator.Observe(*queue);
      work += std::min(queue->lanes.size(), Estimator::kLanesOfDrain) / kLanesAsOne;
    } else {
      reply.queues.push_back({.id = id, .deleted = true});
    }
    reply.more = work + kReadAs * (context_.blocks.reads() - reads) >= kStatusPart;
  }
  context_.ReplyTo(command.ticket, std::move(reply));
}

}  // namespace penstock::broker
