#include "broker/api/access/claims.h"

#include <algorithm>
#include <map>
#include <utility>

#include "broker/api/calls.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/access_service.pb.h"
#include "penstock/v1/admin_service.pb.h"
#include "penstock/v1/bulk_service.pb.h"
#include "penstock/v1/schedule_service.pb.h"
#include "penstock/v1/task_service.pb.h"
#include "penstock/v1/throttle_service.pb.h"
#include "penstock/v1/worker_service.pb.h"

namespace penstock::broker {
namespace {

using google::protobuf::Message;
using SubjectKind = Subject::Kind;
using QueueNames = std::vector<std::string>;

// Completes a claim that has the method's own right.
using ClaimRule = std::function<void(const Message& request, Claim* claim)>;

class ClaimRules {
 public:
  ClaimRules() {
    AddTasks();
    AddQueues();
    AddSchedules();
    AddBulkJobs();
    OfSubject<v1::GetThrottleRequest>(SubjectKind::kThrottle, &v1::GetThrottleRequest::name);
    // A throttle may hold up any queue, and a backup has them all.
    OfBroker<v1::CreateThrottleRequest, v1::UpdateThrottleRequest, v1::DeleteThrottleRequest, v1::CreateBackupRequest,
             v1::ListBackupsRequest, v1::VerifyBackupRequest, v1::DeleteBackupRequest, v1::CheckAccessRequest>();
    OfBroker<v1::BeginClusterRequest, v1::HandOverClusterRequest, v1::ForgetBrokerRequest, v1::LowerCopiesRequest>();
    OfAnyQueue<v1::GetClusterRequest, v1::GetStatusRequest, v1::GetLimitsRequest, v1::ListQueuesRequest,
               v1::ListWorkersRequest, v1::ListSchedulesRequest, v1::PreviewScheduleRequest, v1::ListThrottlesRequest,
               v1::ListBulkJobsRequest, v1::ListAuditEntriesRequest, v1::FollowAuditRequest>();
    Add<v1::GetCallerRequest>([](auto&, Claim* claim) { claim->rights.clear(); });
    Add<v1::WorkRequest>([](auto& request, Claim* claim) {
      claim->queues.assign(request.hello().queues().begin(), request.hello().queues().end());
    });
  }

  const ClaimRule* Find(const Message& request) const {
    const auto found = rules_.find(request.GetDescriptor());
    return found == rules_.end() ? nullptr : &found->second;
  }

 private:
  template <class Request>
  using Field = const std::string& (Request::*)() const;

  template <class Request, class Rule>
  void Add(Rule rule) {
    rules_[Request::descriptor()] = [rule](const Message& request, Claim* claim) {
      rule(static_cast<const Request&>(request), claim);
    };
  }
  template <class Request>
  void OfQueue(Field<Request> queue) {
    Add<Request>([queue](const Request& request, Claim* claim) { claim->queues = {(request.*queue)()}; });
  }
  template <class Request>
  void OfSubject(SubjectKind kind, Field<Request> id) {
    Add<Request>([kind, id](const Request& request, Claim* claim) { claim->subject = {kind, (request.*id)()}; });
  }
  template <class... Requests>
  void OfTask() {
    (OfSubject<Requests>(SubjectKind::kTask, &Requests::task_id), ...);
  }
  template <class... Requests>
  void OfBroker() {
    (Add<Requests>([](auto&, Claim* claim) { claim->queues = {std::string(kAllQueues)}; }), ...);
  }
  template <class... Requests>
  void OfAnyQueue() {
    (Add<Requests>([](auto&, Claim*) {}), ...);
  }

  // A condition on payloads tells what is in them, one question after the other.
  static void AddFilter(const v1::TaskFilter& filter, Claim* claim) {
    claim->queues = {filter.queue()};
    if (!filter.where().empty()) claim->rights.push_back(Right::kReadPayloads);
  }

