// What comes over gRPC: requests with any bytes, one after the other. Each is refused with the name of a field, or is a
// command within its limits, which the core takes; what is stored in the end gives the same core again.
//
//   input = part { "\n--\n" part }*
//   part  = 0 text | 1 how long to wait (ApiWorld::Wait) | method key (api_methods.h), request

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "broker/api/access/access_calls.h"
#include "broker/api/access/audit_choice.h"
#include "broker/api/admin/backup_calls.h"
#include "broker/api/admin/cluster_calls.h"
#include "broker/api/admin/convert_queue.h"
#include "broker/api/admin/convert_schedule.h"
#include "broker/api/bulk/bulk_calls.h"
#include "broker/api/fields.h"
#include "broker/api/page_token.h"
#include "broker/api/tasks/convert.h"
#include "broker/api/tasks/rerun.h"
#include "broker/api/tasks/result_links.h"
#include "broker/api/tasks/task_walk.h"
#include "broker/api/tasks/update_task.h"
#include "broker/model/schedule.h"
#include "broker/model/throttle.h"
#include "penstock/v1/output_service.pb.h"
#include "tests/reliability/fuzz/api_methods.h"
#include "tests/reliability/fuzz/api_world.h"
#include "tests/reliability/fuzz/fuzz_input.h"

