#include "broker/core/tasks/enqueuer.h"

#include <algorithm>
#include <utility>

#include "broker/core/costs/oversized.h"
#include "broker/core/dead_letter/relocate.h"
#include "broker/core/dispatch/dispatcher.h"
#include "broker/core/files/task_files.h"
#include "broker/core/quota/enforce.h"
#include "broker/core/state/id_salts.h"
#include "broker/core/state/queue_metadata.h"
#include "broker/core/tenancy/reserved_headers.h"
#include "broker/model/workflow.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/units.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {
namespace {

// What a task is that becomes another in its place: it keeps its unique key, and when it runs if that is to stay.
std::string SpecInPlace(std::string_view before, std::string_view replacing, bool keeps_start) {
  v1::TaskSpec old, spec;
  if (!old.ParseFromArray(before.data(), static_cast<int>(before.size())) ||
      !spec.ParseFromArray(replacing.data(), static_cast<int>(replacing.size()))) {
    return std::string(replacing);  // not the edge's
  }
  spec.mutable_unique_key()->Swap(old.mutable_unique_key());
  if (keeps_start) {
    spec.clear_start();
    if (old.has_run_time()) spec.mutable_run_time()->Swap(old.mutable_run_time());
    if (old.has_delay()) spec.mutable_delay()->Swap(old.mutable_delay());
  }
  return spec.SerializeAsString();
}

// When a task that waits may run.
Time StartOf(const Lifecycle::StoredTask& stored) {
  if (stored.parked()) return 0;
  return stored.record ? stored.record->run_time() : stored.extras().run_time;
}

// Of a task that waits for so long still and expires before: it could only die.
absl::Status ExpiresTooEarly(std::string_view field, Span wait) {
  return InvalidField(field, fmt::format("must be after the task's earliest run time, which is in {}",
                                         penstock::FormatDuration(ToDuration(wait))));
}

absl::Status CheckQueueVersion(CoreState& state, const EnqueueCommand& command) {
  if (command.tasks.empty()) return absl::OkStatus();
  const std::string_view name = command.tasks.front().queue;
  const QueueState* queue = state.FindQueue(name);
  if (queue == nullptr) return absl::NotFoundError(fmt::format("queue {} not found", name));
  return CheckMetadataVersion(*queue->metadata, *command.queue_version);
}

void AddRuns(const std::vector<EnqueueResult>& results, records::RequestRecord* record) {
  records::RequestRecord::Run* run = nullptr;
  for (const EnqueueResult& result : results) {
    if (run == nullptr || run->duplicate() != result.duplicate || run->replaced() != result.replaced ||
        run->first_task_id() + run->count() != result.task.value()) {
      run = record->add_runs();
      run->set_first_task_id(result.task.value());
      run->set_duplicate(result.duplicate);
      run->set_replaced(result.replaced);
    }
    run->set_count(run->count() + 1);
  }
}

}  // namespace

absl::Status Enqueuer::CheckDelays(const std::vector<NewTask>& tasks, std::string_view field) const {
  for (size_t i = 0; i < tasks.size(); ++i) {
    const NewTask& task = tasks[i];
    if (task.delay == 0 || task.expire_time > context_.now.wall + task.delay) continue;
    return ExpiresTooEarly(field.empty() ? "task.expire_time" : fmt::format("{}[{}].expire_time", field, i),
                           task.delay);
  }
  return absl::OkStatus();
}

absl::Status Enqueuer::CheckCosts(const std::vector<NewTask>& tasks, std::string_view field) const {
  const ThrottleRules& rules = dispatcher_.meters().rules();
  for (size_t i = 0; rules.has_capacities() && i < tasks.size(); ++i) {
    if (!rules.MayReject(tasks[i].cost) && tasks[i].labels != flows::kGraphLabel) continue;
    if (const auto oversized = costs::FindOversizedCost(rules, tasks[i])) {
      const std::string at = field.empty() ? "task" : fmt::format("{}[{}]", field, i);
      return InvalidField(fmt::format("{}.{}", at, oversized->field), oversized->problem);
    }
  }
  return absl::OkStatus();
}

