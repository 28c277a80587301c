// SendMessage and SendMessageBatch.

#include <algorithm>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "broker/sqs/actions/queue_commands.h"
#include "broker/sqs/actions/rows.h"
#include "broker/sqs/actions/send_rules_cache.h"
#include "broker/sqs/messages/batch.h"
#include "broker/sqs/messages/to_task.h"
#include "common/crypto/digest.h"
#include "common/task_uuid.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::sqs {
namespace {

using TaskSpecs = google::protobuf::RepeatedPtrField<v1::TaskSpec>;

// A duplicate also gets the checksums of what was sent, because SDKs verify them.
void SetChecksums(const SentMessage& message, auto* result) {
  result->set_md5_of_message_body(HexMd5(message.body));
  if (!message.attributes.empty()) result->set_md5_of_message_attributes(Md5OfAttributes(message.attributes));
  if (!message.system_attributes.empty()) {
    result->set_md5_of_message_system_attributes(Md5OfAttributes(message.system_attributes));
  }
}

// Converts the valid messages, and fills the response except for their ids.
absl::Status PrepareSend(const Envelope& envelope, const sqs_api::SendMessageRequest& request, TaskSpecs* tasks,
                         sqs_api::SendMessageResult* response) {
  const SentMessage message(request);
  RETURN_IF_ERROR(CheckFifoIds(envelope, message));
  RETURN_IF_ERROR(ToTask(envelope, message, tasks->Add()));
  SetChecksums(message, response);
  return absl::OkStatus();
}

absl::Status PrepareSend(const Envelope& envelope, const sqs_api::SendMessageBatchRequest& request, TaskSpecs* tasks,
                         sqs_api::SendMessageBatchResult* response) {
  RETURN_IF_ERROR(CheckBatch(request.entries()));
  size_t bytes = 0;
  for (const auto& entry : request.entries()) bytes += SentMessage(entry).size();
  if (bytes > kMessageBytesMax) {
    return Error(
        ErrorType::kBatchRequestTooLong,
        fmt::format("Batch requests cannot be longer than {} bytes. You have sent {} bytes.", kMessageBytesMax, bytes));
  }
  for (const auto& entry : request.entries()) {
    const SentMessage message(entry);
    // In a batch, SQS reports even a missing group as an invalid value.
    if (const absl::Status ids = CheckFifoIds(envelope, message); !ids.ok())
      return InvalidParameter(ToStd(ids.message()));
    if (const absl::Status status = ToTask(envelope, message, tasks->Add()); !status.ok()) {
      tasks->RemoveLast();
      SetFailure(entry.id(), status, response->add_failed());
      continue;
    }
    sqs_api::SendMessageBatchResultEntry* result = response->add_successful();
    result->set_id(entry.id());
    SetChecksums(message, result);
  }
  return absl::OkStatus();
}

void SetMessageId(bool fifo, const EnqueueReply& reply, int index, auto* result) {
  const TaskId task = reply.results[index].task;
  result->set_message_id(SaltedUuid(task, reply.id_salts[index]));
  if (fifo) result->set_sequence_number(std::to_string(task.value()));
}

void SetMessageIds(bool fifo, const EnqueueReply& reply, sqs_api::SendMessageResult* response) {
  SetMessageId(fifo, reply, 0, response);
}

void SetMessageIds(bool fifo, const EnqueueReply& reply, sqs_api::SendMessageBatchResult* response) {
  const int count = std::min(response->successful_size(), static_cast<int>(reply.results.size()));
  for (int i = 0; i < count; ++i) SetMessageId(fifo, reply, i, response->mutable_successful(i));
}

absl::StatusOr<Sized<EnqueueCommand>> ToEnqueueCommand(const ApiContext& context, const TaskSpecs& tasks) {
  const FieldPath field("messages");
  auto command = ToTasks(field, tasks, context.limits, context.WallNow());
  if (command.ok()) return command;
  // Attributes may exceed limits.headers. That is rare, so the limits are copied only now.
  ApiLimits limits = context.limits;
  limits.headers = std::max(limits.headers, limits.message / 2);
  return ToTasks(field, tasks, limits, context.WallNow());
}

// Leaves the specs unchanged, so that a retry of the request has the same content hash.
void Postpone(const SendRules& rules, Time now, EnqueueCommand* command) {
  const Span wait = rules.not_before - now;
  // A longer wait than any delay means that the clock was set back.
  if (wait <= rules.delay || wait > (kDelaySecondsMax + 1) * kSecond) return;
  for (NewTask& task : command->tasks) {
    task.delay = 0;
    task.run_time = rules.not_before;
  }
}

// One send. Callbacks hold copies of it.
template <class Request, class Response>
struct Sender {
  void ReadRulesAndSend() const {
    if (call.IsGone()) return call.End(CallerIsGone());
    WithAutoCreatedQueue(api, call, request.context(), queue, [*this](const QueueReply& reply) {
      const SendRules rules = SendRules::Of(*reply.queue.metadata);
      SendRulesCache::Instance().Store(reply.queue.name, rules);
      response->Clear();
      Send(rules, /*cached=*/false);
    });
  }

