#include "broker/core/output/recovery.h"

#include <algorithm>
#include <set>

#include "broker/core/output/records.h"
#include "fmt/format.h"

namespace penstock::broker::output {
namespace {

absl::Status CheckStream(const CoreContext& context, const Head& head) {
  const TaskId stream(head.stream_id());
  uint64_t position = 0;
  const auto check_reached = [&](uint64_t expected) {
    if (position == expected) return absl::OkStatus();
    return absl::DataLossError(fmt::format("entries {} to {} are missing", position + 1, expected));
  };
  const auto check_chunk = [&](std::string_view /*key*/, const Chunk& chunk) -> absl::Status {
    if (!chunk.entries().empty()) RETURN_IF_ERROR(check_reached(PositionBefore(chunk)));
    position = chunk.tail().position();
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(ScanParts<Chunk>(context.commit, context.keys, stream, kChunkKind, 0, check_chunk));
  RETURN_IF_ERROR(check_reached(head.tail().position()));
  return ScanParts<Dependency>(context.commit, context.keys, stream, kDependencyKind, 0,
                               [](std::string_view /*key*/, const Dependency& /*intact*/) { return absl::OkStatus(); });
}

}  // namespace

void AuditStreams(const CoreContext& context, const std::map<TaskId, records::TaskRecord>& tasks, AuditReport* report) {
  const auto add_finding = [&](TaskId task, std::string_view problem) {
    report->findings.push_back({fmt::format("the output of task {}: {}", task.ToString(), problem), task});
  };
  std::set<TaskId> known;
  for (const auto& [task, record] : tasks) {
    if (!record.has_output()) continue;
    const auto head = ReadHead(context.commit, context.keys, task);
    if (!known.insert(head.ok() ? TaskId(head->stream_id()) : task).second) add_finding(task, "another task shares it");
    const absl::Status status = head.ok() ? CheckStream(context, *head) : head.status();
    if (!status.ok()) add_finding(task, absl::IsNotFound(status) ? "its head is missing" : ToStd(status.message()));
  }
  for (const char kind : {'G', 'O'}) {
    const auto check_owner = [&](std::string_view key, std::string_view /*value*/) {
      const TaskId stream(Decoder(key.substr(2)).Big64());
      const bool unknown = known.insert(stream).second;
      if (kind == 'G' && !unknown) add_finding(stream, "it is being deleted, although its task exists");
      if (kind == 'O' && unknown) add_finding(stream, "it is orphaned");
      return true;
    };
    const absl::Status status =
        context.commit.Scan(Family::kIndex, context.keys.First(kind), context.keys.Past(kind), check_owner);
    if (!status.ok()) report->findings.push_back({fmt::format("scan output: {}", ToStd(status.message())), TaskId()});
  }
}

absl::Status RepairStream(const CoreContext& from, CoreContext& to, TaskId task,
                          absl::FunctionRef<absl::Status()> flush) {
  const auto stored = ReadHead(from.commit, from.keys, task);
  if (!absl::IsNotFound(stored.status())) RETURN_IF_ERROR(stored.status());
  Head head = stored.value_or(Head());
  if (!stored.ok()) head.set_stream_id(task.value());
  const TaskId stream(head.stream_id());

  uint64_t copied = 0;
  const auto fill_gap = [&](uint64_t through) {
    if (through <= copied) return;
    Chunk placeholder;
    placeholder.mutable_tail()->set_position(through);
    to.Put(Family::kIndex, to.keys.OutputPart(stream, kChunkKind, through), placeholder);
  };
  const auto copy_chunk = [&](std::string_view key, const Chunk& chunk) {
    fill_gap(PositionBefore(chunk));
    to.Put(Family::kIndex, std::string(key), chunk);
    copied = chunk.tail().position();
    if (!stored.ok()) *head.mutable_tail() = chunk.tail();
    return flush();
  };
  RETURN_IF_ERROR(ScanParts<Chunk>(from.commit, from.keys, stream, kChunkKind, 0, copy_chunk));
  if (!stored.ok()) {
    head.mutable_tail()->set_position(std::max<uint64_t>(copied, 1));  // a total loss must not look like no output
    head.set_checkpoint_position(head.tail().live().position());       // repeats items instead of losing them
  }
  fill_gap(head.tail().position());
  head.clear_token();
  to.Put(Family::kTasks, to.keys.OutputHead(task), head);

  const std::string last_key = to.keys.OutputPart(stream, kDependencyKind, head.tail().position());
  const auto copy_dependency = [&](std::string_view key, const Dependency& dependency) {
    if (key <= last_key) to.Put(Family::kIndex, std::string(key), dependency);
    return flush();
  };
  return ScanParts<Dependency>(from.commit, from.keys, stream, kDependencyKind, 0, copy_dependency);
}

}  // namespace penstock::broker::output
