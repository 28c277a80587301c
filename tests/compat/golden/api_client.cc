#include "tests/compat/golden/api_client.h"

#include <stdexcept>

#include "broker/api/admin/convert_queue.h"
#include "broker/api/admin/convert_schedule.h"
#include "broker/api/admin/convert_throttle.h"
#include "broker/api/cursors/convert.h"
#include "broker/api/tasks/convert.h"
#include "broker/api/tasks/task_reader.h"
#include "broker/api/workflows/commands.h"
#include "broker/core/output/read.h"
#include "broker/sqs/actions/queue_commands.h"
#include "broker/sqs/messages/addresses.h"
#include "broker/sqs/messages/to_task.h"
#include "broker/storage/keys.h"
#include "fmt/format.h"
#include "google/protobuf/text_format.h"

namespace penstock::broker::golden {
namespace {

constexpr uint32_t kBatchSize = 10;
constexpr Span kLeaseDuration = 20 * kMinute;

void ThrowIfError(const absl::Status& status) {
  if (!status.ok()) throw std::runtime_error(status.ToString());
}

template <class Message>
Message FromText(const std::string& text) {
  Message message;
  if (!google::protobuf::TextFormat::ParseFromString(text, &message)) throw std::runtime_error("cannot parse " + text);
  return message;
}

template <class Response>
Response ResponseOf(const Reply& reply) {
  Response response;
  if (!response.ParseFromString(std::get<WorkflowReply>(reply.value).response)) {
    throw std::runtime_error("cannot parse the response of a workflow command");
  }
  return response;
}

pull::PollCommand MakePoll(const std::string& worker, const std::string& queue) {
  pull::PollCommand poll;
  poll.poller.worker_name = worker;
  poll.poller.queues = {queue};
  poll.max_tasks = kBatchSize;
  poll.duration = kLeaseDuration;
  return poll;
}

}  // namespace

void ApiClient::CreateQueue(const std::string& queue, const QueueSettingsChange& settings) {
  Call(QueueCommand{Ticket(), QueueVerb::kCreate, queue, settings});
}

void ApiClient::ConfigureQueue(const std::string& text) {
  Call(ToCommand(FromText<v1::CreateQueueRequest>(text), ApiLimits()).value());
}

v1::Queue ApiClient::GetQueue(const std::string& queue) {
  const Reply reply = Call(ToQueueCommand(QueueVerb::kGet, queue, ApiLimits()).value());
  v1::Queue found;
  ToProto(std::get<QueueReply>(reply.value).queue, Rates(), broker_.now().wall, &found);
  return found;
}

void ApiClient::CreateThrottle(const std::string& text) {
  Call(ToCommand(FromText<v1::CreateThrottleRequest>(text), ApiLimits()).value());
}

v1::Throttle ApiClient::GetThrottle(const std::string& name) {
  const Reply reply = Call(ThrottleCommand{Ticket(), ThrottleVerb::kGet, name, nullptr});
  v1::Throttle found;
  ToProto(std::get<ThrottleReply>(reply.value).throttle, &found);
  return found;
}

void ApiClient::CreateSchedule(const std::string& text) {
  Call(ToCommand(FromText<v1::CreateScheduleRequest>(text), ApiLimits(), broker_.now().wall).value().command);
}

v1::Schedule ApiClient::GetSchedule(const std::string& name) {
  const Reply reply = Call(ScheduleCommand{Ticket(), ScheduleVerb::kGet, name, nullptr});
  v1::Schedule found;
  ToProto(std::get<ScheduleReply>(reply.value).schedule, ScheduleDetail::kAll, &found);
  return found;
}

EnqueueCommand ApiClient::ToEnqueue(const v1::TaskSpec& spec) const {
  v1::EnqueueRequest request;
  *request.mutable_task() = spec;
  EnqueueCommand command = ToCommand(request, ApiLimits(), broker_.now().wall).value().command;
  command.principal = std::make_shared<std::string>("ann");
  return command;
}

EnqueueReply ApiClient::Submit(const std::string& text) {
  return std::get<EnqueueReply>(Call(ToEnqueue(FromText<v1::TaskSpec>(text))).value);
}

TaskId ApiClient::FindByKey(const std::string& queue, const std::string& unique_key) {
  ResolveKeyCommand resolve;
  resolve.queue = queue;
  resolve.unique_key = unique_key;
  return std::get<ResolveKeyReply>(Call(resolve).value).task;
}

result_cache::LookupReply ApiClient::EnqueueCached(const std::string& queue, const std::string& key) {
  auto spec = FromText<v1::TaskSpec>("type: 'work' cache { ttl { seconds: 3600 } stale_if_error { seconds: 60 } }");
  spec.set_queue(queue);
  spec.mutable_cache()->set_key(key);
  return std::get<EnqueueReply>(Call(ToEnqueue(spec)).value).cache_lookups.at(0);
}

uint64_t ApiClient::AdvanceCursor(const std::string& text) {
  const auto request = FromText<v1::AdvanceCursorRequest>(text);
  const Reply reply = Call(ToCommand(request, ApiLimits(), broker_.now().wall).value().command);
  return std::get<EnqueueReply>(reply.value).cursor_version;
}

v1::Task ApiClient::Get(TaskId task) {
  const Reply reply = Call(GetTaskCommand{Ticket(), task});
  TaskReader reader(broker_.store().Snapshot(), 0, broker_.now().wall);
  v1::Task found;
  ThrowIfError(reader.Read(std::get<TaskReply>(reply.value).snapshot, {.payload = true, .result = true}, &found));
  return found;
}

std::vector<Handle> ApiClient::Poll(const std::string& queue, const std::string& type, uint64_t request) {
  pull::PollCommand poll = MakePoll("poller", queue);
  if (!type.empty()) poll.poller.types = {type};
  poll.poller.durable_steps = true;
  poll.request = request;
  const Reply reply = Call(poll);
  std::vector<Handle> leases;
  for (const pull::LeasedTask& task : std::get<pull::PollReply>(reply.value).tasks) {
    leases.push_back({task.delivery.task, task.delivery.token});
  }
  return leases;
}

Handle ApiClient::Take(const std::string& queue, const std::string& type) {
  const std::vector<Handle> leases = Poll(queue, type);
  if (leases.size() != 1) {
    throw std::runtime_error(fmt::format("expected one task of type '{}' in {}, got {}", type, queue, leases.size()));
  }
  return leases.front();
}

void ApiClient::Report(Handle lease, TaskOutcome outcome) {
  outcome.task = lease.task;
  outcome.token = lease.token;
  pull::ReportCommand report;
  report.queue = Get(lease.task).spec().queue();
  report.input = std::make_shared<SessionInput>();
  report.input->outcomes.push_back(std::move(outcome));
  if (!std::get<pull::ReportReply>(Call(report).value).refusals.empty()) {
    throw std::runtime_error("the broker rejected the outcome of task " + lease.task.ToString());
  }
}

void ApiClient::Complete(Handle lease, const std::string& result) {
  TaskOutcome outcome;
  outcome.result = result;
  outcome.content_type = "text/plain";
  Report(lease, outcome);
}

void ApiClient::Fail(Handle lease, const std::string& error_type) {
  TaskOutcome outcome;
  outcome.kind = OutcomeKind::kFailed;
  outcome.error = {error_type, "it failed", ""};
  Report(lease, outcome);
}

void ApiClient::Suspend(Handle lease, const std::string& step) {
  TaskOutcome outcome;
  outcome.kind = OutcomeKind::kSnoozed;
  outcome.steps = std::make_shared<std::vector<std::string>>(1, step);
  Report(lease, outcome);
}

void ApiClient::Emit(Handle lease, const std::string& json) {
  output::Batch batch{lease.task, lease.token};
  batch.writes.push_back({.data = json});
  const Reply reply = Call(output::EmitCommand{Ticket(), Get(lease.task).spec().queue(), {batch}});
  const output::BatchResult& result = std::get<output::EmitReply>(reply.value).results.at(0);
  if (result.failure != output::Failure::kNone) throw std::runtime_error(result.message);
}

std::vector<std::string> ApiClient::ReadOutput(TaskId task) {
  constexpr size_t kMaxBytes = 1 << 20;
  const auto follow = std::get<output::FollowReply>(Call(output::FollowCommand{Ticket(), task}).value);
  Call(UnwatchCommand());
  const output::Entries entries =
      output::ReadEntries(broker_.store(), Keys(0), follow.stream, 0, follow.last_position, kMaxBytes).value();
  std::vector<std::string> items;
  for (const output::Entry& entry : entries) items.push_back(entry.json);
  return items;
}

v1::Step ApiClient::ApplyStep(Handle lease, const std::string& text) {
  auto request = FromText<v1::ApplyStepRequest>(text);
  request.set_task_id(lease.task.ToString());
  request.set_fencing_token(lease.token.value());
  const Reply reply = Call(workflows::ToCommand(request, ApiLimits(), broker_.now().wall).value());
  return ResponseOf<v1::ApplyStepResponse>(reply).step();
}

std::vector<std::string> ApiClient::StepResults(Handle lease, const std::string& step) {
  const Reply reply = Call(ListChildrenCommand{Ticket(), lease.task, lease.token, step});
  const auto response = ResponseOf<v1::ReadStepResultsResponse>(reply);
  std::vector<std::string> results;
  for (const v1::StepChild& child : response.children()) results.push_back(child.result().data());
  return results;
}

void ApiClient::Signal(TaskId task, const std::string& name, const std::string& value) {
  v1::SignalTaskRequest request;
  request.set_task_id(task.ToString());
  request.set_name(name);
  request.mutable_value()->set_data(value);
  request.mutable_value()->set_content_type("text/plain");
  Call(workflows::ToCommand(request, ApiLimits(), "ann").value());
}

v1::OpenCallbackResponse ApiClient::OpenCallback(Handle lease, uint64_t new_id) {
  return ResponseOf<v1::OpenCallbackResponse>(
      Call(OpenCallbackCommand{Ticket(), lease.task, lease.token, kHour, new_id}));
}

void ApiClient::FinishCallback(TaskId task, uint64_t id, const std::string& result) {
  v1::FinishCallbackRequest request;
  request.set_task_id(task.ToString());
  request.set_callback_id(id);
  request.mutable_outcome()->mutable_complete()->set_data(result);
  Call(workflows::ToCommand(request, ApiLimits()).value());
}

void ApiClient::CreateSqsQueue(const std::string& queue, const std::map<std::string, std::string>& attributes) {
  Call(sqs::MakeCreateCommand(ApiLimits(), queue, attributes, {{"team", "billing"}}).value());
}

TaskId ApiClient::SendMessage(const std::string& queue, const std::string& text) {
  const Reply found = Call(sqs::MakeQueueCommand(QueueVerb::kGet, queue));
  const auto rules = sqs::SendRules::Of(*std::get<QueueReply>(found.value).queue.metadata);
  const auto request = FromText<sqs_api::SendMessageRequest>(text);
  v1::TaskSpec spec;
  ThrowIfError(sqs::ToTask({queue, rules, "ann", ""}, sqs::SentMessage(request), &spec));
  EnqueueCommand command = ToEnqueue(spec);
  command.tasks.at(0).follows_retention = true;
  command.tasks.at(0).check_headers = false;
  return std::get<EnqueueReply>(Call(command).value).results.at(0).task;
}

std::vector<ApiClient::Received> ApiClient::ReceiveMessages(const std::string& queue) {
  pull::PollCommand poll = MakePoll("sqs", queue);
  poll.poller.sqs = true;
  auto request = FromText<sqs_api::ReceiveMessageRequest>("attribute_names: 'All' message_attribute_names: 'All'");
  request.set_queue_url(queue);
  const Reply reply = Call(poll);
  std::vector<Received> messages;
  for (const pull::LeasedTask& task : std::get<pull::PollReply>(reply.value).tasks) {
    messages.push_back({{task.delivery.task, task.delivery.token}, {}});
    ThrowIfError(sqs::FromTask(request, task, &messages.back().message));
  }
  return messages;
}

pull::ReceiptResult ApiClient::UseReceipt(const std::string& queue, Handle receipt, std::optional<Span> visibility) {
  const pull::ReceiptsCommand command{Ticket(), queue, sqs::IsFifo(queue), {{receipt.task, receipt.token, visibility}}};
  return std::get<pull::ReceiptsReply>(Call(command).value).results.at(0);
}

}  // namespace penstock::broker::golden
