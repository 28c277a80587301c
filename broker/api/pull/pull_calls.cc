// WorkerService's Lease, Extend and Finish.

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "broker/api/access/guard.h"
#include "broker/api/calls.h"
#include "broker/api/pull/poll_call.h"
#include "broker/api/workers/convert_worker.h"
#include "broker/api/workers/follow_ups.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/worker_service.pb.h"

namespace penstock::broker {
namespace pull {
namespace {

using google::protobuf::RepeatedPtrField;

constexpr Span kDefaultLeaseDuration = 30 * kSecond;
constexpr size_t kReportsMax = 10'000;
constexpr int kDeclaredConcurrencyMax = 1'000'000;

absl::StatusOr<std::vector<std::string>> ToSortedNames(const FieldPath& field,
                                                       const RepeatedPtrField<std::string>& names,
                                                       const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckCount(field, names.size(), limits.worker_names));
  for (int i = 0; i < names.size(); ++i) RETURN_IF_ERROR(CheckName(field.At(i), names[i], limits.name));
  std::vector<std::string> sorted(names.begin(), names.end());
  std::sort(sorted.begin(), sorted.end());
  const auto repeated = std::adjacent_find(sorted.begin(), sorted.end());
  if (repeated != sorted.end()) return BadField(field, fmt::format("'{}' is listed twice", *repeated));
  return sorted;
}

template <class Message>
absl::StatusOr<Span> ToLeaseDuration(const FieldPath& field, const Message& message, const ApiLimits& limits) {
  if (!message.has_duration()) return std::min(kDefaultLeaseDuration, limits.lease_max);
  return CheckSpan(field, message.duration(), kSecond, limits.lease_max);
}

// Leaves room in the response for the fixed fields of each delivery, and for one more task of the largest size.
size_t ResponseBudget(uint32_t max_tasks, const ApiLimits& limits) {
  constexpr size_t kDeliveryOverhead = 160;
  constexpr size_t kSpecOverhead = 64 << 10;
  const size_t reserved =
      max_tasks * kDeliveryOverhead + kSpecOverhead + limits.payload + limits.headers + limits.checkpoint;
  if (limits.message <= reserved) return 1;
  const size_t room = limits.message - reserved;
  // Stored follow-up tasks are rare, so they must not reduce a low limit to one task per response.
  return room - std::min(kStoredFollowUpBytes, room / 2);
}

absl::StatusOr<PollCommand> ToPoll(const v1::LeaseRequest& request, const ApiLimits& limits, const Call& call) {
  PollCommand command;
  PollerIdentity& poller = command.poller;
  const FieldPath queues("queues");
  if (request.queues().empty()) return BadField(queues, "is required");
  ASSIGN_OR_RETURN(poller.queues, ToSortedNames(queues, request.queues(), limits));
  for (int i = 0; i < request.queues_size(); ++i) {
    RETURN_IF_ERROR(CheckPartition(queues.At(i), request.queues(i), limits));
  }
  ASSIGN_OR_RETURN(poller.types, ToSortedNames(FieldPath("types"), request.types(), limits));
  RETURN_IF_ERROR(CheckLabels(FieldPath("labels"), request.labels(), limits.worker_labels, limits.label_part));
  poller.labels.insert(request.labels().begin(), request.labels().end());
  RETURN_IF_ERROR(CheckSize(FieldPath("worker_name"), request.worker_name(), 0, limits.label));
  poller.worker_name = request.worker_name().empty() ? "pull" : request.worker_name();
  poller.durable_steps = request.durable_steps();
  if (request.max_tasks() != 0) {
    RETURN_IF_ERROR(CheckNumber(FieldPath("max_tasks"), request.max_tasks(), 1, limits.concurrency));
    command.max_tasks = static_cast<uint32_t>(request.max_tasks());
  }
  RETURN_IF_ERROR(CheckNumber(FieldPath("prefetch"), request.prefetch(), 0, command.max_tasks));
  command.prefetch = static_cast<uint32_t>(request.prefetch());
  RETURN_IF_ERROR(CheckNumber(FieldPath("concurrency"), request.concurrency(), 0, kDeclaredConcurrencyMax));
  command.concurrency = static_cast<uint32_t>(request.concurrency());
  if (request.ordered_queues()) command.queue_order.assign(request.queues().begin(), request.queues().end());
  command.max_bytes = ResponseBudget(command.max_tasks, limits);
  RETURN_IF_ERROR(ReadSpan(FieldPath("wait"), request.has_wait(), request.wait(), 0, limits.wait_max, &command.wait));
  const absl::Duration patience = std::max(call.Patience(), absl::ZeroDuration());
  command.wait = std::min(command.wait, ToMicros(std::max(patience - absl::Seconds(1), patience / 2)));
  ASSIGN_OR_RETURN(command.duration, ToLeaseDuration(FieldPath("duration"), request, limits));
  RETURN_IF_ERROR(CheckSize(FieldPath("request_id"), request.request_id(), 0, limits.request_id));
  command.request = HashPollRequest(call, request.request_id());
  return command;
}

absl::Status AddDeliveries(const PollReply& reply, v1::LeaseResponse* response) {
  for (const LeasedTask& task : reply.tasks) {
    const Delivery& delivery = task.delivery;
    v1::Delivery* out = response->add_deliveries();
    out->set_task_id(delivery.task.ToString());
    out->set_fencing_token(delivery.token.value());
    out->set_attempt(static_cast<int32_t>(delivery.attempt));
    out->set_max_attempts(static_cast<int32_t>(delivery.max_attempts));
    SetTimestamp(delivery.create_time, out->mutable_create_time());
    SetDuration(delivery.run_timeout, out->mutable_run_timeout());
    SetTimestamp(task.deadline, out->mutable_lease_expire_time());
    if (const auto& checkpoint = delivery.checkpoint) {
      out->set_checkpoint(checkpoint->data);
      if (!out->MergeFromString(checkpoint->follow_ups)) {
        return absl::DataLossError(fmt::format("task {}: its stored follow-up tasks are corrupt", out->task_id()));
      }
    }
    out->set_has_steps(delivery.has_steps);
    if (delivery.first_step != nullptr) out->set_first_step(*delivery.first_step);
    if (!out->mutable_spec()->ParseFromArray(delivery.spec.data(), static_cast<int>(delivery.spec.size()))) {
      return absl::DataLossError(fmt::format("task {}: its stored spec is corrupt", out->task_id()));
    }
  }
  return absl::OkStatus();
}

void LeaseTasks(Api& api, const v1::LeaseRequest& request, v1::LeaseResponse* response, Call& call) {
  auto command = ToPoll(request, api.context.limits, call);
  if (!command.ok()) return call.End(command.status());
  Poll(api, call, *std::move(command), [response, &call](const absl::StatusOr<PollReply>& reply) {
    call.End(reply.ok() ? AddDeliveries(*reply, response) : reply.status());
  });
}

absl::StatusOr<ReportCommand> NewReport(const std::string& queue, const FieldPath& list, int size,
                                        const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), queue, limits.name));
  RETURN_IF_ERROR(CheckPartition(FieldPath("queue"), queue, limits));
  if (size == 0) return BadField(list, "is required");
  RETURN_IF_ERROR(CheckCount(list, size, kReportsMax));
  ReportCommand command;
  command.queue = queue;
  return command;
}

