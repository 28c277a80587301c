#include <utility>

#include "client/grpc_calls.h"
#include "client/messages.h"
#include "client/proto_time.h"
#include "client/task_spec.h"
#include "common/status_details.h"

namespace penstock {
namespace {

void FillEventSettings(const EventSettings& events, v1::EventSettings* out, google::protobuf::FieldMask* mask) {
  out->set_queue(events.queue);
  for (const TaskState state : events.states) out->add_states(static_cast<v1::TaskState>(state));
  out->set_include_result(events.include_result);
  if (!events.queue.empty()) mask->add_paths("settings.events.queue");
  if (!events.states.empty()) mask->add_paths("settings.events.states");
  if (events.include_result) mask->add_paths("settings.events.include_result");
  if (out->ByteSizeLong() == 0) mask->add_paths("settings.events");
}

}  // namespace

absl::StatusOr<v1::UpdateQueueRequest> ToRequest(const std::string& name, const QueueSettings& settings) {
  v1::UpdateQueueRequest request;
  request.mutable_queue()->set_name(name);
  v1::QueueSettings* out = request.mutable_queue()->mutable_settings();
  const auto fill = [&](const std::string& field, const auto& setting, auto set) {
    if (!setting) return;
    request.mutable_update_mask()->add_paths("settings." + field);
    set(*setting);
  };
  fill("durability", settings.durability, [&](auto to) { out->set_durability(static_cast<v1::Durability>(to)); });
  absl::Status checked;
  fill("retry_policy", settings.retry_policy,
       [&](const auto& to) { checked = FillRetryPolicy(to, out->mutable_retry_policy()); });
  RETURN_IF_ERROR(checked);
  fill("run_timeout", settings.run_timeout, [&](auto to) { SetProto(to, out->mutable_run_timeout()); });
  fill("result_retention", settings.result_retention, [&](auto to) { SetProto(to, out->mutable_result_retention()); });
  fill("cancelled_retention", settings.cancelled_retention, [&](auto to) {
    if (to != kAsCompleted) SetProto(to, out->mutable_cancelled_retention());
  });
  fill("dead_retention", settings.dead_retention, [&](auto to) { SetProto(to, out->mutable_dead_retention()); });
  fill("max_waiting", settings.max_waiting, [&](auto to) { out->set_max_waiting(to); });
  fill("max_waiting_bytes", settings.max_waiting_bytes, [&](auto to) { out->set_max_waiting_bytes(to); });
  fill("overflow_policy", settings.overflow_policy,
       [&](auto to) { out->set_overflow_policy(static_cast<v1::OverflowPolicy>(to)); });
  fill("dead_key_policy", settings.dead_key_policy,
       [&](auto to) { out->set_dead_key_policy(static_cast<v1::DeadKeyPolicy>(to)); });
  fill("group_weights", settings.group_weights,
       [&](const auto& to) { out->mutable_group_weights()->insert(to.begin(), to.end()); });
  fill("max_crashes", settings.max_crashes, [&](auto to) { out->set_max_crashes(to); });
  fill("late_threshold", settings.late_threshold, [&](auto to) { SetProto(to, out->mutable_late_threshold()); });
  fill("dead_letter_queue", settings.dead_letter_queue, [&](const auto& to) { out->set_dead_letter_queue(to); });
  if (settings.events) FillEventSettings(*settings.events, out->mutable_events(), request.mutable_update_mask());
  fill("keep_input", settings.keep_input, [&](auto to) { out->set_keep_input(to); });
  fill("max_stored_bytes", settings.max_stored_bytes, [&](auto to) { out->set_max_stored_bytes(to); });
  fill("max_retention", settings.max_retention, [&](auto to) {
    if (to != absl::ZeroDuration()) SetProto(to, out->mutable_max_retention());
  });
  return request;
}

QueueSettings ToSettings(const v1::QueueSettings& settings) {
  QueueSettings out;
  out.durability = static_cast<Durability>(settings.durability());
  out.retry_policy = ToRetryPolicy(settings.retry_policy());
  out.run_timeout = FromProto(settings.run_timeout());
  out.result_retention = FromProto(settings.result_retention());
  if (settings.has_cancelled_retention()) out.cancelled_retention = FromProto(settings.cancelled_retention());
  out.dead_retention = FromProto(settings.dead_retention());
  out.max_waiting = settings.max_waiting();
  out.max_waiting_bytes = settings.max_waiting_bytes();
  out.overflow_policy = static_cast<OverflowPolicy>(settings.overflow_policy());
  out.dead_key_policy = static_cast<DeadKeyPolicy>(settings.dead_key_policy());
  if (settings.max_crashes() != 0) out.max_crashes = settings.max_crashes();
  if (settings.has_late_threshold()) out.late_threshold = FromProto(settings.late_threshold());
  if (!settings.dead_letter_queue().empty()) out.dead_letter_queue = settings.dead_letter_queue();
  if (!settings.events().queue().empty()) {
    EventSettings& events = out.events.emplace();
    events.queue = settings.events().queue();
    for (const int state : settings.events().states()) events.states.push_back(static_cast<TaskState>(state));
    events.include_result = settings.events().include_result();
  }
  out.keep_input = settings.keep_input();
  if (settings.max_stored_bytes() != 0) out.max_stored_bytes = settings.max_stored_bytes();
  if (settings.has_max_retention()) out.max_retention = FromProto(settings.max_retention());
  out.group_weights.emplace(settings.group_weights().begin(), settings.group_weights().end());
  return out;
}

namespace {

QueuePause ToQueuePause(const v1::QueuePause& pause) {
  QueuePause out;
  if (!pause.type().empty()) out.part.type = pause.type();
  if (!pause.group().empty()) out.part.group = pause.group();
  if (!pause.key().empty()) out.part.key = pause.key();
  if (pause.has_end_time()) out.end_time = FromProto(pause.end_time());
  out.cooled = pause.cooled();
  return out;
}

QueueInfo ToQueueInfo(const v1::Queue& queue) {
  QueueInfo info;
  info.name = queue.name();
  info.settings = ToSettings(queue.settings());
  info.paused = queue.paused();
  for (const v1::QueuePause& pause : queue.pauses()) info.pauses.push_back(ToQueuePause(pause));
  info.draining = queue.draining();
  info.create_time = FromProto(queue.create_time());
  const v1::QueueStats& stats = queue.stats();
  info.scheduled = stats.scheduled();
  info.available = stats.available();
  info.running = stats.running();
  info.retryable = stats.retryable();
  info.dead = stats.dead();
  info.suspects = stats.suspects();
  info.blocked = stats.blocked();
  info.waiting_bytes = stats.waiting_bytes();
  info.stored_bytes = stats.stored_bytes();
  info.stored_bytes_incomplete = stats.stored_bytes_incomplete();
  info.dead_letter_sources.assign(queue.dead_letter_sources().begin(), queue.dead_letter_sources().end());
  info.dead_lettered = stats.dead_lettered();
  for (const v1::ReleaseStats& release : stats.releases()) {
    info.releases.push_back({release.release(), release.tasks(), release.workers()});
  }
  info.stopped = stats.stopped();
  for (const v1::Finding& finding : queue.findings()) {
    info.findings.push_back({finding.code(), static_cast<QueueFinding::Severity>(finding.severity()), finding.type(),
                             finding.cause(), finding.command()});
  }
  info.enqueued_total = stats.enqueued_total();
  info.completed_total = stats.completed_total();
  info.cancelled_total = stats.cancelled_total();
  info.dead_total = stats.dead_total();
  info.failed_total = stats.failed_total();
  info.enqueue_rate = stats.enqueue_rate();
  info.finish_rate = stats.finish_rate();
  if (stats.has_oldest_age()) info.oldest_age = FromProto(stats.oldest_age());
  if (stats.has_drained_in()) info.drained_in = ToTimeEstimate(stats.drained_in());
  info.unhandled_types.assign(stats.unhandled_types().begin(), stats.unhandled_types().end());
  return info;
}

template <class Request>
absl::StatusOr<Request> NamedPart(const std::string& name, const QueuePart& part) {
  if (part.type.has_value() + part.group.has_value() + part.key.has_value() > 1) {
    return InvalidField("part", "set only one of type, group and key");
  }
  Request request;
  request.set_name(name);
  if (part.type) request.set_type(*part.type);
  if (part.group) request.set_group(*part.group);
  if (part.key) request.set_key(*part.key);
  return request;
}

HeldKey ToHeldKey(const v1::HeldKey& key) {
  HeldKey out;
  out.key = key.key();
  out.task = TaskId::Parse(key.task_id()).value_or(TaskId());
  out.state = static_cast<TaskState>(key.state());
  if (key.has_run_time()) out.run_time = FromProto(key.run_time());
  out.waiting = key.waiting();
  if (key.has_drained_in()) out.drained_in = ToTimeEstimate(key.drained_in());
  if (key.has_pause()) out.pause = ToQueuePause(key.pause());
  return out;
}

class GrpcQueues final : public QueueClient {
 public:
  explicit GrpcQueues(GrpcCalls& calls) : calls_(calls) {}

