#include "broker/offline_main.h"

#include <ostream>

#include "absl/strings/numbers.h"
#include "broker/cluster/leave.h"
#include "broker/offline/active_directory.h"
#include "broker/offline/repair.h"
#include "broker/offline/restore.h"
#include "broker/offline/verify.h"
#include "broker/rpc/grpc_process.h"
#include "broker/server/server.h"
#include "broker/storage/disk/storage_files.h"
#include "common/grpc/grpc_log.h"
#include "common/logging.h"
#include "common/status.h"
#include "fmt/format.h"
#include "fmt/ostream.h"

namespace penstock::broker {
namespace {

// What contradicts itself; empty if nothing does.
std::string WrongFlags(const OfflineFlags& flags) {
  const int actions = flags.verify + flags.repair + flags.paused_fork + flags.leave_cluster + !flags.restore.empty();
  if (actions > 1) return "--verify, --repair, --restore, --paused-fork and --leave-cluster are mutually exclusive";
  if (flags.repair == flags.to.empty()) return "--repair and --to must be used together: --repair --to NEW_DIR";
  if ((flags.ignore_etcd || flags.accept_loss) && !flags.leave_cluster) {
    return "--ignore-etcd and --accept-loss require --leave-cluster";
  }
  const bool of_restore = !flags.backup.empty() || !flags.until.empty() || !flags.logs.empty();
  if (of_restore && flags.restore.empty()) return "--backup, --until and --logs require --restore";
  if (flags.new_installation && flags.restore.empty()) return "--new-installation requires --restore";
  if (flags.single_partition && flags.restore.empty()) return "--single-partition requires --restore";
  if (flags.activate && flags.restore.empty() && !flags.verify) return "--activate requires --restore or --verify";
  if (!flags.output.empty() && flags.output != "text" && flags.output != "json") {
    return fmt::format("--output: '{}' is not one of text, json", flags.output);
  }
  if (!flags.output.empty() && (actions == 0 || flags.paused_fork || flags.leave_cluster)) {
    return "--output requires --verify, --repair or --restore";
  }
  return "";
}

template <class Report>
void Print(const OfflineFlags& flags, const Report& report, std::ostream& out) {
  out << (flags.output == "json" ? ToJson(report) : ToText(report));
}

absl::StatusOr<int> Verify(const OfflineFlags& flags, const BrokerOptions& options, std::ostream& out) {
  std::vector<size_t> partitions = PartitionsIn(options.data_dir);
  partitions.insert(partitions.begin(), 0);
  bool damaged = false;
  for (const size_t partition : partitions) {
    const auto report = VerifyDataDir(FolderOfPartition(options.data_dir, partition), CoreOptions());
    if (!report.ok()) return WithDamageAdvice(report.status());
    if (partition > 0) out << "\n";
    Print(flags, *report, out);
    damaged |= report->damaged();
  }
  if (flags.activate && !damaged) RETURN_IF_ERROR(MarkActive(options.data_dir));
  return damaged ? kExitDamaged : 0;
}

absl::StatusOr<int> Repair(const OfflineFlags& flags, const BrokerOptions& options, std::ostream& out) {
  ASSIGN_OR_RETURN(const RepairReport report, RepairDataDir(options.data_dir, flags.to, CoreOptions()));
  Print(flags, report, out);
  return report.lossless() ? 0 : kExitDamaged;
}

absl::StatusOr<int> Restore(const OfflineFlags& flags, const BrokerOptions& options, std::ostream& out,
                            std::ostream& err) {
  if (flags.activate) RETURN_IF_ERROR(MarkRestoring(options.data_dir));
  RestoreRequest request;
  request.new_installation = flags.new_installation;
  request.single_partition = flags.single_partition;
  if (options.cluster.on()) request.configured_partitions = options.cluster.placement().partitions();
  request.repository = flags.restore;
  request.data_dir = options.data_dir;
  request.keep_logs_seconds = static_cast<uint64_t>(absl::ToInt64Seconds(options.backup.keep_logs));
  if (!flags.backup.empty()) {
    uint32_t id = 0;
    if (!absl::SimpleAtoi(flags.backup, &id)) {
      return absl::InvalidArgumentError(
          fmt::format("--backup: invalid backup id '{}'; expected a number", flags.backup));
    }
    request.backup = id;
  }
  if (!flags.until.empty()) {
    absl::StatusOr<RestoreUntil> until = RestoreUntil::Parse(flags.until);
    if (!until.ok()) return Annotate(until.status(), "--until");
    request.until = *until;
  }
  if (!flags.logs.empty()) {
    request.logs = flags.logs;
    if (!request.until) request.until = RestoreUntil();
  }
  ASSIGN_OR_RETURN(const RestoreReport report, RestoreBackup(request, CoreOptions()));
  Print(flags, report, out);
  for (const std::string& warning : report.warnings) fmt::print(err, "penstock-broker: {}\n", warning);
  bool has_sources = report.has_sources;
  bool damaged = report.verified.damaged();
  for (const RestoredPartition& other : report.others) {
    has_sources |= other.has_sources;
    damaged |= other.verified.damaged();
  }
  if (flags.new_installation && flags.output != "json") {
    out << "\nThe copy's queues and schedules are paused. Resume those that it should run with `penstock queue resume` "
           "and `penstock schedule resume`.\n";
  }
  if (has_sources && !flags.new_installation && flags.logs.empty()) {
    err << "penstock-broker: relays treat the restored broker as the original, so it can take messages from the "
           "original's sources; if the original keeps running, restore again with --new-installation\n";
  }
  return damaged ? kExitDamaged : 0;
}

absl::StatusOr<int> Leave(const OfflineFlags& flags, const BrokerOptions& options, std::ostream& out) {
  LogForGrpc(spdlog::level::warn);
  const GrpcProcess grpc_process;
  const LeaveRequest request{
      options.data_dir,           options.cluster,
      options.core.numbers_begin, static_cast<uint64_t>(absl::ToInt64Seconds(options.backup.keep_logs)),
      flags.ignore_etcd,          flags.accept_loss};
  ASSIGN_OR_RETURN(const uint64_t last, LeaveCluster(request));
  fmt::print(out, "{} is standalone, with everything up to commit {}; start the broker without cluster.etcd\n",
             options.data_dir, last);
  return 0;
}

}  // namespace

std::vector<ProgramFlag> DeclareOfflineFlags(OfflineFlags* out) {
  return {
      {"--verify", "",
       "Check a stopped broker's data directory for corruption without modifying it, and exit. Exit codes: 0 intact, "
       "65 corrupt, 78 cannot be opened.",
       &out->verify, nullptr},
      {"--repair", "",
       "Recover the readable data of a corrupt data directory into a new one (--to), and list the saved and lost "
       "tasks. The original is not modified. Exit codes: 0 no data lost, 65 some data lost.",
       &out->repair, nullptr},
      {"--to", "DIR", "With --repair: write the recovered data to this new directory.", nullptr, &out->to},
      {"--restore", "DIR",
       "Restore all partitions of a backup from this backup set into data_dir, which must be new, and exit.", nullptr,
       &out->restore},
      {"--backup", "ID",
       "With --restore: use this backup. Default: the newest complete one, or the newest before --until.", nullptr,
       &out->backup},
      {"--until", "TIME|COMMIT|latest",
       "With --restore: replay logs up to this time or commit, or to their end (point-in-time recovery).", nullptr,
       &out->until},
      {"--logs", "DIR",
       "With --restore: also replay the logs in this directory, usually db/ in the lost data directory.", nullptr,
       &out->logs},
      {"--single-partition", "", "With --restore: restore only the partition whose backups are in DIR.",
       &out->single_partition, nullptr},
      {"--new-installation", "",
       "With --restore: create an independent copy, for example for staging. Its queues and schedules are paused. It "
       "does not own the original's sources "
       "and backups, and rejects its signed URLs and cookies.",
       &out->new_installation, nullptr},
      {"--activate", "",
       "With --verify: if data_dir is intact, prevent brokers from starting on its sibling directories. With "
       "--restore: prevent them from starting on data_dir until then.",
       &out->activate, nullptr},
      {"--paused-fork", "",
       "Serve a stopped broker's data directory in read-only inspection mode: no tasks are dispatched, no timers fire, "
       "and nothing is written.",
       &out->paused_fork, nullptr},
      {"--leave-cluster", "",
       "Dissolve the cluster in etcd, make this broker's data directory standalone, and exit. Stop all brokers first, "
       "and run it on the last leader.",
       &out->leave_cluster, nullptr},
      {"--ignore-etcd", "",
       "With --leave-cluster: skip the etcd checks if etcd is permanently lost. The other brokers must never be "
       "started again.",
       &out->ignore_etcd, nullptr},
      {"--accept-loss", "", "With --leave-cluster: leave even if the store is corrupt or lacks acknowledged commits.",
       &out->accept_loss, nullptr},
      {"-o,--output", "text|json", "Set the output format of --verify, --repair and --restore.", nullptr, &out->output},
  };
}

bool IsOffline(const OfflineFlags& flags) {
  return flags.verify || flags.repair || flags.leave_cluster || !flags.restore.empty();
}

std::optional<int> RunOffline(const OfflineFlags& flags, const BrokerOptions& options, std::ostream& out,
                              std::ostream& err) {
  if (const std::string wrong = WrongFlags(flags); !wrong.empty()) {
    fmt::print(err, "penstock-broker: {}\n", wrong);
    return kExitConfig;
  }
  if (!IsOffline(flags)) return std::nullopt;
  if (flags.repair || flags.leave_cluster) {
    for (const size_t partition : PartitionsIn(options.data_dir)) {
      fmt::print(err, "penstock-broker: partition {} was skipped; it is a separate data directory: --data-dir {}\n",
                 partition, FolderOfPartition(options.data_dir, partition));
    }
  }
  const absl::StatusOr<int> code = flags.verify          ? Verify(flags, options, out)
                                   : flags.repair        ? Repair(flags, options, out)
                                   : flags.leave_cluster ? Leave(flags, options, out)
                                                         : Restore(flags, options, out, err);
  if (code.ok()) return *code;
  fmt::print(err, "penstock-broker: {}\n", std::string(code.status().message()));
  return ExitCodeOf(code.status());
}

}  // namespace penstock::broker
