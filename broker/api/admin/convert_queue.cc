#include "broker/api/admin/convert_queue.h"

#include <algorithm>
#include <string>
#include <utility>

#include "broker/api/admin/convert_queue_settings.h"
#include "broker/api/fields.h"
#include "broker/api/findings/queues.h"
#include "broker/api/tasks/convert.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr uint32_t kDeadTasksDefault = 1'000;
constexpr int32_t kStatusItemsDefault = 20;

absl::StatusOr<QueueCommand> ToSettingsCommand(QueueVerb verb, const v1::Queue& queue,
                                               const google::protobuf::FieldMask& mask, const ApiLimits& limits) {
  const FieldPath at("queue");
  ASSIGN_OR_RETURN(QueueCommand command, ToQueueCommand(verb, queue.name(), limits, FieldPath(at, "name")));
  ASSIGN_OR_RETURN(command.settings, ToSettingsChange(queue.settings(), mask, limits));
  return command;
}

template <class Request>
absl::StatusOr<DeadTasksCommand> ToDeadTasksCommand(DeadVerb verb, const Request& request, const ApiLimits& limits) {
  DeadTasksCommand command;
  command.verb = verb;
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  command.queue = request.queue();
  if (!request.type().empty()) RETURN_IF_ERROR(CheckName(FieldPath("type"), request.type(), limits.name));
  command.type = request.type();
  command.limit = kDeadTasksDefault;
  if (request.limit() != 0) {
    RETURN_IF_ERROR(CheckNumber(FieldPath("limit"), request.limit(), 1, limits.dead_tasks));
    command.limit = static_cast<uint32_t>(request.limit());
  }
  return command;
}

// Of a request to pause or to resume.
template <class Request>
absl::StatusOr<QueueCommand> ToPartCommand(QueueVerb verb, const Request& request, const ApiLimits& limits) {
  ASSIGN_OR_RETURN(QueueCommand command, ToQueueCommand(verb, request.name(), limits));
  switch (request.part_case()) {
    case Request::PART_NOT_SET:
      break;
    case Request::kType:
      RETURN_IF_ERROR(CheckName(FieldPath("type"), request.type(), limits.name));
      command.part = {CoolScope::kType, request.type()};
      break;
    case Request::kGroup:
      RETURN_IF_ERROR(CheckSize(FieldPath("group"), request.group(), 1, limits.key));
      command.part = {CoolScope::kGroup, request.group()};
      break;
    case Request::kKey:
      RETURN_IF_ERROR(CheckSize(FieldPath("key"), request.key(), 1, limits.key));
      command.part = {CoolScope::kKey, request.key()};
      break;
  }
  return command;
}

absl::StatusOr<size_t> ToStatusSize(const FieldPath& field, int32_t size, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckNumber(field, size, 0, limits.page));
  return static_cast<size_t>(size == 0 ? kStatusItemsDefault : size);
}

absl::StatusOr<PageToken> ToPageToken(const std::string& text, uint8_t list) {
  ASSIGN_OR_RETURN(const PageToken token, PageToken::Parse(text));
  if (text.empty() || token.phase == list) return token;
  return BadField(FieldPath("page_token"), "is invalid; use the next_page_token of the previous page");
}

}  // namespace

absl::StatusOr<QueueCommand> ToCommand(const v1::CreateQueueRequest& request, const ApiLimits& limits) {
  return ToSettingsCommand(QueueVerb::kCreate, request.queue(), {}, limits);
}

absl::StatusOr<QueueCommand> ToCommand(const v1::UpdateQueueRequest& request, const ApiLimits& limits) {
  ASSIGN_OR_RETURN(QueueCommand command,
                   ToSettingsCommand(QueueVerb::kUpdate, request.queue(), request.update_mask(), limits));
  command.allow_missing = request.allow_missing();
  return command;
}

absl::StatusOr<QueueCommand> ToCommand(const v1::PauseQueueRequest& request, const ApiLimits& limits) {
  ASSIGN_OR_RETURN(QueueCommand command, ToPartCommand(QueueVerb::kPause, request, limits));
  RETURN_IF_ERROR(ReadSpan(FieldPath("duration"), request.has_duration(), request.duration(), kMilli,
                           limits.postpone_max, &command.duration));
  return command;
}

