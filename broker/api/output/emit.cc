#include "broker/api/output/emit.h"

#include <utility>
#include <variant>

#include "broker/api/fields.h"
#include "broker/api/tasks/convert.h"
#include "broker/api/workers/follow_ups.h"
#include "broker/api/workflows/validate.h"
#include "broker/core/output/commands.h"
#include "common/json/syntax.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::output {
namespace {

using Result = v1::OutputBatchResult;

constexpr size_t kMaxBatches = 10'000;

absl::StatusOr<Write> ToItem(const FieldPath& at, const v1::OutputWrite& in, const ApiLimits& limits) {
  const bool is_text = in.write_case() == v1::OutputWrite::kText;
  const FieldPath field(at, is_text ? "text" : "json");
  Write item = {.data = is_text ? api_json::Quote(in.text()) : in.json(), .step = in.step()};
  if (item.data.size() > limits.result) {
    return FieldOverLimit(
        field.ToString(),
        fmt::format("the item is {} bytes as JSON, but the limit is {} (limits.result); emit smaller items",
                    item.data.size(), limits.result),
        "limits.result");
  }
  if (!api_json::IsValid(item.data)) return BadField(field, ToStd(api_json::CheckSyntax(item.data).message()));
  item.data = ToSingleLine(std::move(item.data));
  if (!in.step().empty()) {
    RETURN_IF_ERROR(workflows::CheckStepName(FieldPath(at, "step"), in.step()));
  } else if (in.has_point()) {
    if (in.point().ordinal() == 0) return BadField(FieldPath(at, "point.ordinal"), "is required, and starts at 1");
    item.point = {in.point().after_sequence(), in.point().ordinal()};
  }
  return item;
}

absl::StatusOr<Write> ToWrite(const FieldPath& at, const v1::OutputWrite& in, const ApiLimits& limits) {
  switch (in.write_case()) {
    case v1::OutputWrite::kJson:
    case v1::OutputWrite::kText:
      return ToItem(at, in, limits);
    case v1::OutputWrite::kKeep:
      if (!in.keep()) return BadField(FieldPath(at, "keep"), "must be true");
      return Write{.kind = Write::Kind::kKeep};
    case v1::OutputWrite::kRestartStep:
      RETURN_IF_ERROR(workflows::CheckStepName(FieldPath(at, "restart_step"), in.restart_step()));
      return Write{.kind = Write::Kind::kRestartStep, .step = in.restart_step()};
    case v1::OutputWrite::kCheckpoint:
      RETURN_IF_ERROR(CheckSize(FieldPath(at, "checkpoint"), in.checkpoint(), 0, limits.checkpoint));
      return Write{.kind = Write::Kind::kCheckpoint, .data = in.checkpoint()};
    case v1::OutputWrite::WRITE_NOT_SET:
      break;
  }
  return BadField(at, "must have one of json, text, keep, restart_step and checkpoint");
}

// On an error, `out` has the writes before the invalid one.
absl::Status FillBatch(const FieldPath& at, const v1::OutputBatch& in, Api& api, const Call& call, Batch* out) {
  const ApiLimits& limits = api.context.limits;
  ASSIGN_OR_RETURN(out->task, CheckTaskId(FieldPath(at, "task_id"), in.task_id()));
  out->token = FencingToken(in.fencing_token());
  if (in.has_offset()) out->offset = in.offset();
  for (int i = 0; i < in.writes_size(); ++i) {
    const FieldPath write_at(at, "writes", i);
    const v1::OutputWrite& given = in.writes(i);
    ASSIGN_OR_RETURN(Write write, ToWrite(write_at, given, limits));
    if (!given.follow_ups().empty()) {
      ASSIGN_OR_RETURN(write.follow_ups,
                       ToCheckpointFollowUps(FieldPath(write_at, "follow_ups"), write.kind == Write::Kind::kCheckpoint,
                                             given.follow_ups(), limits, api.context.WallNow(), call.pass().get()));
    }
    out->writes.push_back(std::move(write));
  }
  return absl::OkStatus();
}

// Adds a result for each batch to `response`, with its validation error.
absl::StatusOr<EmitCommand> ToEmitCommand(const v1::EmitRequest& request, Api& api, const Call& call,
                                          v1::EmitResponse* response) {
  const ApiLimits& limits = api.context.limits;
  const FieldPath batches("batches");
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  RETURN_IF_ERROR(CheckPartition(FieldPath("queue"), request.queue(), limits));
  if (request.batches().empty()) return BadField(batches, "is required");
  RETURN_IF_ERROR(CheckCount(batches, request.batches_size(), kMaxBatches));
  EmitCommand command;
  command.queue = request.queue();
  command.batches.resize(request.batches_size());
  for (int i = 0; i < request.batches_size(); ++i) {
    Result& result = *response->add_results();
    const absl::Status status = FillBatch(batches.At(i), request.batches(i), api, call, &command.batches[i]);
    if (status.ok()) continue;
    api.gate.CountRefusal(call.caller(), "Emit", status);
    result.set_failure(LimitOf(status).empty() ? Result::FAILURE_INVALID : Result::FAILURE_TOO_LARGE);
    result.set_message(std::string(status.message()));
  }
  return command;
}

size_t MailboxBytes(const EmitCommand& command) {
  size_t bytes = kSmallCommandBytes + command.batches.size() * sizeof(Batch);
  for (const Batch& batch : command.batches) {
    for (const Write& write : batch.writes)
      bytes += sizeof(Write) + write.data.size() + write.step.size() + write.follow_ups.size();
  }
  return bytes;
}

void ShowBatchResult(const v1::OutputBatch& batch, const BatchResult& result, Result* out) {
  // The core's failure concerns an earlier write than a validation error does, unless the ID itself is invalid.
  if (result.failure != Failure::kNone && CheckTaskId(FieldPath("task_id"), batch.task_id()).ok()) {
    out->set_failure(static_cast<Result::Failure>(result.failure));
    out->set_message(result.message);
  }
  out->set_next_offset(result.next_offset);
  if (result.kept == Point()) return;
  out->mutable_kept()->set_after_sequence(result.kept.after_sequence);
  out->mutable_kept()->set_ordinal(result.kept.ordinal);
}

}  // namespace

std::string ToSingleLine(std::string json) {
  std::erase_if(json, [](char c) { return c == '\n' || c == '\r'; });
  return json;
}

void Emit(Api& api, const v1::EmitRequest& request, v1::EmitResponse* response, Call& call) {
  absl::StatusOr<EmitCommand> command = ToEmitCommand(request, api, call, response);
  if (!command.ok()) return call.End(command.status());
  const auto respond = [&api, &request, response, &call](const Reply& reply) {
    if (!reply.status.ok()) return call.End(reply.status);
    const auto& emitted = std::get<EmitReply>(reply.value);
    for (int i = 0; i < request.batches_size(); ++i) {
      ShowBatchResult(request.batches(i), emitted.results[i], response->mutable_results(i));
    }
    response->set_max_item_bytes(api.context.limits.result);
    api.output_counters.items += emitted.items;
    api.output_counters.bytes += emitted.bytes;
    call.End(absl::OkStatus());
  };
  const size_t bytes = MailboxBytes(*command);
  Ask(api.context.door, api.context.tickets, *std::move(command), bytes, respond, call.Patience());
}

}  // namespace penstock::broker::output
