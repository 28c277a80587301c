// Message move tasks, which are bulk jobs with the action MOVE.

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/bulk/bulk_calls.h"
#include "broker/sqs/actions/queue_commands.h"
#include "broker/sqs/actions/rows.h"
#include "broker/sqs/messages/move_handle.h"
#include "fmt/format.h"
#include "google/protobuf/util/time_util.h"

namespace penstock::broker::sqs {
namespace {

constexpr int64_t kMoveRateMax = 500;
constexpr int64_t kListedMovesMax = 10;

absl::StatusOr<std::string> ParseArnParameter(std::string_view parameter, const std::string& arn) {
  if (arn.empty()) return MissingParameter(parameter);
  std::string queue = NameInArn(arn);
  if (queue.empty()) return InvalidParameter(parameter, arn, "Must have the form arn:aws:sqs:REGION:ACCOUNT:NAME");
  return queue;
}

absl::Status ArnNotFound(std::string_view parameter) {
  return Error(ErrorType::kResourceNotFound,
               fmt::format("The resource that you specified for the {} parameter doesn't exist.", parameter));
}

void WithSourceQueue(Api& api, Call& call, const std::string& queue, const QueueFound& found) {
  RunQueueCommand(api, call, MakeQueueCommand(QueueVerb::kGet, queue), [&call, found](const auto& reply) {
    if (reply.ok()) return found(*reply);
    call.End(absl::IsNotFound(reply.status()) ? ArnNotFound("SourceArn") : reply.status());
  });
}

// Passes the queue's move jobs, newest first.
void WithMoveJobs(Api& api, Call& call, const std::string& queue,
                  const std::function<void(const std::vector<v1::BulkJob>&)>& found) {
  WithSourceQueue(api, call, queue, [&api, &call, found](const QueueReply& source) {
    absl::StatusOr<std::vector<v1::BulkJob>> jobs = api.bulk_jobs.List();
    if (!jobs.ok()) return call.End(jobs.status());
    std::erase_if(*jobs, [&](const v1::BulkJob& job) {
      const v1::BulkJobSpec& spec = job.spec();
      const bool of_deleted_queue =
          job.state() != v1::BULK_JOB_STATE_RUNNING &&
          google::protobuf::util::TimeUtil::TimestampToMicroseconds(job.create_time()) < source.queue.create_time;
      return spec.action() != v1::BULK_ACTION_MOVE || spec.dry_run() || spec.filter().queue() != source.queue.name ||
             of_deleted_queue;
    });
    found(*jobs);
  });
}

std::string HandleOfMove(const sqs_api::Context& context, const v1::BulkJob& job) {
  return MoveHandle{MoveTaskId(job.job_id()), QueueArn(context, job.spec().filter().queue())}.Encode();
}

v1::StartBulkJobRequest ToBulkRequest(const sqs_api::StartMessageMoveTaskRequest& request) {
  v1::StartBulkJobRequest bulk;
  bulk.set_request_id(request.context().invocation_id());
  v1::BulkJobSpec& spec = *bulk.mutable_spec();
  spec.set_action(v1::BULK_ACTION_MOVE);
  spec.mutable_filter()->set_queue(NameInArn(request.source_arn()));
  spec.set_target_queue(NameInArn(request.destination_arn()));
  spec.set_rate(static_cast<double>(request.max_number_of_messages_per_second()));
  return bulk;
}

absl::Status StartMessageMoveTask(Api& api, const sqs_api::StartMessageMoveTaskRequest& request,
                                  sqs_api::StartMessageMoveTaskResult* response, Call& call) {
  ASSIGN_OR_RETURN(const std::string source, ParseArnParameter("SourceArn", request.source_arn()));
  if (!request.destination_arn().empty()) {
    ASSIGN_OR_RETURN(const std::string target, ParseArnParameter("DestinationArn", request.destination_arn()));
    if (target == source || IsFifo(target) != IsFifo(source)) {
      return InvalidParameter("DestinationArn", request.destination_arn(),
                              "Must be another queue of the same type as the source");
    }
    RETURN_IF_ERROR(CheckPartition(FieldPath("DestinationArn"), target, api.context.limits));
  }
  if (request.has_max_number_of_messages_per_second()) {
    RETURN_IF_ERROR(
        CheckRange("MaxNumberOfMessagesPerSecond", request.max_number_of_messages_per_second(), 1, kMoveRateMax));
  }
  ASSIGN_OR_RETURN(BulkOrder order, ToOrder(ToBulkRequest(request), api.context.limits, api.context.ReadingNow().now));
  order.grant = GrantOf(call.pass());
  const auto on_started = [&request, response, &call](const absl::StatusOr<v1::BulkJob>& job) {
    if (absl::IsNotFound(job.status())) {
      return call.End(ArnNotFound(request.destination_arn().empty() ? "SourceArn" : "DestinationArn"));
    }
    if (absl::IsFailedPrecondition(job.status())) {
      return call.End(InvalidParameter(
          "There is already a task running. Only one active task is allowed for a source queue arn at a given time."));
    }
    if (job.ok()) response->set_task_handle(HandleOfMove(request.context(), *job));
    call.End(job.status());
  };
  WithSourceQueue(api, call, source, [&api, &call, order, on_started](const QueueReply& reply) {
    if (reply.dead_letter_sources.empty()) {
      return call.End(InvalidParameter("Source queue must be configured as a Dead Letter Queue."));
    }
    api.bulk_jobs.Start(order, on_started);
  });
  return absl::OkStatus();
}

absl::Status CancelMessageMoveTask(Api& api, const sqs_api::CancelMessageMoveTaskRequest& request,
                                   sqs_api::CancelMessageMoveTaskResult* response, Call& call) {
  if (request.task_handle().empty()) return MissingParameter("TaskHandle");
  const MoveHandle handle = MoveHandle::Decode(request.task_handle());
  const std::string source = NameInArn(handle.source_arn);
  if (source.empty() || handle.task_id.empty()) return InvalidParameter("Value for parameter TaskHandle is invalid.");
  const auto on_stopped = [response, &call](const absl::StatusOr<v1::BulkJob>& job) {
    if (job.ok()) response->set_approximate_number_of_messages_moved(static_cast<int64_t>(job->changed()));
    call.End(job.status());
  };
  WithMoveJobs(api, call, source, [&api, &call, handle, on_stopped](const std::vector<v1::BulkJob>& jobs) {
    for (const v1::BulkJob& job : jobs) {
      if (MoveTaskId(job.job_id()) != handle.task_id) continue;
      if (job.state() == v1::BULK_JOB_STATE_RUNNING) return api.bulk_jobs.End(job.job_id(), on_stopped);
      return call.End(Error(ErrorType::kUnsupportedOperation, "Only a task with the status RUNNING can be cancelled."));
    }
    call.End(Error(ErrorType::kResourceNotFound, "Task does not exist."));
  });
  return absl::OkStatus();
}

const char* MoveStatus(v1::BulkJobState state) {
  switch (state) {
    case v1::BULK_JOB_STATE_RUNNING:
      return "RUNNING";
    case v1::BULK_JOB_STATE_DONE:
      return "COMPLETED";
    case v1::BULK_JOB_STATE_STOPPED:
      return "CANCELLED";
    default:
      return "FAILED";
  }
}

void DescribeMove(const sqs_api::Context& context, const v1::BulkJob& job,
                  sqs_api::ListMessageMoveTasksResultEntry* out) {
  const v1::BulkJobSpec& spec = job.spec();
  if (job.state() == v1::BULK_JOB_STATE_RUNNING) out->set_task_handle(HandleOfMove(context, job));
  out->set_status(MoveStatus(job.state()));
  out->set_source_arn(QueueArn(context, spec.filter().queue()));
  if (!spec.target_queue().empty()) out->set_destination_arn(QueueArn(context, spec.target_queue()));
  if (spec.rate() >= 1) out->set_max_number_of_messages_per_second(static_cast<int64_t>(spec.rate()));
  out->set_approximate_number_of_messages_moved(static_cast<int64_t>(job.changed()));
  out->set_approximate_number_of_messages_to_move(static_cast<int64_t>(job.initial_backlog()));
  out->set_failure_reason(Excerpt(job.error()));
  out->set_started_timestamp(google::protobuf::util::TimeUtil::TimestampToMilliseconds(job.create_time()));
}

absl::Status ListMessageMoveTasks(Api& api, const sqs_api::ListMessageMoveTasksRequest& request,
                                  sqs_api::ListMessageMoveTasksResult* response, Call& call) {
  ASSIGN_OR_RETURN(const std::string source, ParseArnParameter("SourceArn", request.source_arn()));
  const int64_t limit = request.has_max_results() ? request.max_results() : 1;
  RETURN_IF_ERROR(CheckRange("MaxResults", limit, 1, kListedMovesMax));
  WithMoveJobs(api, call, source, [&request, response, &call, limit](const std::vector<v1::BulkJob>& jobs) {
    for (const v1::BulkJob& job : jobs) {
      if (response->results_size() < limit) DescribeMove(request.context(), job, response->add_results());
    }
    call.End(absl::OkStatus());
  });
  return absl::OkStatus();
}

void ClaimStartMove(const sqs_api::StartMessageMoveTaskRequest& request, Claim* claim) {
  const v1::StartBulkJobRequest bulk = ToBulkRequest(request);
  *claim = ClaimOf(MethodFor(bulk), bulk);
}

void ClaimCancelMove(const sqs_api::CancelMessageMoveTaskRequest& request, Claim* claim) {
  claim->queues = {NameInArn(MoveHandle::Decode(request.task_handle()).source_arn)};
}

void ClaimListMoves(const sqs_api::ListMessageMoveTasksRequest& request, Claim* claim) {
  claim->queues = {NameInArn(request.source_arn())};
}

}  // namespace

std::vector<Method> MoveActions() {
  return {
      ActionRow(kChanges, Right::kOperate, scope::Of<ClaimStartMove>(), route::ByQueue(), StartMessageMoveTask),
      ActionRow(kChanges, Right::kOperate, scope::Of<ClaimCancelMove>(), route::ByQueue(), CancelMessageMoveTask),
      ActionRow(kAsks, Right::kRead, scope::Of<ClaimListMoves>(), route::ByQueue(), ListMessageMoveTasks),
  };
}

}  // namespace penstock::broker::sqs