std::string Enqueuer::RequestKeyOfPrincipal(const EnqueueCommand& command) {
  const RequestId& id = command.request_id;
  const Time now = context_.now.wall;
  if (unscoped_requests_end_ == 0) unscoped_requests_end_ = now + context_.options.request_window;
  // The first attempt may have reached an older version of the broker, or one without an access file.
  if (now < unscoped_requests_end_) {
    std::string unscoped = context_.keys.Request(id.high, id.low);
    const auto record = GetRecord<records::RequestRecord>(context_.commit, Family::kIndex, unscoped);
    if (record.ok() && context_.Remembers(*record) && record->content_hash() == command.content_hash) return unscoped;
  }
  return context_.keys.Request(id.high, id.low ^ NameHash(*command.principal));
}

void Enqueuer::Enqueue(const EnqueueCommand& command) {
  auto reply = Submit(command);
  if (!reply.ok()) return context_.ReplyTo(command.ticket, reply.status());
  if (command.queue_version) {
    for (const EnqueueResult& result : reply->results) reply->id_salts.push_back(IdSaltOf(context_, result.task));
  }
  context_.ReplyTo(command.ticket, *std::move(reply));
}

absl::StatusOr<EnqueueReply> Enqueuer::Submit(const EnqueueCommand& command) {
  std::string request_key;
  if (!command.request_id.empty()) {
    request_key = command.principal != nullptr ? RequestKeyOfPrincipal(command)
                                               : context_.keys.Request(command.request_id.high, command.request_id.low);
    auto record = GetRecord<records::RequestRecord>(context_.commit, Family::kIndex, request_key);
    if (record.ok() && context_.Remembers(*record)) {
      if (record->content_hash() != 0 && record->content_hash() != command.content_hash) {
        return InvalidField("request_id",
                            "was used for a different request within the last 10 minutes; "
                            "retry the original request, or use a new id");
      }
      EnqueueReply reply;
      reply.repeated = true;
      for (const auto& run : record->runs()) {
        for (uint32_t i = 0; i < run.count(); ++i) {
          reply.results.push_back({TaskId(run.first_task_id() + i), run.duplicate(), run.replaced()});
        }
      }
      for (const NewTask& task : command.tasks) {
        if (task.has_files) lifecycle_.files().DiscardUploads(task.spec);
      }
      // The first enqueue may be in a batch that is still being synced, or in one that was promised less.
      context_.effects.needs_sync = true;
      return reply;
    }
    if (!record.ok() && !absl::IsNotFound(record.status())) return record.status();
  }
  absl::Status status = CheckDelays(command.tasks, command.single ? "" : "tasks");
  if (dispatcher_.meters().rules().has_capacities()) {
    status.Update(CheckCosts(command.tasks, command.single ? "" : "tasks"));
  }
  if (command.queue_version) status.Update(CheckQueueVersion(context_.state, command));
  if (!command.signals.empty()) status.Update(signals_->CheckSignals(command));
  if (status.ok()) status = admission_.Admit(command.tasks, TaskId());
  if (!status.ok()) return status;
  EnqueueReply reply;
  reply.results = Add(command.tasks);
  reply.changes = producers_.FindReplacements(command.tasks, reply.results);
  if (command.principal != nullptr && command.is_producer) producers_.Add(*command.principal, reply.results);
  if (!command.signals.empty()) RETURN_IF_ERROR(signals_->DeliverSignals(command, &reply));
  if (!request_key.empty()) {
    records::RequestRecord record;
    record.set_until(context_.now.wall + context_.options.request_window);
    record.set_content_hash(command.content_hash);
    AddRuns(reply.results, &record);
    context_.Put(Family::kIndex, request_key, record);
    context_.forgotten[BucketOf(record.until())].push_back(request_key);
  }
  return reply;
}

std::vector<EnqueueResult> Enqueuer::Add(const std::vector<NewTask>& tasks) {
  std::vector<EnqueueResult> results;
  results.reserve(tasks.size());
  const std::vector<Admission::Candidate>& candidates = admission_.MakeRoom();
  for (size_t i = 0; i < tasks.size(); ++i) results.push_back(Add(tasks[i], candidates[i]));
  if (!context_.quotas.any()) return results;
  quota::Request request;
  for (size_t i = 0; i < tasks.size(); ++i) {
    if (results[i].duplicate && !results[i].replaced) continue;
    const QueueState& queue = *context_.state.FindQueue(tasks[i].queue);
    if (admission_.admitted_follow_ups()) {
      quota::ChargeDerived(context_, queue);
    } else {
      request.Add(queue.quotas, queue.name, tasks[i].spec.size());
    }
  }
  request.Charge(context_);
  return results;
}