  void AddTasks() {
    const auto of_tasks = [](auto& request, Claim* claim) {
      for (const v1::TaskSpec& task : request.tasks()) {
        if (claim->queues.empty() || claim->queues.back() != task.queue()) claim->queues.push_back(task.queue());
      }
    };
    Add<v1::EnqueueRequest>([](auto& request, Claim* claim) { claim->queues = {request.task().queue()}; });
    Add<v1::EnqueueManyRequest>(of_tasks);
    Add<v1::EnqueueStreamRequest>(of_tasks);
    Add<v1::ListTasksRequest>([](auto& request, Claim* claim) { AddFilter(request.filter(), claim); });
    OfQueue<v1::SubscribeTasksRequest>(&v1::SubscribeTasksRequest::queue);
    OfTask<v1::WaitTaskRequest, v1::WatchTaskRequest, v1::ListTaskLogLinesRequest, v1::DeleteTaskRequest,
           v1::ExplainTaskRequest, v1::CancelTaskRequest, v1::RetryTaskRequest, v1::RerunTaskRequest,
           v1::CreateResultLinkRequest>();
    Add<v1::GetTaskRequest>([](auto& request, Claim* claim) {
      claim->subject = {SubjectKind::kTask, request.task_id()};
      if (request.include_payload()) claim->rights.push_back(Right::kReadPayloads);
    });
    Add<v1::UpdateTaskRequest>([](const v1::UpdateTaskRequest& request, Claim* claim) {
      claim->subject = {SubjectKind::kTask, request.task_id()};
      const v1::TaskSpec& spec = request.spec();
      const auto& paths = request.update_mask().paths();
      const auto named = [&](const char* field) { return std::count(paths.begin(), paths.end(), field) > 0; };
      // Another payload makes another task.
      if (!spec.payload().empty() || !spec.headers().empty() || named("payload") || named("headers")) {
        claim->rights.push_back(Right::kEnqueue);
      }
      // In another queue its payload might be read.
      if (!spec.queue().empty()) {
        claim->rights.push_back(Right::kReadPayloads);
        claim->enqueues_into = spec.queue();
      }
    });
  }

  void AddQueues() {
    const auto of_queue = [](auto& request, Claim* claim) { claim->queues = {request.queue().name()}; };
    Add<v1::CreateQueueRequest>(of_queue);
    Add<v1::UpdateQueueRequest>(of_queue);
    OfQueue<v1::GetQueueRequest>(&v1::GetQueueRequest::name);
    OfQueue<v1::PauseQueueRequest>(&v1::PauseQueueRequest::name);
    OfQueue<v1::ResumeQueueRequest>(&v1::ResumeQueueRequest::name);
    OfQueue<v1::DrainQueueRequest>(&v1::DrainQueueRequest::name);
    OfQueue<v1::PurgeQueueRequest>(&v1::PurgeQueueRequest::name);
    OfQueue<v1::DeleteQueueRequest>(&v1::DeleteQueueRequest::name);
    OfQueue<v1::RedriveDeadTasksRequest>(&v1::RedriveDeadTasksRequest::queue);
    OfQueue<v1::PurgeDeadTasksRequest>(&v1::PurgeDeadTasksRequest::queue);
    OfQueue<v1::ListKeysRequest>(&v1::ListKeysRequest::queue);
    OfQueue<v1::ReleaseKeyRequest>(&v1::ReleaseKeyRequest::queue);
    OfSubject<v1::DrainWorkerRequest>(SubjectKind::kWorker, &v1::DrainWorkerRequest::worker);
    Add<v1::GetQueueHistoryRequest>([](auto& request, Claim* claim) {
      if (!request.queue().empty()) claim->queues = {request.queue()};
    });
  }

  void AddSchedules() {
    Add<v1::CreateScheduleRequest>(
        [](auto& request, Claim* claim) { claim->queues = {request.schedule().task().queue()}; });
    Add<v1::UpdateScheduleRequest>([](auto& request, Claim* claim) {
      claim->subject = {SubjectKind::kSchedule, request.name()};
      if (!request.has_task()) return;
      claim->queues = {request.task().queue()};
      // The task is replaced as a whole: who was shown it without its payload would wipe that out.
      claim->rights.push_back(Right::kReadPayloads);
    });
    OfSubject<v1::GetScheduleRequest>(SubjectKind::kSchedule, &v1::GetScheduleRequest::name);
    OfSubject<v1::DeleteScheduleRequest>(SubjectKind::kSchedule, &v1::DeleteScheduleRequest::name);
    OfSubject<v1::PauseScheduleRequest>(SubjectKind::kSchedule, &v1::PauseScheduleRequest::name);
    OfSubject<v1::ResumeScheduleRequest>(SubjectKind::kSchedule, &v1::ResumeScheduleRequest::name);
    OfSubject<v1::RunScheduleNowRequest>(SubjectKind::kSchedule, &v1::RunScheduleNowRequest::name);
  }

  void AddBulkJobs() {
    Add<v1::StartBulkJobRequest>([](auto& request, Claim* claim) {
      const v1::BulkJobSpec& spec = request.spec();
      if (spec.dry_run()) {
        claim->rights = {Right::kRead};
        claim->audited = false;
      } else if (spec.action() == v1::BULK_ACTION_DELETE) {
        claim->rights = {Right::kAdminister};
      } else if (spec.action() == v1::BULK_ACTION_RERUN) {
        claim->rights.push_back(Right::kEnqueue);
      }
      AddFilter(spec.filter(), claim);
    });
    OfSubject<v1::GetBulkJobRequest>(SubjectKind::kBulkJob, &v1::GetBulkJobRequest::job_id);
    OfSubject<v1::StopBulkJobRequest>(SubjectKind::kBulkJob, &v1::StopBulkJobRequest::job_id);
  }