absl::StatusOr<ReportCommand> ToReport(const v1::ExtendRequest& request, const ApiLimits& limits, Time now,
                                       const Pass* pass) {
  const FieldPath list("leases");
  ASSIGN_OR_RETURN(ReportCommand command, NewReport(request.queue(), list, request.leases_size(), limits));
  for (int i = 0; i < request.leases_size(); ++i) {
    const FieldPath at = list.At(i);
    const v1::LeaseExtension& lease = request.leases(i);
    Extension& extension = command.extensions.emplace_back();
    ASSIGN_OR_RETURN(extension.task, CheckTaskId(FieldPath(at, "task_id"), lease.task_id()));
    extension.token = FencingToken(lease.fencing_token());
    ASSIGN_OR_RETURN(extension.duration, ToLeaseDuration(FieldPath(at, "duration"), lease, limits));
    ASSIGN_OR_RETURN(std::string follow_ups, ToCheckpointFollowUps(FieldPath(at, "follow_ups"), lease.has_checkpoint(),
                                                                   lease.follow_ups(), limits, now, pass));
    if (!lease.has_percent() && lease.text().empty() && !lease.has_checkpoint()) continue;
    RETURN_IF_ERROR(CheckReal(FieldPath(at, "percent"), lease.percent(), 0, 100));
    RETURN_IF_ERROR(CheckSize(FieldPath(at, "checkpoint"), lease.checkpoint(), 0, limits.checkpoint));
    extension.progress = Progress{lease.percent(), std::string(CutEnd(lease.text(), limits.text))};
    if (lease.has_checkpoint()) extension.progress->checkpoint = lease.checkpoint();
    extension.progress->follow_ups = std::move(follow_ups);
  }
  return command;
}