EnqueueResult Enqueuer::AddWithoutReservedHeaders(const NewTask& task, const Admission::Candidate& candidate) {
  const std::string spec = tenancy::RemoveReservedHeaders(task);
  NewTask checked = task;
  checked.spec = spec;
  checked.check_headers = false;
  return Add(checked, candidate);
}

inline TaskId Enqueuer::Store(const NewTask& task, const Place& place) {
  const TaskId id = block_.Add(task, place);
  if (task.has_files) lifecycle_.files().AddInputs(id, task.spec);
  QueueState* queue = place.queue;
  context_.state.Count(queue, Counter::kEnqueuedTotal, 1);
  if (queue->limited()) {
    ++queue->entering;
    context_.state.CountBytes(queue, id, static_cast<int64_t>(task.spec.size()));
  }
  return id;
}

EnqueueResult Enqueuer::Add(const NewTask& task, const Admission::Candidate& candidate) {
  if (task.check_headers) return AddWithoutReservedHeaders(task, candidate);
  context_.Promise(*candidate.place.queue);
  if (!candidate.unique_key.empty()) return AddWithKey(task, candidate);
  return {Store(task, candidate.place), false};
}

EnqueueResult Enqueuer::AddWithKey(const NewTask& task, const Admission::Candidate& candidate) {
  const Admission::KeyLookup found = admission_.HolderOf(candidate);
  if (const std::optional<TaskId> holder = found.holder) {
    const bool replaced = !candidate.keeps_holder && Replace(*holder, task, candidate.place);
    if (task.has_files && !replaced) lifecycle_.files().DiscardUploads(task.spec);
    return {*holder, true, replaced};
  }
  NewTask named = task;
  named.unique_key = Keys::NameOfUnique(candidate.unique_key);
  const TaskId id = Store(named, candidate.place);
  if (found.is_successor) {
    block_.Close();
    const absl::Status status = lifecycle_.MakeSuccessor(candidate.unique_key, id);
    if (!status.ok()) context_.Unreadable(status, "the unique key of task " + id.ToString());
    return {id, false};
  }
  lifecycle_.TakeUniqueKey(candidate.unique_key, id, task.unique_window);
  if (!found.previous.empty() && IsScoped(named.unique_key)) {
    lifecycle_.Supersede(found.previous, id, !candidate.keeps_holder);
  }
  return {id, false};
}

absl::StatusOr<EnqueueResult> Enqueuer::AddAcknowledged(const NewTask& task, const std::string& principal) {
  const std::vector<NewTask> tasks = {task};
  RETURN_IF_ERROR(admission_.AdmitFollowUps(tasks, TaskId()));
  const std::vector<EnqueueResult> results = Add(tasks);
  if (!principal.empty()) producers_.Add(principal, results);
  return results.front();
}

TaskId Enqueuer::AddChild(const NewTask& task, const Place& place) {
  Admission::Candidate candidate;
  candidate.place = place;
  return Add(task, candidate).task;
}

bool Enqueuer::Replace(TaskId holder, const NewTask& task, const Place& place) {
  block_.Close();  // the task is added to its lane after those of the block
  const auto stored = lifecycle_.Load(holder);
  if (!stored.ok() || !lifecycle_.MayBeReplaced(*stored)) return false;
  const bool keeps_start = task.unique_conflict == UniqueConflict::kReplace && StartOf(*stored) < task.expire_time;
  const Time run_time = task.delay > 0 ? context_.now.wall + task.delay : task.run_time;
  // It could only die.
  if (task.expire_time <= std::max(context_.now.wall, keeps_start ? Time{0} : run_time)) return false;
  const std::string spec = SpecInPlace(stored->spec(), task.spec, keeps_start);
  NewTask changed = task;
  changed.spec = spec;
  Lifecycle::TaskChange change;
  change.task = &changed;
  change.place = place;
  change.unique_key = stored->extras().unique_key;
  if (!keeps_start) change.run_time = run_time;
  return lifecycle_.Change(*stored, change).ok();
}

