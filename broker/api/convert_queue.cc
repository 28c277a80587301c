#include "broker/api/convert_queue.h"

#include <algorithm>
#include <array>
#include <map>
#include <string>
#include <utility>

#include "broker/api/convert.h"
#include "broker/api/fields.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr uint32_t kDeadTasksDefault = 1'000;
constexpr int32_t kStatusItemsDefault = 20;
constexpr size_t kGroupWeightsMax = 1'000;

constexpr std::array<std::string_view, 12> kSettings = {
    "durability",      "retry_policy",  "result_retention", "dead_retention",    "cancelled_retention", "run_timeout",
    "dead_key_policy", "group_weights", "max_waiting",      "max_waiting_bytes", "overflow_policy",     "keep_input"};

absl::Status CheckMask(const google::protobuf::FieldMask& mask) {
  const FieldPath at("update_mask");
  for (int i = 0; i < mask.paths_size(); ++i) {
    const std::string_view path = mask.paths(i);
    const auto names = [path](std::string_view setting) { return path == fmt::format("settings.{}", setting); };
    if (path == "settings" || std::any_of(kSettings.begin(), kSettings.end(), names)) continue;
    return BadField(FieldPath(at, "paths", i), fmt::format("'{}' is no setting; valid are settings, settings.{}",
                                                           CutEnd(path, 128), fmt::join(kSettings, ", settings.")));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::map<std::string, double>> ToGroupWeights(const FieldPath& field, const v1::QueueSettings& settings,
                                                             const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckCount(field, settings.group_weights().size(), kGroupWeightsMax));
  for (const auto& [group, weight] : settings.group_weights()) {
    RETURN_IF_ERROR(CheckSize(field, group, 1, limits.key));
    if (!(weight >= 0.001 && weight <= 1'000)) {
      return BadField(field, fmt::format("must be 0.001 to 1000, that of group {} is {}", group, weight));
    }
  }
  return std::map<std::string, double>(settings.group_weights().begin(), settings.group_weights().end());
}

// The settings that the mask names ("settings": all); without one those that are set. What is absent means the default.
absl::Status ReadSettings(const v1::QueueSettings& settings, const google::protobuf::FieldMask& mask,
                          const ApiLimits& limits, QueueSettingsChange* change) {
  const FieldPath queue("queue");
  const auto at = [parent = FieldPath(queue, "settings")](std::string_view name) { return FieldPath(parent, name); };
  const auto wanted = [&](std::string_view name) {
    if (mask.paths().empty()) return IsSet(settings, name);
    return std::any_of(mask.paths().begin(), mask.paths().end(), [&](std::string_view path) {
      return path == "settings" || path.substr(path.find('.') + 1) == name;
    });
  };
  const QueueSettings& defaults = limits.queue_defaults;
  if (wanted("durability")) {
    RETURN_IF_ERROR(CheckEnum(at("durability"), v1::Durability_IsValid, settings.durability(),
                              "no durability; valid are sync and relaxed"));
    change->relaxed = settings.durability() == v1::DURABILITY_RELAXED;
  }
  if (wanted("retry_policy")) {
    ASSIGN_OR_RETURN(const RetryPolicyChange policy,
                     ToRetryPolicyChange(at("retry_policy"), settings.retry_policy(), limits));
    change->retry_policy = policy.On(defaults.retry_policy);
  }
  if (wanted("result_retention")) {
    change->result_retention = defaults.result_retention;
    RETURN_IF_ERROR(ReadSpan(at("result_retention"), settings.has_result_retention(), settings.result_retention(), 0,
                             limits.postpone_max, &change->result_retention));
  }
  if (wanted("dead_retention")) {
    change->dead_retention = defaults.dead_retention;
    RETURN_IF_ERROR(ReadSpan(at("dead_retention"), settings.has_dead_retention(), settings.dead_retention(), 0,
                             limits.dead_retention_max, &change->dead_retention));
  }
  if (wanted("cancelled_retention")) {
    RETURN_IF_ERROR(ReadSpan(at("cancelled_retention"), settings.has_cancelled_retention(),
                             settings.cancelled_retention(), 0, limits.postpone_max,
                             &change->cancelled_retention.emplace()));
  }
  if (wanted("run_timeout")) {
    change->run_timeout = defaults.run_timeout;
    RETURN_IF_ERROR(ReadSpan(at("run_timeout"), settings.has_run_timeout(), settings.run_timeout(), kMilli,
                             limits.run_timeout_max, &change->run_timeout));
  }
  if (wanted("dead_key_policy")) {
    RETURN_IF_ERROR(CheckEnum(at("dead_key_policy"), v1::DeadKeyPolicy_IsValid, settings.dead_key_policy(),
                              "no policy for dead keys; valid are release and block"));
    change->dead_blocks_key = settings.dead_key_policy() == v1::DEAD_KEY_POLICY_BLOCK;
  }
  if (wanted("group_weights")) {
    ASSIGN_OR_RETURN(change->group_weights, ToGroupWeights(at("group_weights"), settings, limits));
  }
  if (wanted("max_waiting")) change->max_waiting = settings.max_waiting();
  if (wanted("max_waiting_bytes")) change->max_waiting_bytes = settings.max_waiting_bytes();
  if (wanted("overflow_policy")) {
    RETURN_IF_ERROR(CheckEnum(at("overflow_policy"), v1::OverflowPolicy_IsValid, settings.overflow_policy(),
                              "no overflow policy; valid are reject and drop oldest"));
    change->drop_oldest = settings.overflow_policy() == v1::OVERFLOW_POLICY_DROP_OLDEST;
  }
  if (wanted("keep_input")) change->keep_input = settings.keep_input();
  return absl::OkStatus();
}

absl::StatusOr<QueueCommand> ToSettingsCommand(QueueVerb verb, const v1::Queue& queue,
                                               const google::protobuf::FieldMask& mask, const ApiLimits& limits) {
  const FieldPath at("queue");
  ASSIGN_OR_RETURN(QueueCommand command, ToQueueCommand(verb, queue.name(), limits, FieldPath(at, "name")));
  RETURN_IF_ERROR(CheckMask(mask));
  RETURN_IF_ERROR(ReadSettings(queue.settings(), mask, limits, &command.settings));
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
  return BadField(FieldPath("page_token"), "is not the next_page_token of a page before");
}

}  // namespace

absl::StatusOr<QueueCommand> ToCommand(const v1::CreateQueueRequest& request, const ApiLimits& limits) {
  return ToSettingsCommand(QueueVerb::kCreate, request.queue(), {}, limits);
}

absl::StatusOr<QueueCommand> ToCommand(const v1::UpdateQueueRequest& request, const ApiLimits& limits) {
  return ToSettingsCommand(QueueVerb::kUpdate, request.queue(), request.update_mask(), limits);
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
  v1::QueueSettings* settings = out->mutable_settings();
  settings->set_durability(queue.settings.relaxed ? v1::DURABILITY_RELAXED : v1::DURABILITY_SYNC);
  ToProto(queue.settings.retry_policy, settings->mutable_retry_policy());
  SetDuration(queue.settings.result_retention, settings->mutable_result_retention());
  SetDuration(queue.settings.dead_retention, settings->mutable_dead_retention());
  if (queue.settings.cancelled_retention) {
    SetDuration(*queue.settings.cancelled_retention, settings->mutable_cancelled_retention());
  }
  SetDuration(queue.settings.run_timeout, settings->mutable_run_timeout());
  settings->set_dead_key_policy(queue.settings.dead_blocks_key ? v1::DEAD_KEY_POLICY_BLOCK
                                                               : v1::DEAD_KEY_POLICY_RELEASE);
  for (const auto& [group, weight] : queue.settings.group_weights) (*settings->mutable_group_weights())[group] = weight;
  settings->set_max_waiting(queue.settings.max_waiting);
  settings->set_max_waiting_bytes(queue.settings.max_waiting_bytes);
  settings->set_overflow_policy(queue.settings.drop_oldest ? v1::OVERFLOW_POLICY_DROP_OLDEST
                                                           : v1::OVERFLOW_POLICY_REJECT);
  settings->set_keep_input(queue.settings.keep_input);
  out->set_paused(queue.paused);
  for (const PauseView& pause : queue.pauses) ToProto(pause, out->add_pauses());
  out->set_draining(queue.draining);
  SetTimestamp(queue.create_time, out->mutable_create_time());
  v1::QueueStats* stats = out->mutable_stats();
  AddToTotals(queue, now, stats);
  stats->set_waiting_bytes(queue.waiting_bytes);
  stats->set_enqueue_rate(rates.enqueue);
  stats->set_finish_rate(rates.finish);
  if (queue.drained_in.known()) ToProto(queue.drained_in, stats->mutable_drained_in());
  for (const std::string& type : queue.unhandled_types) stats->add_unhandled_types(type);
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
  totals->set_dead(totals->dead() + counters.dead);
  totals->set_enqueued_total(totals->enqueued_total() + counters.enqueued_total);
  totals->set_completed_total(totals->completed_total() + counters.completed_total);
  totals->set_failed_total(totals->failed_total() + counters.failed_total);
  totals->set_cancelled_total(totals->cancelled_total() + counters.cancelled_total);
  totals->set_dead_total(totals->dead_total() + counters.dead_total);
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
  out->mutable_labels()->insert(worker.labels.begin(), worker.labels.end());
}

}  // namespace penstock::broker