// Posts the command, copies the refusals of its reply, and lets `fill` complete the response.
template <class Fill>
void Report(Api& api, Call& call, ReportCommand command, size_t bytes, RepeatedPtrField<v1::Refusal>* refusals,
            Fill fill) {
  const auto respond = [&call, refusals, fill](const Reply& reply) {
    if (!reply.status.ok()) return call.End(reply.status);
    const auto& report = std::get<ReportReply>(reply.value);
    for (const Refusal& refusal : report.refusals) {
      v1::Refusal* out = refusals->Add();
      ToProto(refusal, out);
      if (refusal.reason == RefusalReason::kStaleLease) {
        out->set_message("this queue has no such lease; it may have expired or been purged, so stop the handler");
      }
    }
    fill(report);
    call.End(absl::OkStatus());
  };
  Ask(api.context.door, api.context.tickets, std::move(command), bytes, respond, call.Patience());
}

void ExtendLeases(Api& api, const v1::ExtendRequest& request, v1::ExtendResponse* response, Call& call) {
  auto command = ToReport(request, api.context.limits, api.context.WallNow(), call.pass().get());
  if (!command.ok()) {
    api.gate.CountRefusal(call.caller(), "Extend", command.status());
    return call.End(command.status());
  }
  const size_t bytes = kSmallCommandBytes + request.ByteSizeLong() + command->extensions.size() * sizeof(Extension);
  Report(api, call, *std::move(command), bytes, response->mutable_refusals(), [response](const ReportReply& reply) {
    for (const ReportReply::Extended& lease : reply.extended) {
      v1::ExtendedLease* out = response->add_leases();
      out->set_task_id(lease.task.ToString());
      SetTimestamp(lease.deadline, out->mutable_lease_expire_time());
      out->set_cancel_requested(lease.cancel_requested);
    }
  });
}

void FinishTasks(Api& api, const v1::FinishRequest& request, v1::FinishResponse* response, Call& call) {
  const ApiLimits& limits = api.context.limits;
  auto command = NewReport(request.queue(), FieldPath("outcomes"), request.outcomes_size(), limits);
  if (!command.ok()) return call.End(command.status());
  // The same rules apply as on the worker stream.
  const std::shared_ptr<v1::WorkRequest> frame = NewWorkRequest();
  frame->set_frame_number(1);
  *frame->mutable_outcomes() = request.outcomes();
  *frame->mutable_log_reports() = request.log_reports();
  auto work = ToInput(frame, request.ByteSizeLong(), limits, api.context.WallNow(), call.pass().get());
  if (!work.ok()) return call.End(work.status());
  for (const absl::Status& denied : work->denied) api.gate.CountRefusal(call.caller(), "Finish", denied);
  for (v1::Refusal& refusal : work->refusals) *response->add_refusals() = std::move(refusal);
  command->input = std::make_shared<SessionInput>(std::move(work->input));
  Report(api, call, *std::move(command), work->bytes, response->mutable_refusals(),
         [&api, &call](const ReportReply& reply) {
           if (!reply.changes.empty()) AuditChanges(api, call.caller(), call.pass().get(), reply.changes, [] {});
           for (const StartedCooldown& cooldown : reply.cooldowns) {
             AuditCooldown(api, call.caller(), call.pass().get(), cooldown);
           }
         });
}

void ClaimLease(const v1::LeaseRequest& request, Claim* claim) {
  claim->queues.assign(request.queues().begin(), request.queues().end());
}

}  // namespace
}  // namespace pull

std::vector<Method> PullMethods() {
  return {
      LongPoll(
          Unaudited(Unary(kChanges, Right::kWork, scope::Of<pull::ClaimLease>(), route::ByQueue(), pull::LeaseTasks))),
      Unaudited(Unary(kChanges, Right::kWork, scope::Queue(), route::ByQueue(), pull::ExtendLeases)),
      Unaudited(Unary(kChanges, Right::kWork, scope::Queue(), route::ByQueue(), pull::FinishTasks)),
  };
}

}  // namespace penstock::broker