void Enqueuer::Update(const UpdateTaskCommand& command) {
  auto changed = Change(command);
  if (!changed.ok()) {
    context_.ReplyTo(command.ticket, changed.status());
    return;
  }
  context_.effects.needs_sync = true;
  context_.ReplyTo(command.ticket, *changed);
}

absl::StatusOr<UpdateReply> Enqueuer::Change(const UpdateTaskCommand& command) {
  const NewTask& task = command.changed;
  if (context_.state.FindLease(command.task) != nullptr) {
    return absl::FailedPreconditionError("the task is running and can no longer be changed");
  }
  ASSIGN_OR_RETURN(Lifecycle::StoredTask stored, lifecycle_.LoadUnfinished(command.task));
  if (command.redrive && (!stored.record || static_cast<State>(stored.record->state()) != State::kDead)) {
    return absl::FailedPreconditionError("the task is not dead; update it without retry");
  }
  if (!command.redrive && stored.record && IsFinal(static_cast<State>(stored.record->state()))) {
    return absl::FailedPreconditionError("the task is finished");
  }
  if (stored.block == nullptr) return absl::DataLossError("the task's block is missing");
  if (stored.record && stored.record->has_steps()) {
    return absl::FailedPreconditionError("the workflow has started and can no longer be changed");
  }
  if (stored.record && !stored.record->release().empty()) {
    return absl::FailedPreconditionError("the task is pinned to release " + stored.record->release() +
                                         "; unpin it with penstock workflow move before changing it");
  }
  const uint32_t revision = stored.record ? stored.record->revision() : 0;
  if (revision != command.revision) {
    return absl::AbortedError(
        fmt::format("the task is at revision {}, not {}: it was modified concurrently", revision, command.revision));
  }
  if (const auto oversized = costs::FindOversizedCost(dispatcher_.meters().rules(), task)) {
    return InvalidField(fmt::format("spec.{}", oversized->field), oversized->problem);
  }
  Lifecycle::TaskChange change;
  change.task = &task;
  const Time now = context_.now.wall;
  if (!command.keep_start) change.run_time = task.delay > 0 ? now + task.delay : task.run_time;
  const Time start = change.run_time ? *change.run_time : StartOf(stored);
  if (!command.redrive && start > now && task.expire_time <= start &&
      Lifecycle::MayExpire(stored.record ? &*stored.record : nullptr)) {
    return ExpiresTooEarly("spec.expire_time", start - now);
  }
  // Last of all what may make a queue: a name that was misspelt in a wrong request leaves none behind.
  ASSIGN_OR_RETURN(change.place, admission_.AdmitChange(stored, task));
  if (command.redrive) {
    RETURN_IF_ERROR(lifecycle_.Redrive(std::move(stored)));
    ASSIGN_OR_RETURN(stored, lifecycle_.Load(command.task));
  }
  change.unique_key = lifecycle_.KeyAfterChange(stored, task, *change.place.queue);
  if (!dead_letter::ReturnsToSource(stored, *change.place.queue)) return lifecycle_.Change(stored, change);
  return ReturnDeadLetter(stored, std::move(change));
}

absl::StatusOr<UpdateReply> Enqueuer::ReturnDeadLetter(const Lifecycle::StoredTask& stored,
                                                       Lifecycle::TaskChange change) {
  v1::TaskSpec spec;
  RETURN_IF_ERROR(ParseRecord(change.task->spec, &spec));
  spec.mutable_headers()->erase(kDeadLetterSourceHeader);
  if (!change.unique_key.empty()) dead_letter::RestoreUniqueKey(KeyOfName(change.unique_key), stored.extras(), &spec);
  const std::string restored = dead_letter::Serialize(spec);
  NewTask task = *change.task;
  task.spec = restored;
  change.task = &task;
  ASSIGN_OR_RETURN(UpdateReply reply, lifecycle_.Change(stored, change));
  RETURN_IF_ERROR(lifecycle_.RestoreDeadLetter(stored.id));
  return reply;
}

}  // namespace penstock::broker
