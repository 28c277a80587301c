#include <algorithm>
#include <string>
#include <variant>

#include "absl/time/clock.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/proto_time.h"
#include "common/clock.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

using Compactions = google::protobuf::RepeatedPtrField<v1::PartitionCompaction>;

constexpr absl::Duration kCompactionPollInterval = absl::Milliseconds(250);

std::string CompactionState(const v1::ReplicaCompaction& replica) {
  if (replica.state() == v1::ReplicaCompaction::STATE_UNSPECIFIED) return "not requested";
  return Word(v1::ReplicaCompaction::State_Name(replica.state()), "STATE_");
}

std::string RenderCompactions(const CommandContext& context, const Compactions& partitions) {
  Table table;
  for (const v1::PartitionCompaction& partition : partitions) {
    for (const v1::ReplicaCompaction& replica : partition.replicas()) {
      const bool done = replica.state() == v1::ReplicaCompaction::STATE_DONE;
      Row row;
      if (partitions.size() > 1) row.push_back({{.title = "PARTITION"}, std::to_string(partition.partition())});
      if (!replica.broker().empty()) row.push_back({{.title = "BROKER"}, replica.broker()});
      row.push_back({{.title = "COMPACTION"}, CompactionState(replica)});
      row.push_back(
          {{.title = "REQUESTED"},
           partition.has_request_time() ? Relative(FromProto(partition.request_time()), context.Now()) : "-"});
      row.push_back(
          {{.title = "DETAIL"},
           done ? "finished " + Relative(FromProto(replica.finish_time()), context.Now()) : replica.detail()});
      table.Add(row);
    }
  }
  TableOptions options = context.MakeTableOptions();
  options.columns = 0;  // a detail ends with its remedy, which must not be cut off
  return table.Render(options);
}

struct CompactionProgress {
  std::string pending;   // describes an unfinished replica; empty: all are done
  bool blocked = false;  // one needs an operator, and none is running
};

// Later requests of other callers do not prolong the wait.
CompactionProgress ProgressOfCompactions(const Compactions& requested, const Compactions& current) {
  CompactionProgress progress;
  bool running = false;
  for (int i = 0; i < std::min(requested.size(), current.size()); ++i) {
    for (const v1::ReplicaCompaction& replica : current[i].replicas()) {
      if (replica.finished_compaction_id() >= requested[i].compaction_id()) continue;
      running |= replica.state() == v1::ReplicaCompaction::STATE_RUNNING;
      if (progress.blocked) continue;
      progress.blocked = replica.state() == v1::ReplicaCompaction::STATE_BLOCKED;
      progress.pending = Printable(
          fmt::format("{} is {}: {}", replica.broker().empty() ? "the compaction" : "broker " + replica.broker(),
                      CompactionState(replica), replica.detail()));
    }
  }
  if (running) progress.blocked = false;
  return progress;
}

absl::StatusOr<v1::GetStorageStatusResponse> AwaitCompactions(CommandContext& context, const Compactions& requested) {
  const absl::Duration deadline = context.WaitDeadline();
  ProgressLine line(context.console);
  while (true) {
    auto status = Call(context, &AdminStub::GetStorageStatus, v1::GetStorageStatusRequest());
    if (!status.ok() && ExitCodeOf(status.status()) != kExitUnavailable) return status;
    const CompactionProgress progress = status.ok() ? ProgressOfCompactions(requested, status->partitions())
                                                    : CompactionProgress{"the broker is unavailable"};
    if (progress.pending.empty()) return status;
    if (progress.blocked) return absl::FailedPreconditionError(progress.pending);
    if (ElapsedNow() >= deadline)
      return absl::DeadlineExceededError(progress.pending + "; see penstock storage status");
    line.Draw(progress.pending);
    absl::SleepFor(kCompactionPollInterval);
  }
}

struct CompactArguments {
  bool wait = false;
  bool delete_archived_logs = false;
};

absl::Status CompactStorage(CommandContext& context, const CompactArguments& arguments) {
  if (context.globals.format == Format::kName) return absl::InvalidArgumentError(kHasNoName);
  v1::CompactStorageRequest request;
  request.set_delete_archived_logs(arguments.delete_archived_logs);
  ASSIGN_OR_RETURN(const v1::CompactStorageResponse started, Call(context, &AdminStub::CompactStorage, request));
  for (const std::string& notice : started.notices()) context.Note(Printable(notice));
  if (!arguments.wait)
    return PrintMessage(context, started, "", [] { return "compaction started; see penstock storage status\n"; });
  for (const v1::PartitionCompaction& partition : started.partitions()) {
    for (const v1::ReplicaCompaction& replica : partition.replicas()) {
      if (replica.state() != v1::ReplicaCompaction::STATE_UNREACHABLE) continue;
      context.Note(fmt::format("partition {} waits for broker {}, which is unreachable", partition.partition(),
                               Printable(replica.broker())));
    }
  }
  ASSIGN_OR_RETURN(const v1::GetStorageStatusResponse status, AwaitCompactions(context, started.partitions()));
  return PrintMessage(context, status, "", [] { return "compaction finished on every replica\n"; });
}

absl::Status ShowStorageStatus(CommandContext& context, const std::monostate&) {
  ASSIGN_OR_RETURN(const auto status, Call(context, &AdminStub::GetStorageStatus, v1::GetStorageStatusRequest()));
  for (const std::string& notice : status.notices()) context.Note(Printable(notice));
  return PrintMessage(context, status, "", [&] { return RenderCompactions(context, status.partitions()); });
}

}  // namespace

void AddStorageCommands(const CommandGroup& root) {
  const CommandGroup group = root.AddGroup("storage", "Remove deleted data from the brokers' files",
                                           "penstock storage compact --wait\npenstock storage status");
  auto [compact, arguments] =
      group.Add("compact", "Rewrite the files of every replica without deleted data",
                "penstock storage compact\npenstock storage compact --wait --timeout 1h", CompactStorage);
  compact.add_flag("--wait", arguments.wait, "Wait until every replica has finished");
  compact.add_flag("--delete-archived-logs", arguments.delete_archived_logs,
                   "Also delete the logs kept for point-in-time recovery");
  group.Add("status", "Show the progress of the latest compaction on every replica",
            "penstock storage status\npenstock storage status -o json | jq .done", ShowStorageStatus);
}

}  // namespace penstock::cli