absl::StatusOr<QueueCommand> ToCommand(const v1::ResumeQueueRequest& request, const ApiLimits& limits) {
  return ToPartCommand(QueueVerb::kResume, request, limits);
}

absl::StatusOr<QueueCommand> ToQueueCommand(QueueVerb verb, std::string_view name, const ApiLimits& limits,
                                            const FieldPath& field) {
  RETURN_IF_ERROR(CheckName(field, name, limits.name));
  QueueCommand command;
  command.verb = verb;
  command.queue = name;
  return command;
}

absl::StatusOr<DeadTasksCommand> ToCommand(const v1::RedriveDeadTasksRequest& request, const ApiLimits& limits) {
  return ToDeadTasksCommand(DeadVerb::kRedrive, request, limits);
}

absl::StatusOr<DeadTasksCommand> ToCommand(const v1::PurgeDeadTasksRequest& request, const ApiLimits& limits) {
  return ToDeadTasksCommand(DeadVerb::kPurge, request, limits);
}

absl::StatusOr<ListKeysCommand> ToCommand(const v1::ListKeysRequest& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  ListKeysCommand command;
  command.queue = request.queue();
  ASSIGN_OR_RETURN(command.limit, ToPageSize(request.page_size(), limits));
  ASSIGN_OR_RETURN(const PageToken from, ToPageToken(request.page_token(), kKeysPage));
  command.from_lane = LaneId(static_cast<uint32_t>(from.place[0]));
  return command;
}

absl::StatusOr<ReleaseKeyCommand> ToCommand(const v1::ReleaseKeyRequest& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  RETURN_IF_ERROR(CheckSize(FieldPath("key"), request.key(), 1, limits.key));
  ReleaseKeyCommand command;
  command.queue = request.queue();
  command.key = request.key();
  return command;
}

absl::StatusOr<DrainWorkerCommand> ToCommand(const v1::DrainWorkerRequest& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckSize(FieldPath("worker"), request.worker(), 1, limits.label));
  DrainWorkerCommand command;
  command.worker = request.worker();
  return command;
}

absl::StatusOr<StatusSizes> ToStatusSizes(const v1::GetStatusRequest& request, const ApiLimits& limits) {
  StatusSizes sizes;
  ASSIGN_OR_RETURN(sizes.queues, ToStatusSize(FieldPath("max_queues"), request.max_queues(), limits));
  ASSIGN_OR_RETURN(sizes.workers, ToStatusSize(FieldPath("max_workers"), request.max_workers(), limits));
  return sizes;
}

absl::StatusOr<StatusCommand> ToCommand(const v1::ListQueuesRequest& request, const ApiLimits& limits) {
  ASSIGN_OR_RETURN(StatusCommand command, ToNamePage<StatusCommand>(request, "ListQueues", limits));
  command.limit = std::min(command.limit, kStatusPart);
  return command;
}

absl::StatusOr<StatusCommand> ToCommand(const v1::ListWorkersRequest& request, const ApiLimits& limits) {
  StatusCommand command;
  ASSIGN_OR_RETURN(const uint32_t page_size, ToPageSize(request.page_size(), limits));
  ASSIGN_OR_RETURN(const PageToken from, ToPageToken(request.page_token(), kWorkersPage));
  command.after_worker = SessionNumber(from.place[0]);
  command.limit = std::min(page_size, kStatusPart);
  return command;
}

void ToProto(const QueueView& queue, const Rates& rates, Time now, v1::Queue* out) {
  out->set_name(queue.name);
  ShowSettings(queue.settings, out);
  out->set_paused(queue.paused);
  for (const PauseView& pause : queue.pauses) ToProto(pause, out->add_pauses());
  out->set_draining(queue.draining);
  findings::ShowQueueFindings(queue, now, out);
  SetTimestamp(queue.create_time, out->mutable_create_time());
  v1::QueueStats* stats = out->mutable_stats();
  AddToTotals(queue, now, stats);
  stats->set_suspects(queue.suspects);
  stats->set_waiting_bytes(queue.waiting_bytes);
  stats->set_enqueue_rate(rates.enqueue);
  stats->set_finish_rate(rates.finish);
  if (queue.drained_in.known()) ToProto(queue.drained_in, stats->mutable_drained_in());
  for (const std::string& type : queue.unhandled_types) stats->add_unhandled_types(type);
  for (const ReleaseView& view : queue.releases) {
    v1::ReleaseStats* release = stats->add_releases();
    release->set_release(view.release);
    release->set_tasks(view.tasks);
    release->set_workers(view.workers);
  }
  for (const std::string& source : queue.dead_letter_sources) out->add_dead_letter_sources(source);
  stats->set_dead_letters_unhandled(queue.dead_letters_unhandled);
}