  absl::StatusOr<QueueInfo> Create(const std::string& name, const QueueSettings& settings) override {
    ASSIGN_OR_RETURN(v1::UpdateQueueRequest filled, ToRequest(name, settings));
    v1::CreateQueueRequest request;
    request.mutable_queue()->Swap(filled.mutable_queue());
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::CreateQueue, request));
    return ToQueueInfo(response.queue());
  }

  absl::StatusOr<QueueInfo> Update(const std::string& name, const QueueSettings& settings) override {
    return SendUpdate(name, settings, /*allow_missing=*/false);
  }

  absl::StatusOr<QueueInfo> Upsert(const std::string& name, const QueueSettings& settings) override {
    return SendUpdate(name, settings, /*allow_missing=*/true);
  }

  absl::StatusOr<QueueInfo> Get(const std::string& name) override {
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::GetQueue, name));
    return ToQueueInfo(response.queue());
  }

  absl::StatusOr<std::vector<QueueInfo>> List() override {
    return calls_.AskForAll(&Stub::ListQueues, &v1::ListQueuesResponse::queues, ToQueueInfo);
  }

  absl::Status Pause(const std::string& name, const QueuePart& part, absl::Duration duration) override {
    ASSIGN_OR_RETURN(auto request, NamedPart<v1::PauseQueueRequest>(name, part));
    if (duration != absl::InfiniteDuration()) SetProto(duration, request.mutable_duration());
    return calls_.Ask(&Stub::PauseQueue, request).status();
  }

  absl::Status Drain(const std::string& name) override { return calls_.Ask(&Stub::DrainQueue, name).status(); }

  absl::Status Resume(const std::string& name, const QueuePart& part) override {
    ASSIGN_OR_RETURN(const auto request, NamedPart<v1::ResumeQueueRequest>(name, part));
    return calls_.Ask(&Stub::ResumeQueue, request).status();
  }

  absl::StatusOr<uint64_t> Purge(const std::string& name) override {
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::PurgeQueue, name));
    return response.purged();
  }

  absl::Status Delete(const std::string& name, bool force) override {
    v1::DeleteQueueRequest request;
    request.set_name(name);
    request.set_force(force);
    return calls_.Ask(&Stub::DeleteQueue, request).status();
  }

  absl::StatusOr<HeldKeyPage> ListKeys(const std::string& queue, int page_size,
                                       const std::string& page_token) override {
    v1::ListKeysRequest request;
    request.set_queue(queue);
    request.set_page_size(page_size);
    request.set_page_token(page_token);
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::ListKeys, request));
    HeldKeyPage page;
    for (const v1::HeldKey& key : response.keys()) page.keys.push_back(ToHeldKey(key));
    page.next_page_token = response.next_page_token();
    return page;
  }

  absl::Status ReleaseKey(const std::string& queue, const std::string& key) override {
    v1::ReleaseKeyRequest request;
    request.set_queue(queue);
    request.set_key(key);
    return calls_.Ask(&Stub::ReleaseKey, request).status();
  }

 private:
  absl::StatusOr<QueueInfo> SendUpdate(const std::string& name, const QueueSettings& settings, bool allow_missing) {
    ASSIGN_OR_RETURN(v1::UpdateQueueRequest request, ToRequest(name, settings));
    request.set_allow_missing(allow_missing);
    for (const std::string& path : settings.reset) request.mutable_update_mask()->add_paths("settings." + path);
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::UpdateQueue, request));
    return ToQueueInfo(response.queue());
  }

  using Stub = v1::AdminService::Stub;

  GrpcCalls& calls_;
};

}  // namespace

std::unique_ptr<QueueClient> MakeGrpcQueues(GrpcCalls& calls) { return std::make_unique<GrpcQueues>(calls); }

}  // namespace penstock
