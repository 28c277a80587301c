#include "broker/api/bulk/bulk_core.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <optional>
#include <utility>

#include "broker/api/erasure/redact.h"
#include "broker/api/fields.h"
#include "broker/api/open_calls.h"
#include "broker/api/tasks/convert.h"
#include "broker/api/tasks/rerun.h"
#include "broker/api/tasks/task_reader.h"
#include "broker/api/ticket_table.h"
#include "broker/storage/keys.h"
#include "broker/storage/records.h"
#include "common/logging.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "fmt/format.h"
#include "google/protobuf/util/time_util.h"

namespace penstock::broker {
namespace {

// Commands of one job that are under way at a time: enough to fill a commit, too few to hold up others.
constexpr size_t kWindow = 256;
// A job that finds nothing to change stores how far it is this often.
constexpr absl::Duration kKeepEvery = absl::Seconds(5);
// A rerun that waits for room must store its progress before the request IDs of its tasks expire.
constexpr absl::Duration kKeepRerunEvery = absl::Minutes(1);
// After something other than the mailbox was full.
constexpr absl::Duration kPause = absl::Milliseconds(100);
constexpr absl::Duration kLookEvery = absl::Minutes(1);
constexpr Span kForgetAfter = kDay;
constexpr absl::Duration kForgetEvery = absl::Seconds(1);
constexpr size_t kEndedMax = 200;
// For all finished dry runs together; the oldest selections expire first.
constexpr size_t kCountedRangesMax = 2 * TaskSelection::kRangesMax;

Command CommandFor(const v1::BulkJob& job, TaskId task) {
  switch (job.spec().action()) {
    case v1::BULK_ACTION_CANCEL:
      return CancelTaskCommand{{}, task, job.spec().reason(), NameHash(job.job_id()), /*force=*/true};
    case v1::BULK_ACTION_RETRY:
      return RetryTaskCommand{.ticket = {}, .task = task, .bulk = true};
    case v1::BULK_ACTION_SET_RELEASE:
      return SetReleaseCommand{{}, task, job.spec().target_release()};
    default:
      return DeleteTaskCommand{{}, task};
  }
}

}  // namespace

absl::StatusOr<std::vector<CheckedTask>> ReadFates(const BulkInquiry& inquiry, TaskReader* reader) {
  if (reader == nullptr) return StoppingError();
  std::vector<CheckedTask> fates;
  for (const std::optional<TaskSnapshot>& snapshot : inquiry.snapshots) {
    v1::Task task;
    const absl::Status status = reader->Read(*snapshot, inquiry.filter->parts(), &task);
    if (absl::IsNotFound(status) || absl::IsDataLoss(status)) {
      fates.push_back({absl::IsNotFound(status) ? FateOf(inquiry.spec, nullptr, false) : BulkFate::kSkipped});
      continue;
    }
    RETURN_IF_ERROR(status);
    ASSIGN_OR_RETURN(const bool fits, inquiry.filter->Fits(task, reader));
    const bool changed = inquiry.selection != nullptr && inquiry.selection->HasChanged(snapshot->task, task);
    const std::string& queue = inquiry.filter->queue();
    const bool wanted = fits && !changed && (queue.empty() || task.spec().queue() == queue);
    const BulkFate fate = FateOf(inquiry.spec, &task, wanted, inquiry.leaves_not_due);
    fates.push_back({fate, task.state(), task.spec().queue()});
  }
  return fates;
}

// --- what callers ask ---

void BulkCore::Start(const Now& now, BulkOrder order, Done done, BulkEffects* effects) {
  const auto refuse = [&](absl::StatusOr<v1::BulkJob> answer) {
    Answer({std::move(done)}, std::move(answer), effects);
  };
  const auto same =
      order.request.empty() ? jobs_.end() : std::find_if(jobs_.begin(), jobs_.end(), [&](const auto& entry) {
        // With an access file, each queue has its own request IDs.
        if (options_.tenant_of != nullptr && entry.second->view.spec().filter().queue() != order.spec.filter().queue())
          return false;
        const RequestId& request = entry.second->request;
        return request.high == order.request.high && request.low == order.request.low;
      });
  if (stopping_ || !here_) return refuse(StoppingError());
  AdoptSelectedStates(&order);
  if (same != jobs_.end()) {
    if (erasure::Scrubbed(same->second->view.spec()).SerializeAsString() !=
            erasure::Scrubbed(order.spec).SerializeAsString() ||
        same->second->selection_hash != order.selection_hash) {
      return refuse(BadField(FieldPath("request_id"), "was already used to start a job with a different spec"));
    }
    if (same->second->step != BulkJob::Step::kNew) return refuse(same->second->view);
    same->second->starting.push_back(std::move(done));
    return;
  }
  if (const absl::Status sole = CheckSoleMove(order); !sole.ok()) return refuse(sole);
  if (!HasRoomFor(order.spec.filter().queue())) {
    return refuse(LimitReached(
        "limits.bulk_jobs",
        fmt::format("{} bulk jobs are already running; wait for one to finish, stop one, or raise limits.bulk_jobs",
                    options_.running_max),
        absl::Seconds(10)));
  }
  const absl::StatusOr<Job> dry_run = order.dry_run_id.empty() ? Job() : DryRunOf(order);
  if (!dry_run.ok()) return refuse(dry_run.status());
  const Time wall = ToMicros(now.wall);
  const Job job = std::make_shared<BulkJob>();
  // In the order of their beginning.
  uint64_t number = static_cast<uint64_t>(wall);
  do {
    job->view.set_job_id(fmt::format("b{:014x}{}", number++, options_.id_suffix));
  } while (jobs_.contains(job->view.job_id()));
  *job->view.mutable_spec() = order.spec;
  job->view.set_state(v1::BULK_JOB_STATE_RUNNING);
  SetTimestamp(wall, job->view.mutable_create_time());
  job->request = order.request;
  if (order.spec.action() == v1::BULK_ACTION_RERUN || job->moves() || job->erases())
    job->grant = std::move(order.grant);
  job->WarnOfUnreachedTasks();
  job->filter = std::move(order.filter);
  job->selection = std::move(order.selection);
  job->selection_hash = order.selection_hash;
  if (order.leaves_not_due) job->view.set_not_due(0);
  if (const Job& counter = *dry_run; counter != nullptr) {
    job->selection = counter->counted;
    job->SetCountTime(google::protobuf::util::TimeUtil::TimestampToMicroseconds(counter->view.create_time()));
    // The selection lacks the tasks that the dry run has left out.
    if (counter->view.has_not_due()) job->view.set_not_due(counter->view.not_due());
    job->view.set_without_input(counter->view.without_input());
  }
  if (order.spec.keep_selection()) job->counted = std::make_shared<TaskSelection>();
  job->starting.push_back(std::move(done));
  jobs_.emplace(job->view.job_id(), job);
  if (job->moves()) return PrepareMove(job, !order.spec.target_queue().empty(), effects);
  if (job->spans_queues()) return Put(job, &BulkCore::OnStarted, effects);
  if (job->erases()) return PrepareErase(job, order.spec.filter().queue(), effects);
  // The core tells whether there is such a queue.
  ListLanesCommand queue;
  queue.queue = order.spec.filter().queue();
  queue.max_runs = 0;
  effects->posts.push_back(
      {std::move(queue), kSmallCommandBytes, [this, job](const Now& then, const Reply& reply, BulkEffects* more) {
         if (reply.status.ok()) {
           Put(job, &BulkCore::OnStarted, more);
         } else {
           OnStarted(then, job, reply.status, more);
         }
         return !reply.status.ok();
       }});
}

void BulkCore::OnStarted(const Now& now, const Job& job, const absl::Status& status, BulkEffects* effects) {
  std::vector<Done> waiting = std::exchange(job->starting, {});
  if (status.ok()) {
    job->step = BulkJob::Step::kLook;
    job->kept = job->allowed = now.elapsed;
    return Answer(std::move(waiting), job->view, effects, BulkAnswer::News::kStarted);
  }
  const auto found = jobs_.find(job->view.job_id());
  if (found != jobs_.end() && found->second == job) jobs_.erase(found);
  Answer(std::move(waiting), status, effects);
}

absl::StatusOr<BulkCore::Job> BulkCore::Find(const std::string& id) const {
  if (!here_) return StoppingError();
  const auto found = jobs_.find(id);
  if (found == jobs_.end()) {
    return absl::NotFoundError(fmt::format("bulk job {} not found; it may have expired", CutEnd(id, 64)));
  }
  return found->second;
}

void BulkCore::AdoptSelectedStates(BulkOrder* order) const {
  const auto found = jobs_.find(order->dry_run_id);
  if (!order->leaves_not_due || found == jobs_.end()) return;
  const auto& states = found->second->view.spec().filter().states();
  if (!std::ranges::equal(states, StatesOf(v1::BULK_ACTION_RETRY))) return;
  // The order's TaskFilter already matches these states.
  *order->spec.mutable_filter()->mutable_states() = states;
  order->leaves_not_due = false;
}

absl::StatusOr<BulkCore::Job> BulkCore::DryRunOf(const BulkOrder& order) const {
  ASSIGN_OR_RETURN(Job dry_run, Find(order.dry_run_id));
  const v1::BulkJobSpec spec = erasure::Scrubbed(dry_run->view.spec());
  if (!spec.keep_selection() || spec.action() != order.spec.action() ||
      spec.filter().SerializeAsString() != erasure::Scrubbed(order.spec).filter().SerializeAsString()) {
    return absl::FailedPreconditionError(
        "dry_run_job_id must name a dry run with keep_selection and the same action and filter");
  }
  if (dry_run->view.state() != v1::BULK_JOB_STATE_DONE)
    return absl::FailedPreconditionError("the dry run has not completed");
  if (dry_run->counted == nullptr) {
    return absl::FailedPreconditionError(
        "the selection has expired or was lost in a broker restart; nothing was changed, so count the tasks again");
  }
  return dry_run;
}

absl::StatusOr<v1::BulkJob> BulkCore::Get(const std::string& id) const {
  ASSIGN_OR_RETURN(const Job job, Find(id));
  return job->view;
}

absl::StatusOr<std::vector<v1::BulkJob>> BulkCore::List() const {
  if (!here_) return StoppingError();
  std::vector<v1::BulkJob> jobs;
  jobs.reserve(jobs_.size());
  for (auto entry = jobs_.rbegin(); entry != jobs_.rend(); ++entry) jobs.push_back(entry->second->view);
  return jobs;
}

void BulkCore::End(const std::string& id, Done done, BulkEffects* effects) {
  const absl::StatusOr<Job> job = Find(id);
  absl::Status refused;
  if (!job.ok()) {
    refused = job.status();
  } else if (!options_.runs) {
    refused = absl::FailedPreconditionError(
        "this broker is in read-only inspection mode (--paused-fork) and cannot change bulk jobs");
  } else if ((*job)->over()) {
    refused = absl::FailedPreconditionError(fmt::format("bulk job {} has already ended", id));
  } else if (stopping_) {
    refused = StoppingError();
  } else {
    (*job)->stop = true;
    (*job)->stopping.push_back(std::move(done));
    return;
  }
  Answer({std::move(done)}, refused, effects);
}

// --- the engine comes and goes ---

BulkCore::Jobs BulkCore::ReadJobs(const StoreReader& store, uint8_t partition, const ApiLimits& limits) {
  Jobs jobs;
  const Keys keys(partition);
  const absl::Status scanned =
      store.Scan(Family::kMeta, keys.First('b'), keys.Past('b'), [&](std::string_view key, std::string_view value) {
        const auto record = OpenRecord<records::BulkJobRecord>(key, value);
        if (key.ends_with(kSelectionSuffix)) {
          // It follows its job, which fails without it.
          const auto owner = jobs.find(std::string(key.substr(2, key.rfind('/') - 2)));
          auto selection = record.ok() ? TaskSelection::ReadFrom(*record) : record.status();
          if (owner != jobs.end() && selection.ok())
            owner->second->selection = std::make_shared<TaskSelection>(*std::move(selection));
          return true;
        }
        absl::StatusOr<Job> job = record.ok() ? FromRecord(*record, limits) : record.status();
        if (job.ok()) {
          jobs.emplace(std::string(key.substr(2)), *std::move(job));
        } else {
          LogFor("bulk").error("job is unreadable id={} error=\"{}\"", key.substr(2), ToStd(job.status().message()));
        }
        return true;
      });
  if (!scanned.ok()) LogFor("bulk").error("jobs are unreadable error=\"{}\"", ToStd(scanned.message()));
  return jobs;
}

void BulkCore::Enter(const Now& now, Jobs jobs) {
  jobs_ = std::move(jobs);
  for (const auto& [id, job] : jobs_) job->kept = job->allowed = now.elapsed;
  here_ = true;
  room_asked_ = false;
}

void BulkCore::Leave(BulkEffects* effects) {
  std::vector<Done> waiting;
  here_ = false;
  for (const auto& [id, job] : jobs_) {
    for (std::vector<Done>* from : {&job->starting, &job->stopping}) {
      std::move(from->begin(), from->end(), std::back_inserter(waiting));
      from->clear();
    }
  }
  jobs_.clear();
  if (!waiting.empty()) Answer(std::move(waiting), StoppingError(), effects);
}

bool BulkCore::idle() const {
  if (!options_.runs) return true;
  return std::all_of(jobs_.begin(), jobs_.end(), [](const auto& entry) {
    const BulkJob& job = *entry.second;
    return job.over() || job.step == BulkJob::Step::kParked || (job.held && job.in_flight == 0);
  });
}

// --- what is to be done ---

absl::Duration BulkCore::Step(const Now& now, BulkEffects* effects) {
  if (!here_ || !options_.runs) return kLookEvery;
  absl::Duration wait = kLookEvery;
  for (const auto& [id, job] : jobs_) {
    if (job->held || job->over()) continue;
    if (std::exchange(job->paused, false)) {
      wait = std::min(wait, kPause);
      continue;
    }
    wait = std::min(wait, Advance(now, job, effects));
  }
  if (!stopping_ && now.elapsed >= forget_next_) {
    forget_next_ = now.elapsed + kForgetEvery;
    Forget(now, effects);
  }
  return wait;
}

absl::Duration BulkCore::Advance(const Now& now, const Job& job, BulkEffects* effects) {
  using Step = BulkJob::Step;
  switch (job->step) {
    case Step::kCheck:
      if (stopping_) {
        job->step = Step::kParked;  // its record is as it was
        break;
      }
      job->step = Step::kChecking;
      Inquire(job, effects);
      break;
    case Step::kLook:
      if (!job->failure.ok()) {
        BeginEnd(now, job, v1::BULK_JOB_STATE_FAILED, effects);
      } else if (job->stop) {
        BeginEnd(now, job, v1::BULK_JOB_STATE_STOPPED, effects);
      } else if (job->at_end || job->LimitReached()) {
        BeginEnd(now, job, v1::BULK_JOB_STATE_DONE, effects);
      } else if (stopping_ || now.elapsed - job->kept >= kKeepEvery) {
        Keep(now, job, effects);
      } else if (job->selection_hash) {
        job->TakeSelectedPage();
        return Advance(now, job, effects);
      } else {
        job->step = Step::kLooking;
        const auto on_page = [this, job](absl::StatusOr<TaskPage> page) {
          OnPage(job, std::move(page));
          return true;
        };
        const v1::BulkJobSpec& spec = job->view.spec();
        effects->looks.push_back(
            {{job->filter, job->next, job->PageSize(), ToMicros(now.wall), spec.dry_run(), spec.action()}, on_page});
      }
      break;
    case Step::kKeep:
      Keep(now, job, effects);
      break;
    case Step::kChange:
      if (stopping_ || (job->reruns() && now.elapsed - job->kept >= kKeepRerunEvery)) {
        if (job->in_flight == 0) Keep(now, job, effects);
        break;
      }
      return Change(now, job, effects);
    default:  // somebody else goes on
      break;
  }
  return kLookEvery;
}

absl::Duration BulkCore::Change(const Now& now, const Job& job, BulkEffects* effects) {
  // What a stop leaves stays with the job until its end is stored: a broker that stops meanwhile goes on with it.
  if (job->pending.empty() || job->stop || !job->failure.ok()) {
    if (job->in_flight > 0) return kLookEvery;
    job->step = BulkJob::Step::kLook;
    return Advance(now, job, effects);
  }
  if (job->blocked) {
    if (!std::exchange(room_asked_, true)) {
      effects->await_room = [this] {
        room_asked_ = false;
        for (const auto& [id, waiting] : jobs_) waiting->blocked = false;
        return true;
      };
    }
    return kLookEvery;
  }
  const bool in_batches = job->moves() || job->reruns();
  if (in_batches && job->in_flight > 0) return kLookEvery;
  const size_t window = std::min(kWindow, job->batch_max);
  size_t count = std::min(job->pending.size(), window - std::min(window, job->in_flight));
  absl::Duration wait = kLookEvery;
  if (job->rate() > 0) {
    job->Allow(now.elapsed);
    const auto allowed = static_cast<size_t>(job->allowance);
    if (allowed < count) {
      count = allowed;
      const double missing = std::floor(job->allowance) + 1 - job->allowance;
      wait = std::max(absl::Seconds(missing / job->rate()), absl::Milliseconds(1));
    }
    job->allowance -= static_cast<double>(count);
  }
  if (in_batches) {
    if (count > 0) PostBatch(job, count, effects);
    return wait;
  }
  for (; count > 0; --count) {
    const TaskId task = job->pending.front();
    job->pending.pop_front();
    ++job->in_flight;
    if (job->erases()) {
      PostErase(job, task, effects);
      continue;
    }
    effects->posts.push_back({CommandFor(job->view, task), kSmallCommandBytes,
                              [this, job, task](const Now&, const Reply& reply, BulkEffects*) {
                                if (const auto* refusal = std::get_if<erasure::EraseReply>(&reply.value)) {
                                  erasure::AddRelated(*refusal, job->view.mutable_related());
                                  job->Warn(erasure::WarningOf(erasure::Notice::kCleanup));
                                }
                                const auto* cancel = std::get_if<CancelReply>(&reply.value);
                                if (cancel != nullptr && cancel->state != State::kCancelled)
                                  job->view.set_asked_to_stop(job->view.asked_to_stop() + 1);
                                const auto* retry = std::get_if<RetryReply>(&reply.value);
                                if (retry != nullptr && retry->skipped != Obsolete::kNo)
                                  return OnObsolete(job, task, retry->skipped);
                                if (retry == nullptr || retry->compensated.empty())
                                  return OnChanged(job, task, reply.status);
                                job->ListCompensated(retry->compensated);
                                return OnChanged(job, task, absl::FailedPreconditionError("compensated"));
                              }});
  }
  return wait;
}

void BulkCore::PostBatch(const Job& job, size_t count, BulkEffects* effects) {
  const auto end = job->pending.begin() + static_cast<ptrdiff_t>(count);
  const std::vector<TaskId> batch(job->pending.begin(), end);
  job->pending.erase(job->pending.begin(), end);
  job->in_flight += count;
  if (job->moves()) return PostMove(job, batch, effects);
  RerunPage page{{}, job->grant};
  // The same request IDs after a restart find the tasks that were already enqueued.
  for (const TaskId task : batch) page.tasks.push_back({task, HashId("r" + job->view.job_id() + task.ToString())});
  const auto on_outcomes = [this, job, batch](const std::vector<absl::Status>& outcomes) {
    ReturnUntried(job, batch, outcomes.size());
    for (size_t i = 0; i < outcomes.size(); ++i) OnChanged(job, batch[i], outcomes[i]);
    return true;
  };
  effects->reruns.push_back({std::move(page), on_outcomes});
}

void BulkCore::ReturnUntried(const Job& job, const std::vector<TaskId>& batch, size_t tried) {
  const size_t untried = batch.size() - tried;
  job->pending.insert(job->pending.begin(), batch.begin() + static_cast<ptrdiff_t>(tried), batch.end());
  job->in_flight -= untried;
  if (job->rate() > 0) job->allowance += static_cast<double>(untried);
  job->batch_max = 2 * (untried > 0 ? tried : std::min(kWindow, job->batch_max));
}

void BulkCore::BeginEnd(const Now& now, const Job& job, v1::BulkJobState state, BulkEffects* effects) {
  job->ending = state;
  job->pending.clear();
  job->end_time = ToMicros(now.wall);
  job->step = BulkJob::Step::kEnding;
  Put(job, &BulkCore::OnEnded, effects);
}

void BulkCore::Forget(const Now& now, BulkEffects* effects) {
  const Time forgotten = ToMicros(now.wall) - kForgetAfter;
  std::vector<Job> ended;
  for (const auto& [id, job] : jobs_) {
    if (job->over()) ended.push_back(job);
  }
  std::sort(ended.begin(), ended.end(), [](const Job& a, const Job& b) { return a->end_time < b->end_time; });
  size_t ranges = 0;
  for (auto job = ended.rbegin(); job != ended.rend(); ++job) {
    if ((*job)->counted != nullptr) ranges += (*job)->counted->range_count();
    if (ranges > kCountedRangesMax) (*job)->counted.reset();
  }
  for (size_t i = 0; i < ended.size(); ++i) {
    if (ended[i]->end_time > forgotten && i + kEndedMax >= ended.size()) break;
    const std::string id = ended[i]->view.job_id();
    jobs_.erase(id);
    // If that fails, it is forgotten the next time it is read.
    effects->posts.push_back({PutRecordsCommand{{}, ApiRecord::kBulkJob, {{id, ""}}}, kSmallCommandBytes,
                              [](const Now&, const Reply&, BulkEffects*) { return false; }});
  }
}

bool BulkCore::HasRoomFor(const std::string& queue) const {
  const TenantOf& tenant_of = options_.tenant_of;
  const auto own = std::count_if(jobs_.begin(), jobs_.end(), [&](const auto& entry) {
    return !entry.second->over() &&
           (tenant_of == nullptr || tenant_of(entry.second->view.spec().filter().queue()) == tenant_of(queue));
  });
  return IsWithinShare(options_.running_max, running(), own);
}

size_t BulkCore::running() const {
  return static_cast<size_t>(
      std::count_if(jobs_.begin(), jobs_.end(), [](const auto& entry) { return !entry.second->over(); }));
}

bool BulkCore::Waits(const Job& job, const absl::Status& status) {
  if (absl::IsUnavailable(status) || LimitOf(status) == "disk.watermark") {
    // The engine stops or has failed; whoever starts the next one has the job read again.
    job->held = true;
    return true;
  }
  if (!absl::IsResourceExhausted(status)) return false;
  job->paused = true;
  return true;
}

void BulkCore::WaitOrFail(const Job& job, const absl::Status& status) {
  if (Waits(job, status)) return;
  job->failure = status;
  job->inquiry.reset();
  job->pending.clear();
  job->step = BulkJob::Step::kLook;
}

void BulkCore::Put(const Job& job, OnPut on_put, BulkEffects* effects) {
  PutRecordsCommand command = job->ToCommand();
  if (job->step == BulkJob::Step::kEnding && job->erases() && !job->view.spec().dry_run()) {
    ScrubEndedJobs(*job, &command);
  }
  size_t bytes = kSmallCommandBytes;
  for (const PutRecordsCommand::Record& record : command.records) bytes += record.body.size();
  effects->posts.push_back(
      {std::move(command), bytes, [this, job, on_put](const Now& now, const Reply& reply, BulkEffects* more) {
         (this->*on_put)(now, job, reply.status, more);
         return true;
       }});
}

void BulkCore::Keep(const Now& now, const Job& job, BulkEffects* effects) {
  job->step = BulkJob::Step::kKeeping;
  job->kept = now.elapsed;
  Put(job, &BulkCore::OnKept, effects);
}

void BulkCore::OnPage(const Job& job, absl::StatusOr<TaskPage> page) {
  job->step = BulkJob::Step::kLook;
  if (absl::IsUnavailable(page.status()) && !job->filter->unique_key().empty() && !stopping_) {
    job->paused = true;  // the key index may still be under construction
    return;
  }
  if (!page.ok()) return WaitOrFail(job, page.status());
  v1::BulkJob& view = job->view;
  view.set_seen(view.seen() + page->seen);
  job->next = page->next;
  job->at_end = page->at_end;
  job->pending_queues.clear();
  const bool orders = job->reruns() || (job->moves() && !job->MovesWholeKeys());
  if (orders) KeyOrder::Sort(&page->tasks);
  for (const v1::Task& task : page->tasks) {
    if (job->LimitReached()) break;
    const std::optional<TaskId> id = TaskId::Parse(task.task_id());
    if (!id || !IsToChange(view.spec(), task)) continue;
    if (const std::optional<BulkFate> reason = ReasonToLeave(view.spec(), view.has_not_due(), task)) {
      job->CountLeft(*reason);
      continue;
    }
    job->CountMatch(*id, task.state());
    if (job->spans_queues()) job->pending_queues[*id] = task.spec().queue();
    if (orders && !job->key_order.Add(*id, task)) {
      job->Warn(
          "some tasks of a FIFO key were enqueued out of order; to preserve the order, select the tasks first: confirm "
          "at the prompt, or use --ids-from or StartSelectedBulkJob");
    }
  }
  if (!job->pending.empty()) job->step = BulkJob::Step::kKeep;
}

void BulkCore::OnKept(const Now&, const Job& job, const absl::Status& status, BulkEffects*) {
  job->step = !status.ok() ? BulkJob::Step::kKeep : stopping_ ? BulkJob::Step::kParked : BulkJob::Step::kChange;
  if (!status.ok()) WaitOrFail(job, status);
}

BulkCore::Figures BulkCore::figures() const {
  Figures figures = figures_;
  figures.running = options_.runs ? running() : 0;
  return figures;
}

void BulkCore::OnEnded(const Now&, const Job& job, const absl::Status& status, BulkEffects* effects) {
  if (!status.ok()) {
    job->ending = v1::BULK_JOB_STATE_UNSPECIFIED;
    job->step = BulkJob::Step::kLook;  // from where it ends again
    if (!Waits(job, status)) job->held = true;
    return;
  }
  job->step = BulkJob::Step::kEnded;
  job->selection.reset();
  job->key_order = {};
  job->pending_queues.clear();
  job->view.set_state(job->ending);
  // Dry runs keep their filters in memory until an erasure has ended in their queue.
  if (job->erases() && !job->view.spec().dry_run()) {
    for (const auto& [id, other] : jobs_) {
      if (other->over() && job->Covers(*other)) *other->view.mutable_spec() = erasure::Redacted(other->view.spec());
    }
  }
  (job->ending == v1::BULK_JOB_STATE_DONE      ? figures_.done
   : job->ending == v1::BULK_JOB_STATE_STOPPED ? figures_.stopped
                                               : figures_.failed) += 1;
  SetTimestamp(job->end_time, job->view.mutable_end_time());
  job->view.set_error(std::string(job->failure.message()));
  Answer(std::exchange(job->stopping, {}), job->view, effects, BulkAnswer::News::kEnded);
}

bool BulkCore::OnChanged(const Job& job, TaskId task, const absl::Status& status) {
  --job->in_flight;
  if (job->view.spec().dry_run() && (status.ok() || absl::IsFailedPrecondition(status)))
    return job->in_flight <= kWindow / 2;
  Figures::Tasks& tasks = figures_.tasks[job->view.spec().action()];
  if (status.ok()) {
    job->view.set_changed(job->view.changed() + 1);
    ++tasks.changed;
  } else if (RerunNeedsOperator(status)) {
    job->failure.Update(status);
  } else if (IsMailboxFull(status)) {
    job->pending.push_front(task);
    job->blocked = true;
  } else if (job->view.spec().action() == v1::BULK_ACTION_RERUN && LimitOf(status) == "disk.watermark") {
    // Below the watermark only enqueues are refused. The engine stays, so no new one would take up a held job.
    job->pending.push_front(task);
    job->paused = true;
  } else if (Waits(job, status)) {
    job->pending.push_front(task);
  } else if (absl::IsNotFound(status) || absl::IsFailedPrecondition(status) || absl::IsAlreadyExists(status) ||
             absl::IsDataLoss(status)) {
    job->view.set_skipped(job->view.skipped() + 1);
    ++tasks.skipped;
  } else if (job->failure.ok()) {
    job->failure = status;
  }
  // Not for each of many: a step posts many at a time.
  return job->in_flight <= kWindow / 2 || !status.ok();
}

bool BulkCore::OnObsolete(const Job& job, TaskId task, Obsolete why) {
  v1::BulkJob& view = job->view;
  why == Obsolete::kSuperseded ? view.set_superseded(view.superseded() + 1) : view.set_expired(view.expired() + 1);
  return OnChanged(job, task, absl::FailedPreconditionError("obsolete"));
}

// --- back after a restart ---

void BulkCore::Inquire(const Job& job, BulkEffects* effects) {
  // What was answered already need not be asked again: otherwise a mailbox that has no room for all at a time would let
  // the job begin anew for ever.
  if (job->inquiry == nullptr) {
    job->inquiry = std::make_shared<BulkInquiry>();
    job->inquiry->spec = job->view.spec();
    job->inquiry->filter = job->filter;
    job->inquiry->selection = job->selection;
    job->inquiry->leaves_not_due = job->view.has_not_due();
    job->inquiry->snapshots.resize(job->pending.size());
  }
  const std::shared_ptr<BulkInquiry> inquiry = job->inquiry;
  inquiry->failure = absl::OkStatus();
  for (size_t i = 0; i < inquiry->snapshots.size(); ++i) {
    if (inquiry->snapshots[i]) continue;
    ++inquiry->left;
    effects->posts.push_back({GetTaskCommand{{}, job->pending[i]}, kSmallCommandBytes,
                              [this, job, inquiry, i](const Now&, Reply reply, BulkEffects* more) {
                                OnSnapshot(job, inquiry, i, std::move(reply), more);
                                return !inquiry->failure.ok();
                              }});
  }
  if (inquiry->left == 0) Check(job, effects);
}

void BulkCore::OnSnapshot(const Job& job, const std::shared_ptr<BulkInquiry>& inquiry, size_t index, Reply reply,
                          BulkEffects* effects) {
  auto* answer = std::get_if<TaskReply>(&reply.value);
  if (answer != nullptr) {
    inquiry->snapshots[index] = std::move(answer->snapshot);
  } else if (inquiry->failure.ok()) {
    inquiry->failure = reply.status;
  }
  if (--inquiry->left > 0) return;
  if (inquiry->failure.ok()) return Check(job, effects);
  job->step = BulkJob::Step::kCheck;
  WaitOrFail(job, inquiry->failure);
}

void BulkCore::Check(const Job& job, BulkEffects* effects) {
  effects->checks.push_back({job->inquiry, [this, job](const absl::StatusOr<std::vector<CheckedTask>>& fates) {
                               OnFates(job, fates);
                               return true;
                             }});
}

void BulkCore::OnFates(const Job& job, const absl::StatusOr<std::vector<CheckedTask>>& fates) {
  job->step = BulkJob::Step::kCheck;
  if (!fates.ok()) return WaitOrFail(job, fates.status());
  job->inquiry.reset();
  const std::deque<TaskId> tasks = std::exchange(job->pending, {});
  const bool page_is_new = std::exchange(job->page_is_new, false);
  for (size_t i = 0; i < fates->size(); ++i) {
    const auto& [fate, state, queue] = (*fates)[i];
    if (job->spans_queues()) job->pending_queues[tasks[i]] = queue;
    const bool changed = fate == BulkFate::kChanged || fate == BulkFate::kAskedToStop;
    // A selected task that is gone was probably deleted with its parent.
    const bool went_with_parent = page_is_new && fate == BulkFate::kChanged && job->view.related().deleted() > 0;
    job->CountLeft(fate);
    if (fate == BulkFate::kToChange || went_with_parent) {
      page_is_new ? job->CountMatch(tasks[i], state) : job->pending.push_back(tasks[i]);
    } else if (changed && !page_is_new && !job->view.spec().dry_run()) {
      if (fate == BulkFate::kAskedToStop) job->view.set_asked_to_stop(job->view.asked_to_stop() + 1);
      job->view.set_changed(job->view.changed() + 1);
    } else {
      job->view.set_skipped(job->view.skipped() + 1);
    }
  }
  // What was counted just now must not be counted again.
  job->step = BulkJob::Step::kKeep;
}

}  // namespace penstock::broker