  std::map<const google::protobuf::Descriptor*, ClaimRule> rules_;
};

using FoundQueues = std::function<void(absl::StatusOr<QueueNames>)>;

template <class Response>
void FindBy(Api& api, const Message& request, absl::Duration max_age, QueueNames (*queues_of)(const Response& response),
            FoundQueues done) {
  CallWithin(api, request, max_age,
             [queues_of, done = std::move(done)](const absl::Status& status, const auto& response) {
               if (!status.ok()) return done(status);
               QueueNames queues = queues_of(static_cast<const Response&>(*response));
               if (queues.front().empty()) return done(absl::NotFoundError("it is finished and forgotten"));
               done(std::move(queues));
             });
}

// Of all workers that DrainWorker might take the text for.
void FindQueuesOfWorker(Api& api, const std::string& id, FoundQueues done) {
  api.status.Get([id, done = std::move(done)](const StatusFeed::Answer& status) {
    if (!status.ok()) return done(status.status());
    QueueNames queues;
    for (const WorkerView& worker : (*status)->workers) {
      if (worker.name != id && fmt::format("w{}", worker.number.value()) != id) continue;
      queues.insert(queues.end(), worker.queues.begin(), worker.queues.end());
    }
    if (queues.empty()) return done(absl::NotFoundError("there is no such worker"));
    done(std::move(queues));
  });
}

}  // namespace

std::string_view Subject::word() const {
  constexpr std::string_view kWords[] = {"task", "schedule", "throttle", "bulk job", "worker"};
  return kWords[static_cast<size_t>(kind)];
}

std::optional<Claim> ClaimOf(const Method& method, const Message& request) {
  static const ClaimRules rules;
  const ClaimRule* rule = rules.Find(request);
  if (rule == nullptr) return std::nullopt;
  Claim claim = {.rights = {method.right}, .audited = method.audited};
  (*rule)(request, &claim);
  return claim;
}

absl::Status CheckClaim(const Grant& grant, const Claim& claim, const QueueNames* of_subject) {
  for (const Right right : claim.rights) {
    for (const std::string& queue : claim.queues) RETURN_IF_ERROR(grant.Check(right, queue));
    const auto allowed = [&](const std::string& queue) { return grant.Allows(right, queue); };
    if (grant.AllowsSomewhere(right) &&
        (of_subject == nullptr || std::all_of(of_subject->begin(), of_subject->end(), allowed))) {
      continue;
    }
    return grant.Lacks(right, claim.subject ? fmt::format("the queue of this {}", claim.subject->word()) : "any queue");
  }
  return claim.enqueues_into ? grant.Check(Right::kEnqueue, *claim.enqueues_into) : absl::OkStatus();
}

void FindQueuesOf(Api& api, const Subject& subject, absl::Duration max_age, FoundQueues done) {
  switch (subject.kind) {
    case SubjectKind::kTask: {
      v1::GetTaskRequest request;
      request.set_task_id(subject.id);
      return FindBy<v1::GetTaskResponse>(
          api, request, max_age, [](auto& found) { return QueueNames{found.task().spec().queue()}; }, std::move(done));
    }
    case SubjectKind::kSchedule: {
      v1::GetScheduleRequest request;
      request.set_name(subject.id);
      return FindBy<v1::GetScheduleResponse>(
          api, request, max_age, [](auto& found) { return QueueNames{found.schedule().task().queue()}; },
          std::move(done));
    }
    case SubjectKind::kThrottle: {
      v1::GetThrottleRequest request;
      request.set_name(subject.id);
      const auto queues_of = [](const v1::GetThrottleResponse& found) {
        const auto& queues = found.throttle().queues();
        return queues.empty() ? QueueNames{std::string(kAllQueues)} : QueueNames(queues.begin(), queues.end());
      };
      return FindBy<v1::GetThrottleResponse>(api, request, max_age, queues_of, std::move(done));
    }
    case SubjectKind::kBulkJob: {
      v1::GetBulkJobRequest request;
      request.set_job_id(subject.id);
      return FindBy<v1::GetBulkJobResponse>(
          api, request, max_age, [](auto& found) { return QueueNames{found.job().spec().filter().queue()}; },
          std::move(done));
    }
    case SubjectKind::kWorker:
      return FindQueuesOfWorker(api, subject.id, std::move(done));
  }
}

}  // namespace penstock::broker
