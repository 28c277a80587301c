#include "client/grpc_cursors.h"

#include <utility>

#include "absl/strings/strip.h"
#include "client/proto_time.h"
#include "client/task_spec.h"
#include "client/trace_context.h"
#include "client/workflow_spec.h"
#include "common/protobuf_compat.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "google/protobuf/arena.h"
#include "penstock/v1/source_service.grpc.pb.h"

namespace penstock::grpc_cursors {
namespace {

using Stub = v1::SourceService::Stub;

template <class Request>
absl::Status SetId(const std::string& queue, const std::string& name, Request* request) {
  request->set_queue(queue);
  request->set_name(name);
  RETURN_IF_ERROR(RequireUtf8("queue", queue));
  return RequireUtf8("name", name);
}

// Names an invalid field as the broker would.
absl::Status AtTask(size_t index, const absl::Status& status) {
  if (status.ok()) return status;
  const std::string field = FieldOf(status);
  return InvalidField(fmt::format("tasks[{}].{}", index, field),
                      ToStd(absl::StripPrefix(status.message(), field + ": ")));
}

std::optional<SeekTarget> ToSeekTarget(const v1::SeekTarget& target) {
  using Kind = SeekTarget::Kind;
  if (target.earliest()) return SeekTarget{.kind = Kind::kEarliest};
  if (target.latest()) return SeekTarget{.kind = Kind::kLatest};
  if (target.has_time()) return SeekTarget{.kind = Kind::kTime, .time = FromProto(target.time())};
  if (!target.position().empty()) return SeekTarget{.kind = Kind::kPosition, .text = target.position()};
  if (!target.group().empty()) return SeekTarget{.kind = Kind::kGroup, .text = target.group()};
  return std::nullopt;
}

SourceCursor ToSourceCursor(const v1::SourceCursor& cursor) {
  return {.queue = cursor.queue(),
          .name = cursor.name(),
          .version = cursor.version(),
          .value = cursor.value(),
          .description = cursor.description(),
          .update_time = FromProto(cursor.update_time()),
          .task_count = cursor.task_count(),
          .seek = ToSeekTarget(cursor.seek().target()),
          .value_before_reset = cursor.value_before_reset()};
}

}  // namespace

absl::StatusOr<SourceCursor> Get(GrpcCalls& calls, const std::string& queue, const std::string& name) {
  v1::GetCursorRequest request;
  RETURN_IF_ERROR(SetId(queue, name, &request));
  const auto response = calls.Ask(&Stub::GetCursor, request);
  if (absl::IsNotFound(response.status())) return SourceCursor{queue, name};
  RETURN_IF_ERROR(response.status());
  return ToSourceCursor(response->cursor());
}

absl::StatusOr<std::vector<SourceCursor>> List(GrpcCalls& calls, const std::string& name) {
  RETURN_IF_ERROR(RequireUtf8("name", name));
  v1::ListCursorsRequest request;
  request.set_name(name);
  request.set_page_size(1'000);
  std::vector<SourceCursor> all;
  do {
    ASSIGN_OR_RETURN(const auto page, calls.Ask(&Stub::ListCursors, request));
    for (const v1::SourceCursor& cursor : page.cursors()) all.push_back(ToSourceCursor(cursor));
    request.set_page_token(page.next_page_token());
  } while (!request.page_token().empty());
  return all;
}

absl::StatusOr<AdvancedCursor> Advance(GrpcCalls& calls, const SourceCursor& cursor, std::vector<NewTask> tasks) {
  google::protobuf::Arena arena;
  auto& request = *NewOnArena<v1::AdvanceCursorRequest>(&arena);
  RETURN_IF_ERROR(SetId(cursor.queue, cursor.name, &request));
  RETURN_IF_ERROR(RequireUtf8("description", cursor.description));
  RETURN_IF_ERROR(RequireUtf8("seek_error", cursor.seek_error));
  request.set_seek_applied(cursor.seek_applied);
  request.set_seek_error(cursor.seek_error);
  request.set_expected_version(cursor.version);
  request.set_value(cursor.value);
  request.set_description(cursor.description);
  for (const std::string& uid : cursor.uids) {
    RETURN_IF_ERROR(RequireUtf8("uids", uid));
    request.add_uids(uid);
  }
  const absl::Duration timeout = tasks.empty() ? absl::ZeroDuration() : tasks.front().options.timeout;
  const TraceContext trace = CurrentTrace();
  for (size_t i = 0; i < tasks.size(); ++i) {
    v1::TaskSpec* spec = request.add_tasks();
    RETURN_IF_ERROR(AtTask(i, FillTaskSpec(std::move(tasks[i]), spec)));
    RETURN_IF_ERROR(PropagateTrace(trace, spec->mutable_headers()));
  }
  ASSIGN_OR_RETURN(const auto response, calls.Ask(&Stub::AdvanceCursor, request, GrpcCalls::IfAway::kRepeat, timeout));
  AdvancedCursor advanced{response.version()};
  for (const v1::EnqueueResult& result : response.results()) advanced.results.push_back(ToEnqueueResult(result));
  return advanced;
}

}  // namespace penstock::grpc_cursors