  void Send(SendRules rules, bool cached) const {
    ApiContext& context = api.context;
    rules.message_bytes_max = std::min(rules.message_bytes_max, context.limits.payload);
    const auto principal = PrincipalOf(call.pass());
    const Envelope envelope{queue, rules, principal != nullptr ? std::string_view(*principal) : "",
                            request.context().trace_header()};
    TaskSpecs tasks;
    if (const absl::Status status = PrepareSend(envelope, request, &tasks, response); !status.ok() || tasks.empty()) {
      // Without a command, nothing would notice that the cached rules are outdated.
      return cached ? ReadRulesAndSend() : call.End(status);
    }
    absl::StatusOr<Sized<EnqueueCommand>> sized = ToEnqueueCommand(context, tasks);
    if (!sized.ok()) return call.End(sized.status());
    EnqueueCommand& command = sized->command;
    for (NewTask& task : command.tasks) {
      task.follows_retention = true;
      task.check_headers = false;  // ToTask has rejected reserved attribute names
    }
    if (rules.not_before != 0) Postpone(rules, context.WallNow(), &command);
    command.queue_version = rules.version;
    command.principal = principal;
    if (const std::string& id = request.context().invocation_id(); !id.empty()) command.request_id = HashId("q" + id);
    Ask(
        context.door, context.tickets, std::move(command), sized->bytes,
        [*this](const Reply& reply) { OnReply(reply); }, call.Patience());
  }

  void OnReply(const Reply& reply) const {
    if (absl::IsAborted(reply.status) || absl::IsNotFound(reply.status)) return ReadRulesAndSend();
    if (reply.status.ok()) SetMessageIds(IsFifo(queue), std::get<EnqueueReply>(reply.value), response);
    call.End(reply.status);
  }

  Api& api;
  Call& call;
  const Request& request;
  Response* response;
  std::string_view queue;
};

template <class Request, class Response>
absl::Status StartSend(Api& api, const Request& request, Response* response, Call& call) {
  ASSIGN_OR_RETURN(const std::string_view queue, ParseQueueUrl(request.queue_url()));
  const Sender<Request, Response> sender{api, call, request, response, queue};
  const std::optional<SendRules> rules = SendRulesCache::Instance().Find(queue);
  rules ? sender.Send(*rules, /*cached=*/true) : sender.ReadRulesAndSend();
  return absl::OkStatus();
}

}  // namespace

std::vector<Method> SendActions() {
  const auto row = [](auto start) {
    return Unaudited(ActionRow(kChanges, Right::kSubmit, UrlScope(), route::ByQueue(), start));
  };
  return {
      row(StartSend<sqs_api::SendMessageRequest, sqs_api::SendMessageResult>),
      row(StartSend<sqs_api::SendMessageBatchRequest, sqs_api::SendMessageBatchResult>),
  };
}

}  // namespace penstock::broker::sqs