void ToProto(const PauseView& pause, v1::QueuePause* out) {
  if (pause.part.scope == CoolScope::kType) out->set_type(pause.part.name);
  if (pause.part.scope == CoolScope::kGroup) out->set_group(pause.part.name);
  if (pause.part.scope == CoolScope::kKey) out->set_key(pause.part.name);
  if (pause.until != kNever) SetTimestamp(pause.until, out->mutable_end_time());
  out->set_cooled(pause.cooled);
}

void AddToTotals(const QueueView& queue, Time now, v1::QueueStats* totals) {
  const QueueCounters& counters = queue.counters;
  totals->set_scheduled(totals->scheduled() + counters.scheduled);
  totals->set_available(totals->available() + counters.available);
  totals->set_running(totals->running() + counters.running);
  totals->set_retryable(totals->retryable() + counters.retryable);
  totals->set_blocked(totals->blocked() + counters.blocked);
  totals->set_stopped(totals->stopped() + counters.stopped);
  totals->set_dead(totals->dead() + counters.dead);
  totals->set_dead_lettered(totals->dead_lettered() + queue.dead_lettered);
  totals->set_enqueued_total(totals->enqueued_total() + counters.enqueued_total);
  totals->set_completed_total(totals->completed_total() + counters.completed_total);
  totals->set_failed_total(totals->failed_total() + counters.failed_total);
  totals->set_cancelled_total(totals->cancelled_total() + counters.cancelled_total);
  totals->set_dead_total(totals->dead_total() + counters.dead_total);
  totals->set_stored_bytes(totals->stored_bytes() + queue.stored_bytes);
  if (queue.stored_bytes_incomplete) totals->set_stored_bytes_incomplete(true);
  if (queue.times.uses_cache()) {
    v1::CacheStats& cache = *totals->mutable_cache();
    cache.set_hits(cache.hits() + queue.times.cache_hits);
    cache.set_stale(cache.stale() + queue.times.cache_stale);
    cache.set_joined(cache.joined() + queue.times.cache_joined);
    cache.set_misses(cache.misses() + queue.times.cache_misses);
    cache.set_invalidations(cache.invalidations() + queue.times.cache_invalidations);
  }
  const google::protobuf::Duration& oldest = totals->oldest_age();
  const Span age = queue.oldest_available == kNever ? 0 : now - queue.oldest_available;
  if (age > oldest.seconds() * kSecond + oldest.nanos() / 1'000) SetDuration(age, totals->mutable_oldest_age());
}

void ToProto(const WorkerView& worker, v1::Worker* out) {
  out->set_worker_id(fmt::format("w{}", worker.number.value()));
  out->set_name(worker.name);
  out->set_host(worker.host);
  out->set_pid(worker.pid);
  out->set_version(worker.version);
  for (const std::string& queue : worker.queues) out->add_queues(queue);
  for (const std::string& type : worker.types) out->add_types(type);
  out->set_concurrency(static_cast<int32_t>(worker.concurrency));
  out->set_running(static_cast<int32_t>(worker.running));
  out->set_started(static_cast<int32_t>(worker.started));
  SetTimestamp(worker.connect_time, out->mutable_connect_time());
  SetDuration(worker.silence, out->mutable_silence());
  out->set_connected(worker.connected);
  out->set_draining(worker.draining);
  for (TaskId task : worker.stuck_tasks) out->add_stuck_task_ids(task.ToString());
  SetDuration(worker.oldest_run, out->mutable_oldest_run());
  out->set_pull(worker.pull);
  out->set_waiting_polls(static_cast<int32_t>(worker.waiting_polls));
  out->mutable_labels()->insert(worker.labels.begin(), worker.labels.end());
  out->set_release(worker.release);
  out->set_retiring(worker.retiring);
}

}  // namespace penstock::broker
