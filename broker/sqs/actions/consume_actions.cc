// ReceiveMessage, and the actions that take its receipt handles.

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "broker/api/pull/poll_call.h"
#include "broker/sqs/actions/queue_commands.h"
#include "broker/sqs/actions/rows.h"
#include "broker/sqs/messages/batch.h"
#include "broker/sqs/messages/from_task.h"
#include "broker/sqs/messages/receipt.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::sqs {
namespace {

// Bounds the work of matching the attributes of each message.
constexpr int kAttributeFiltersMax = 1'000;

absl::Status CheckReceive(const sqs_api::ReceiveMessageRequest& request) {
  if (request.has_max_number_of_messages()) {
    RETURN_IF_ERROR(CheckRange("MaxNumberOfMessages", request.max_number_of_messages(), 1, kBatchEntriesMax));
  }
  if (request.has_receive_request_attempt_id()) {
    RETURN_IF_ERROR(CheckToken("ReceiveRequestAttemptId", request.receive_request_attempt_id()));
  }
  if (request.attribute_names_size() + request.message_system_attribute_names_size() +
          request.message_attribute_names_size() >
      kAttributeFiltersMax) {
    return InvalidParameter(fmt::format("A request can name at most {} attributes. Use All.", kAttributeFiltersMax));
  }
  RETURN_IF_ERROR(CheckRange("WaitTimeSeconds", request.wait_time_seconds(), 0, kWaitSecondsMax));
  return CheckRange("VisibilityTimeout", request.visibility_timeout(), 0, kVisibilitySecondsMax);
}

pull::PollCommand ToPollCommand(const ApiLimits& limits, const Call& call, std::string_view queue,
                                const sqs_api::ReceiveMessageRequest& request) {
  pull::PollCommand command;
  const auto principal = PrincipalOf(call.pass());
  command.poller.worker_name = principal != nullptr ? "sqs:" + *principal : "sqs";
  command.poller.queues.emplace_back(queue);
  command.poller.sqs = true;
  if (request.has_max_number_of_messages()) command.max_tasks = static_cast<uint32_t>(request.max_number_of_messages());
  // Leaves room for one more task, and for Base64.
  command.max_bytes = limits.message / 4;
  command.wait = request.wait_time_seconds() * kSecond;
  command.duration = request.visibility_timeout() * kSecond;
  command.apply_defaults = [has_wait = request.has_wait_time_seconds(),
                            has_duration = request.has_visibility_timeout()](const QueueMetadata& metadata,
                                                                             pull::PollCommand* poll) {
    if (!has_wait) poll->wait = DurationAttribute(metadata.attributes, "ReceiveMessageWaitTimeSeconds");
    if (!has_duration) poll->duration = DurationAttribute(metadata.attributes, "VisibilityTimeout");
  };
  // With the invocation ID, an automatic retry gets the messages of a response that was lost.
  const bool has_attempt_id = IsFifo(queue) && request.has_receive_request_attempt_id();
  command.request = pull::HashPollRequest(
      call, has_attempt_id ? request.receive_request_attempt_id() : request.context().invocation_id());
  return command;
}

absl::Status ReceiveMessage(Api& api, const sqs_api::ReceiveMessageRequest& request,
                            sqs_api::ReceiveMessageResult* response, Call& call) {
  ASSIGN_OR_RETURN(const std::string_view queue, ParseQueueUrl(request.queue_url()));
  RETURN_IF_ERROR(CheckReceive(request));
  const auto respond = [&request, response, &call, queue](const absl::StatusOr<pull::PollReply>& reply) {
    if (!reply.ok()) {
      // A FIFO queue with too many messages in flight looks empty.
      const bool empty = IsFifo(queue) && LimitOf(reply.status()) == "limits.pull_leases";
      return call.End(empty ? absl::OkStatus() : FromCore(reply.status()));
    }
    absl::Status status;
    for (const pull::LeasedTask& task : reply->tasks) status.Update(FromTask(request, task, response->add_messages()));
    call.End(status);
  };
  const auto poll = [&api, &request, &call, queue, respond] {
    pull::Poll(api, call, ToPollCommand(api.context.limits, call, queue, request), respond);
  };
  if (request.context().auto_create()) {
    WithAutoCreatedQueue(api, call, request.context(), queue, [poll](const QueueReply&) { poll(); });
  } else {
    poll();
  }
  return absl::OkStatus();
}

// One use of a receipt handle, and its result.
struct ReceiptUse {
  std::string_view handle;
  std::optional<int64_t> visibility_seconds = std::nullopt;  // absent: delete the message
  absl::Status status = absl::OkStatus();
};
using ReceiptUses = std::vector<ReceiptUse>;

template <class Source>
ReceiptUse ToReceiptUse(const Source& source) {
  ReceiptUse use{source.receipt_handle()};
  if constexpr (requires { source.visibility_timeout(); }) use.visibility_seconds = source.visibility_timeout();
  return use;
}

absl::Status InvalidReceipt(const ReceiptUse& use, bool in_batch) {
  return Error(ErrorType::kReceiptHandleIsInvalid,
               in_batch
                   ? fmt::format("The input receipt handle \"{}\" is not a valid receipt handle.", Excerpt(use.handle))
                   : "The input receipt handle is invalid.");
}

absl::Status AddReceipt(const ReceiptUse& use, bool in_batch, pull::ReceiptsCommand* command) {
  if (use.handle.empty()) return MissingParameter("ReceiptHandle");
  RETURN_IF_ERROR(CheckRange("VisibilityTimeout", use.visibility_seconds.value_or(0), 0, kVisibilitySecondsMax));
  const std::optional<Receipt> receipt = DecodeReceipt(command->queue, use.handle);
  if (!receipt) return InvalidReceipt(use, in_batch);
  command->entries.push_back({.task = receipt->task, .token = receipt->token, .id_salt = receipt->id_salt});
  if (use.visibility_seconds) command->entries.back().visibility = *use.visibility_seconds * kSecond;
  return absl::OkStatus();
}

absl::Status ReceiptStatus(const ReceiptUse& use, bool fifo, bool in_batch, pull::ReceiptResult result) {
  if (result == pull::ReceiptResult::kForeign) return InvalidReceipt(use, in_batch);
  if (result == pull::ReceiptResult::kStale && fifo) {
    return InvalidParameter("ReceiptHandle", use.handle, "The receipt handle has expired");
  }
  // In SQS, a delete with an old receipt succeeds even if it deletes nothing.
  if (result == pull::ReceiptResult::kApplied || !use.visibility_seconds) return absl::OkStatus();
  if (result == pull::ReceiptResult::kTooLong) {
    return InvalidParameter("VisibilityTimeout", std::to_string(*use.visibility_seconds),
                            "Total VisibilityTimeout for the message is beyond the limit [43200 seconds]");
  }
  if (result == pull::ReceiptResult::kStale) {
    return Error(ErrorType::kMessageNotInflight, "The message is no longer in flight with this receipt handle.");
  }
  return InvalidParameter("ReceiptHandle", use.handle,
                          "Message does not exist or is not available for visibility timeout change");
}

// Ends the call with the status that `respond` returns for the results. The command is posted even without a valid
// receipt, because a missing queue is reported first.
void UseReceipts(Api& api, Call& call, std::string_view queue, bool in_batch, ReceiptUses uses,
                 std::function<absl::Status(const ReceiptUses&)> respond) {
  pull::ReceiptsCommand command;
  command.queue = queue;
  command.fenced = IsFifo(queue);
  for (ReceiptUse& use : uses) use.status = AddReceipt(use, in_batch, &command);
  auto on_reply = [&call, fifo = command.fenced, in_batch, uses = std::move(uses),
                   respond = std::move(respond)](const Reply& reply) mutable {
    if (!reply.status.ok()) return call.End(FromCore(reply.status));
    auto result = std::get<pull::ReceiptsReply>(reply.value).results.begin();
    for (ReceiptUse& use : uses) {
      if (use.status.ok()) use.status = ReceiptStatus(use, fifo, in_batch, *result++);
    }
    call.End(respond(uses));
  };
  Ask(api.context.door, api.context.tickets, std::move(command), kSmallCommandBytes, std::move(on_reply),
      call.Patience());
}

template <class Request>
absl::Status UseOneReceipt(Api& api, const Request& request, sqs_api::NoResult*, Call& call) {
  ASSIGN_OR_RETURN(const std::string_view queue, ParseQueueUrl(request.queue_url()));
  if constexpr (requires { request.has_visibility_timeout(); }) {
    if (!request.has_visibility_timeout()) return MissingParameter("VisibilityTimeout");
  }
  UseReceipts(api, call, queue, /*in_batch=*/false, {ToReceiptUse(request)},
              [](const ReceiptUses& results) { return results.front().status; });
  return absl::OkStatus();
}

template <class Request, class Response>
absl::Status UseReceiptBatch(Api& api, const Request& request, Response* response, Call& call) {
  ASSIGN_OR_RETURN(const std::string_view queue, ParseQueueUrl(request.queue_url()));
  RETURN_IF_ERROR(CheckBatch(request.entries()));
  ReceiptUses uses;
  uses.reserve(request.entries().size());
  for (const auto& entry : request.entries()) uses.push_back(ToReceiptUse(entry));
  UseReceipts(api, call, queue, /*in_batch=*/true, std::move(uses), [&request, response](const ReceiptUses& results) {
    for (int i = 0; i < request.entries_size(); ++i) {
      if (results[i].status.ok()) {
        response->add_successful()->set_id(request.entries(i).id());
      } else {
        SetFailure(request.entries(i).id(), results[i].status, response->add_failed());
      }
    }
    return absl::OkStatus();
  });
  return absl::OkStatus();
}

}  // namespace

std::vector<Method> ConsumeActions() {
  const auto row = [](auto start) {
    return Unaudited(ActionRow(kChanges, Right::kWork, UrlScope(), route::ByQueue(), start));
  };
  return {
      LongPoll(row(ReceiveMessage)),
      row(UseOneReceipt<sqs_api::DeleteMessageRequest>),
      row(UseReceiptBatch<sqs_api::DeleteMessageBatchRequest, sqs_api::DeleteMessageBatchResult>),
      row(UseOneReceipt<sqs_api::ChangeMessageVisibilityRequest>),
      row(UseReceiptBatch<sqs_api::ChangeMessageVisibilityBatchRequest, sqs_api::ChangeMessageVisibilityBatchResult>),
  };
}

}  // namespace penstock::broker::sqs