namespace penstock::broker {
namespace {

using fuzz::Touch;

constexpr std::string_view kBetween = "\n--\n";
const ApiLimits kLimits;

void CheckWhetherRefused(const absl::Status& status) {
  if (!status.ok()) CheckRefusal(status);
}

// --- what each request is for; gone when its command is used, as in the broker ---

template <class Request>
using Owned = std::unique_ptr<Request>;

void Send(Owned<v1::SubscribeTasksRequest> request, ApiWorld& world) {
  auto command = ToCommand(*request, kLimits);
  request.reset();
  world.Take(std::move(command));
}

void Check(const NewTask& task) {
  FUZZ_CHECK(!task.queue.empty() && task.queue.size() <= kLimits.name);
  FUZZ_CHECK(!task.type.empty() && task.type.size() <= kLimits.name);
  FUZZ_CHECK(task.priority <= 9 && task.cost >= 1 && task.cost <= kLimits.cost);
  FUZZ_CHECK(task.delay >= 0 && task.run_timeout >= 0 && task.unique_window >= 0);
  FUZZ_CHECK(task.unique_key.size() <= kLimits.key && task.key.size() <= kLimits.key);
  Touch(task.queue);
  Touch(task.type);
  Touch(task.unique_key);
  Touch(task.key);
  Touch(task.group);
  v1::TaskSpec spec;
  FUZZ_CHECK(spec.ParseFromArray(task.spec.data(), static_cast<int>(task.spec.size())));
  FUZZ_CHECK(spec.queue() == task.queue && (spec.has_workflow() ? spec.workflow().name() : spec.type()) == task.type);
  FUZZ_CHECK(spec.payload().size() <= kLimits.payload);
}

void Enqueue(absl::StatusOr<Sized<EnqueueCommand>> command, ApiWorld& world) {
  if (command.ok()) {
    FUZZ_CHECK(!command->command.tasks.empty() && command->command.tasks.size() <= kLimits.tasks_per_call);
    size_t bytes = 0;
    for (const NewTask& task : command->command.tasks) {
      Check(task);
      bytes += task.spec.size();
    }
    FUZZ_CHECK(command->bytes >= bytes);
  }
  world.Take(std::move(command));
}
void Send(Owned<v1::EnqueueRequest> request, ApiWorld& world) {
  auto command = ToCommand(*request, kLimits, world.now());
  request.reset();
  Enqueue(std::move(command), world);
}
void Send(Owned<v1::EnqueueManyRequest> request, ApiWorld& world) {
  auto command = ToCommand(*request, kLimits, world.now());
  request.reset();
  Enqueue(std::move(command), world);
}
void Send(Owned<v1::EnqueueStreamRequest> request, ApiWorld& world) {
  auto command = ToCommand(*request, "0123456789abcdef", kLimits, world.now());
  request.reset();
  Enqueue(std::move(command), world);
}

// A request that names a task; none if it is refused.
template <class Request>
std::optional<TaskId> TaskOf(const Request& request) {
  const absl::StatusOr<TaskId> task = CheckTaskId(FieldPath("task_id"), request.task_id());
  CheckWhetherRefused(task.status());
  if (!task.ok()) return std::nullopt;
  FUZZ_CHECK(task->ToString() == request.task_id());
  return *task;
}
void Send(Owned<v1::GetTaskRequest> request, ApiWorld& world) {
  const std::optional<TaskId> task = TaskOf(*request);
  if (!task) return;
  const TaskParts parts = {.payload = request->include_payload(), .attempts = true, .result = true};
  world.ReadTask(*task, [&](const TaskSnapshot& snapshot, TaskReader* reader) {
    v1::Task out;
    const absl::Status status = reader->Read(snapshot, parts, &out);
    FUZZ_CHECK(status.ok() || absl::IsNotFound(status));
  });
}
void Send(Owned<v1::ListTaskLogLinesRequest> request, ApiWorld& world) {
  const std::optional<TaskId> task = TaskOf(*request);
  if (!task) return;
  world.ReadTask(*task, [&](const TaskSnapshot& snapshot, TaskReader* reader) {
    v1::ListTaskLogLinesResponse out;
    FUZZ_CHECK(reader->ReadLog(snapshot.task, request->after_position(), &out).ok());
  });
}
void Send(Owned<v1::WatchTaskRequest> request, ApiWorld& world) {
  const std::optional<TaskId> task = TaskOf(*request);
  if (task) world.Post(WatchTaskCommand{{}, *task});
}
void Send(Owned<v1::StreamOutputRequest> request, ApiWorld& world) {
  const std::optional<TaskId> task = TaskOf(*request);
  if (task) world.Post(output::FollowCommand{{}, *task});
}
void Send(Owned<v1::WaitTaskRequest> request, ApiWorld& world) {
  const absl::StatusOr<TaskWait> wait = ToWait(*request, kLimits);
  if (!wait.ok()) return CheckRefusal(wait.status());
  FUZZ_CHECK(wait->timeout >= 0 && wait->timeout <= kLimits.wait_max);
  world.Post(WatchTaskCommand{{}, wait->task, true});
}
void Send(Owned<v1::UpdateTaskRequest> request, ApiWorld& world) {
  const std::optional<TaskId> id = TaskOf(*request);
  const auto fields = ChangedFields(*request);
  if (!fields.ok()) return CheckRefusal(fields.status());
  if (!id) return;
  v1::Task task;
  world.ReadTask(*id, [&](const TaskSnapshot& snapshot, TaskReader* reader) {
    if (!reader->Read(snapshot, {.payload = true}, &task).ok()) task.Clear();
  });
  // Only waiting tasks are changed; of one that is not there the checks still hold.
  if (!task.has_spec()) {
    task.mutable_spec()->set_queue("queue");
    task.mutable_spec()->set_type("type");
  }
  auto command = ToCommand(*request, *fields, std::move(*task.mutable_spec()), kLimits, world.now());
  request.reset();
  if (command.ok()) {
    Check(command->command.changed);
    command->command.task = *id;
    command->command.revision = task.revision();
  }
  world.Take(std::move(command));
}
void Send(Owned<v1::RerunTaskRequest> request, ApiWorld& world) {
  const std::optional<TaskId> id = TaskOf(*request);
  const auto request_id = CallId(request->request_id(), kLimits);
  if (!request_id.ok()) return CheckRefusal(request_id.status());
  if (!id) return;
  v1::Task task;
  world.ReadTask(*id, [&](const TaskSnapshot& snapshot, TaskReader* reader) {
    if (!reader->Read(snapshot, {.payload = true}, &task).ok()) task.Clear();
  });
  auto command = ToRerun(std::move(task), kLimits);
  FUZZ_CHECK(command.ok() || absl::IsFailedPrecondition(command.status()));
  if (!command.ok()) return;
  command->command.request_id = *request_id;
  Enqueue(std::move(command), world);
}
void Send(Owned<v1::ListTasksRequest> request, ApiWorld& world) {
  absl::StatusOr<TaskListing> listing = ToListing(*request, kLimits);
  request.reset();
  if (!listing.ok()) return CheckRefusal(listing.status());
  FUZZ_CHECK(listing->page_size >= 1 && listing->page_size <= kLimits.page);
  world.List(*std::move(listing));
}

// Requests that are answered from the core's status.
void Send(Owned<v1::GetStatusRequest> request, ApiWorld& world) {
  const absl::StatusOr<StatusSizes> sizes = ToStatusSizes(*request, kLimits);
  if (!sizes.ok()) return CheckRefusal(sizes.status());
  FUZZ_CHECK(sizes->queues >= 1 && sizes->queues <= kLimits.page);
  FUZZ_CHECK(sizes->workers >= 1 && sizes->workers <= kLimits.page);
  world.Post(StatusCommand());
}

void Send(Owned<v1::PreviewScheduleRequest> request, ApiWorld& world) {
  const auto ticks = PreviewTicks(*request, kLimits, world.now());
  if (!ticks.ok()) return CheckRefusal(ticks.status());
  FUZZ_CHECK(ticks->size() <= kLimits.previewed_ticks);
  for (size_t i = 1; i < ticks->size(); ++i) FUZZ_CHECK((*ticks)[i - 1] < (*ticks)[i]);
}

void Send(Owned<v1::GetClusterRequest> request, ApiWorld&) { CheckWhetherRefused(CheckClusterRequest(*request)); }
void Send(Owned<v1::BeginClusterRequest> request, ApiWorld&) { CheckWhetherRefused(CheckClusterRequest(*request)); }
void Send(Owned<v1::HandOverClusterRequest> request, ApiWorld&) { CheckWhetherRefused(CheckClusterRequest(*request)); }
void Send(Owned<v1::DrainBrokerRequest> request, ApiWorld&) { CheckWhetherRefused(CheckClusterRequest(*request)); }
void Send(Owned<v1::DeleteMisplacedQueueRequest> request, ApiWorld&) {
  CheckWhetherRefused(CheckClusterRequest(*request));
}
void Send(Owned<v1::ForgetBrokerRequest> request, ApiWorld&) { CheckWhetherRefused(CheckClusterRequest(*request)); }
void Send(Owned<v1::CheckPartitionsRequest> request, ApiWorld&) { CheckWhetherRefused(CheckClusterRequest(*request)); }
void Send(Owned<v1::LowerCopiesRequest> request, ApiWorld&) { CheckWhetherRefused(CheckClusterRequest(*request)); }

void Send(Owned<v1::CreateBackupRequest> request, ApiWorld&) { CheckWhetherRefused(CheckBackupRequest(*request)); }
void Send(Owned<v1::ListBackupsRequest> request, ApiWorld&) { CheckWhetherRefused(CheckBackupRequest(*request)); }
void Send(Owned<v1::VerifyBackupRequest> request, ApiWorld&) { CheckWhetherRefused(CheckBackupRequest(*request)); }
void Send(Owned<v1::DeleteBackupRequest> request, ApiWorld&) { CheckWhetherRefused(CheckBackupRequest(*request)); }

void Send(Owned<v1::StartBulkJobRequest> request, ApiWorld& world) {
  absl::StatusOr<BulkOrder> order = ToOrder(*request, kLimits, world.now());
  request.reset();
  // Also states that the action is not for.
  if (absl::IsFailedPrecondition(order.status())) return;
  if (!order.ok()) return CheckRefusal(order.status());
  world.StartJob(*std::move(order));
}
void Send(Owned<v1::GetBulkJobRequest> request, ApiWorld&) { CheckWhetherRefused(CheckJobId(request->job_id())); }
void Send(Owned<v1::StopBulkJobRequest> request, ApiWorld&) { CheckWhetherRefused(CheckJobId(request->job_id())); }

void Send(Owned<v1::CreateResultLinkRequest> request, ApiWorld&) {
  (void)TaskOf(*request);
  CheckWhetherRefused(ToLinkLifetime(*request).status());
}
void Send(Owned<v1::CheckAccessRequest> request, ApiWorld&) {
  const AccessPolicy policy({{{"ann"}, {"*a*-*"}, Rights::All()}}, {});
  v1::CheckAccessResponse response;
  CheckWhetherRefused(FindRules(&policy, *request, &response));
  FUZZ_CHECK(response.rules().empty() || request->who().empty() || request->who() == "ann");
}
void Send(Owned<v1::ListAuditEntriesRequest> request, ApiWorld&) {
  const absl::StatusOr<AuditListing> listing = ToAuditListing(*request, kLimits, nullptr);
  if (!listing.ok()) return CheckRefusal(listing.status());
  FUZZ_CHECK(listing->page_size >= 1 && listing->page_size <= kLimits.page);
}
void Send(Owned<v1::FollowAuditRequest> request, ApiWorld&) {
  const absl::StatusOr<AuditChoice> choice = AuditChoice::Make(request->filter(), nullptr);
  if (!choice.ok()) return CheckRefusal(choice.status());
  v1::AuditEntry entry;
  entry.add_queues("mail");
  FUZZ_CHECK(!choice->Fits(entry) || request->filter().who().empty());
}

void Send(Owned<v1::WorkRequest> request, ApiWorld& world) { world.Work(std::move(request)); }

// --- the input ---

struct CustomCheck {
  const google::protobuf::Descriptor* (*request)();
  void (*send)(Owned<google::protobuf::Message> request, ApiWorld& world);
};

template <class Request>
constexpr CustomCheck Of() {
  return {Request::descriptor, [](Owned<google::protobuf::Message> request, ApiWorld& world) {
            Send(Owned<Request>(static_cast<Request*>(request.release())), world);
          }};
}

// Streams, and methods that are checked beyond their first command. Every other method goes through RunHandler.
constexpr CustomCheck kCustomChecks[] = {
    Of<v1::SubscribeTasksRequest>(),  Of<v1::EnqueueRequest>(),
    Of<v1::EnqueueManyRequest>(),     Of<v1::EnqueueStreamRequest>(),
    Of<v1::GetTaskRequest>(),         Of<v1::ListTaskLogLinesRequest>(),
    Of<v1::WatchTaskRequest>(),       Of<v1::StreamOutputRequest>(),
    Of<v1::WaitTaskRequest>(),        Of<v1::UpdateTaskRequest>(),
    Of<v1::RerunTaskRequest>(),       Of<v1::ListTasksRequest>(),
    Of<v1::GetStatusRequest>(),       Of<v1::PreviewScheduleRequest>(),
    Of<v1::GetClusterRequest>(),      Of<v1::BeginClusterRequest>(),
    Of<v1::HandOverClusterRequest>(), Of<v1::ForgetBrokerRequest>(),
    Of<v1::LowerCopiesRequest>(),     Of<v1::CheckPartitionsRequest>(),
    Of<v1::DrainBrokerRequest>(),     Of<v1::DeleteMisplacedQueueRequest>(),
    Of<v1::CreateBackupRequest>(),    Of<v1::ListBackupsRequest>(),
    Of<v1::VerifyBackupRequest>(),    Of<v1::DeleteBackupRequest>(),
    Of<v1::StartBulkJobRequest>(),    Of<v1::GetBulkJobRequest>(),
    Of<v1::StopBulkJobRequest>(),     Of<v1::CreateResultLinkRequest>(),
    Of<v1::CheckAccessRequest>(),     Of<v1::ListAuditEntriesRequest>(),
    Of<v1::FollowAuditRequest>(),     Of<v1::WorkRequest>(),
};

void SendRequest(std::string_view part, ApiWorld& world) {
  const Method* method = TakeMethodKey(&part);
  if (method == nullptr) return;
  Owned<google::protobuf::Message> request(method->request->New());
  // The transport rejects what does not parse.
  if (!request->ParseFromArray(part.data(), static_cast<int>(part.size()))) return;
  for (const CustomCheck& check : kCustomChecks) {
    if (check.request() == request->GetDescriptor()) return check.send(std::move(request), world);
  }
  RunHandler(*method, std::move(request), world);
}

// Texts that stand in errors and tokens.
void Text(std::string_view text) {
  const auto token = PageToken::Parse(text);
  CheckWhetherRefused(token.status());
  if (token.ok() && !text.empty()) FUZZ_CHECK(token->ToString() == text);
  FUZZ_CHECK(CutMiddle(text, 40).size() <= std::max<size_t>(text.size(), 40));
  FUZZ_CHECK(CutEnd(text, 10).size() <= 10);
}

void Take(std::string_view part, ApiWorld& world) {
  if (part.empty()) return;
  const auto number = static_cast<uint8_t>(part.front());
  if (number > 1) return SendRequest(part, world);
  part.remove_prefix(1);
  if (number == 0) return Text(part);
  if (!part.empty()) world.Wait(static_cast<uint8_t>(part.front()));
}

}  // namespace
}  // namespace penstock::broker

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace penstock::broker;  // NOLINT: all of it is here
  std::string_view input = penstock::fuzz::TextOf(data, size);
  ApiWorld world;
  for (size_t end = 0; end != std::string_view::npos;) {
    end = input.find(kBetween);
    Take(input.substr(0, end), world);
    if (end != std::string_view::npos) input.remove_prefix(end + kBetween.size());
  }
  world.CheckState();
  return 0;
}
