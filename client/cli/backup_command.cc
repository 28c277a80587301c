#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/proto_time.h"
#include "common/status_details.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

// Calls `ask` with the request; if the broker wants a partition named, once for each. True: it did.
template <class Request, class Ask>
absl::StatusOr<bool> ForAllPartitions(CommandContext& context, Request request, Ask ask) {
  const absl::Status status = ask(request);
  if (status.ok()) return false;
  if (request.has_partition() || FieldOf(status) != "partition") return status;
  ASSIGN_OR_RETURN(const v1::GetClusterResponse response,
                   Call(context, &ClusterStub::GetCluster, v1::GetClusterRequest()));
  // The others are worth their backups, whatever is wrong with one.
  absl::Status failure;
  for (int partition = 0; partition < response.cluster().partitions_size(); ++partition) {
    request.set_partition(static_cast<uint32_t>(partition));
    if (const absl::Status one = ask(request); !one.ok())
      failure.Update(Annotate(one, fmt::format("partition {}", partition)));
  }
  RETURN_IF_ERROR(failure);
  return true;
}

std::string NameOfBackup(const v1::Backup& backup) {
  return fmt::format("backup {}{}", backup.backup_id(),
                     backup.broker().empty() ? "" : " on broker " + Printable(backup.broker()));
}

// The list in which a request looks for its backup.
absl::StatusOr<v1::ListBackupsResponse> FetchCandidates(CommandContext& context,
                                                        const v1::VerifyBackupRequest& request) {
  v1::ListBackupsRequest list;
  list.set_folder(request.folder());
  list.set_broker(request.broker());
  if (request.has_partition()) list.set_partition(request.partition());
  return Call(context, &AdminStub::ListBackups, list);
}

absl::StatusOr<v1::CreateBackupResponse> CreateOne(CommandContext& context, const v1::CreateBackupRequest& request) {
  ASSIGN_OR_RETURN(Connection * broker, context.Broker());
  v1::CreateBackupResponse last;
  {
    ProgressLine line(context.console);
    const auto take = [&](const v1::CreateBackupResponse& response) {
      const v1::BackupProgress& progress = response.progress();
      if (response.has_progress()) {
        line.Draw(
            fmt::format("{} copied{}", FormatSize(progress.copied_bytes()), progress.verifying() ? ", verifying" : ""));
      } else {
        last = response;
      }
    };
    RETURN_IF_ERROR(broker->Read(&AdminStub::CreateBackup, request, context.WaitDeadline(), take));
  }
  if (last.deleted() > 0) context.Note(fmt::format("{} deleted", CountOf(last.deleted(), "older backup")));
  return last;
}

// The fallback if a complete backup is not possible.
absl::Status CreateSeparately(CommandContext& context, v1::CreateBackupRequest request, v1::ListBackupsResponse* made) {
  ASSIGN_OR_RETURN(const auto response, Call(context, &ClusterStub::GetCluster, v1::GetClusterRequest()));
  context.Note("cannot create a complete backup; backing up each partition on its leader, without a manifest");
  absl::Status failure;
  for (int partition = 0; partition < response.cluster().partitions_size(); ++partition) {
    request.set_partition(static_cast<uint32_t>(partition));
    const auto one = CreateOne(context, request);
    if (one.ok()) *made->add_backups() = one->backup();
    failure.Update(Annotate(one.status(), fmt::format("partition {}", partition)));
  }
  return failure;
}

absl::Status CreateAllPartitions(CommandContext& context, v1::CreateBackupRequest request,
                                 v1::ListBackupsResponse* made) {
  v1::CreateBackupRequest all = request;
  all.set_partition(0);
  all.set_all_partitions(true);
  const auto complete = CreateOne(context, all);
  if (complete.ok()) {
    *made->mutable_backups() = complete->parts();
    return absl::OkStatus();
  }
  if (absl::IsUnavailable(complete.status()) || absl::IsFailedPrecondition(complete.status()) ||
      absl::IsDataLoss(complete.status())) {
    request.clear_keep();  // the last complete backup must stay
    if (const absl::Status status = CreateSeparately(context, request, made); !status.ok()) context.Error(status);
  }
  return complete.status();
}

absl::Status CreateBackup(CommandContext& context, const v1::CreateBackupRequest& request) {
  v1::ListBackupsResponse made;
  const auto only = CreateOne(context, request);
  const bool several = !request.has_partition() && FieldOf(only.status()) == "partition";
  RETURN_IF_ERROR(several ? CreateAllPartitions(context, request, &made) : only.status());
  if (!several) *made.add_backups() = only->backup();
  std::string text;
  for (const v1::Backup& backup : made.backups()) {
    text += fmt::format("backup {} in {}: {}, everything up to commit {}{}\n", backup.backup_id(), backup.path(),
                        FormatSize(backup.bytes()), FormatCount(backup.commit_sequence()),
                        backup.broker().empty() ? "" : ", on broker " + Printable(backup.broker()));
  }
  const v1::Backup& first = made.backups(0);
  return PrintMessage(context, several ? made : static_cast<const google::protobuf::Message&>(first),
                      std::to_string(first.backup_id()), [&] { return text; });
}

// Never "ok": the previous release's broker marks no backup.
Cell StatusOfBackup(const v1::Backup& backup) {
  if (backup.corrupt()) return {"corrupt", Style::kRed};
  return backup.abandoned() ? Cell("abandoned", Style::kYellow) : Cell("-");
}

absl::Status ListBackups(CommandContext& context, const v1::ListBackupsRequest& request) {
  ListPrinter list(context, "backups");
  const auto show = [&](const v1::ListBackupsRequest& one) {
    ASSIGN_OR_RETURN(const v1::ListBackupsResponse response, Call(context, &AdminStub::ListBackups, one));
    for (const std::string& problem : response.problems())
      context.Note("the list may be incomplete: " + Printable(problem));
    for (const v1::Backup& backup : response.backups()) {
      Row row = {{{.title = "ID", .right = true}, {std::to_string(backup.backup_id()), Style::kBold}},
                 {{.title = "CREATED", .right = true}, Relative(FromProto(backup.create_time()), context.Now())},
                 {{.title = "SIZE", .right = true}, FormatSize(backup.bytes())},
                 {{.title = "COMMIT", .right = true}, FormatCount(backup.commit_sequence())},
                 {{.title = "STATUS", .hide_dashes = true}, StatusOfBackup(backup)},
                 {{.title = "VERSION", .optional = 1}, backup.version()},
                 {{.title = "LABEL", .shrink_to = 10}, backup.label()},
                 {{.title = "PATH", .shrink_to = 12, .optional = 1}, backup.path()}};
      if (!backup.broker().empty()) row.insert(row.end() - 2, {{.title = "BROKER"}, backup.broker()});
      if (one.has_partition()) row.insert(row.begin(), {{.title = "PARTITION"}, std::to_string(one.partition())});
      list.Add(backup, row);
    }
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(ForAllPartitions(context, request, show).status());
  list.Finish();
  return absl::OkStatus();
}

absl::Status VerifyBackup(CommandContext& context, const v1::VerifyBackupRequest& request) {
  ASSIGN_OR_RETURN(Connection * broker, context.Broker());
  // Reading a large backup takes long; only --timeout limits it.
  const absl::Duration timeout = context.globals.timeout.value_or(absl::Hours(24 * 365));
  v1::Backup last;
  std::string text;
  const auto verify = [&](const v1::VerifyBackupRequest& one) {
    ASSIGN_OR_RETURN(const v1::VerifyBackupResponse response, broker->Call(&AdminStub::VerifyBackup, one, timeout));
    last = response.backup();
    text += fmt::format("{} is intact: {} in {}\n", NameOfBackup(last), FormatSize(last.bytes()),
                        CountOf(static_cast<uint64_t>(last.files()), "file"));
    return absl::OkStatus();
  };
  absl::Status status = verify(request);
  // Scripts verify the id that `create` printed. If several brokers have that id, all of these backups must pass.
  if (FieldOf(status) == "broker") {
    ASSIGN_OR_RETURN(const v1::ListBackupsResponse candidates, FetchCandidates(context, request));
    v1::VerifyBackupRequest one = request;
    for (const v1::Backup& backup : candidates.backups()) {
      one.set_broker(backup.broker());
      if (backup.backup_id() == request.backup_id()) RETURN_IF_ERROR(verify(one));
    }
  }
  if (text.empty()) return status;
  return PrintMessage(context, last, std::to_string(last.backup_id()), [&] { return text; });
}

struct DeleteArguments {
  v1::DeleteBackupRequest request;
  bool yes = false;
};

absl::Status DeleteBackup(CommandContext& context, const DeleteArguments& arguments) {
  const std::string id = std::to_string(arguments.request.backup_id());
  RETURN_IF_ERROR(context.Confirm(arguments.yes, fmt::format("This will delete backup {}.", id), id));
  ASSIGN_OR_RETURN(const auto response, Call(context, &AdminStub::DeleteBackup, arguments.request));
  return PrintMessage(context, response, id, [&] { return fmt::format("backup {} deleted\n", id); });
}

void AddFolder(CLI::App& command, google::protobuf::Message* request) {
  AddField(command, request, "--folder NAME", "folder", "Use this subdirectory of the broker's backup.dir")
      ->default_str("default");
  AddField(command, request, "--partition NUMBER", "partition", "Use the backups of this partition of a cluster", 0,
           15);
}

void AddHolder(CLI::App& command, google::protobuf::Message* request) {
  AddField(command, request, "--on BROKER", "broker", "Use only the backups on this broker of a cluster");
}

void AddId(CLI::App& command, google::protobuf::Message* request) {
  AddField(command, request, "ID", "backup_id", "Backup ID", 1)->required();
}

}  // namespace

void AddBackupCommands(const CommandGroup& root) {
  const CommandGroup group = root.AddGroup("backup", "Manage online backups on the broker's host",
                                           "penstock backup create --keep 7\npenstock backup list");

  auto [create, created] = group.Add("create", "Create and verify a backup while the broker is running",
                                     "penstock backup create\n"
                                     "penstock backup create --keep 7                 # keep only the newest 7\n"
                                     "penstock backup create --folder before-upgrade --label 0.2",
                                     CreateBackup);
  AddFolder(create, &created);
  AddField(create, &created, "--label TEXT", "label", "Store this label with the backup");
  AddField(create, &created, "--keep NUMBER", "keep", "Keep only this many of the newest backups in the directory", 1,
           10'000);

  auto [list, listed] = group.Add("list", "List backups, oldest first",
                                  "penstock backup list\npenstock backup list --folder before-upgrade", ListBackups);
  AddFolder(list, &listed);
  AddHolder(list, &listed);

  auto [verify, verified] =
      group.Add("verify", "Read an entire backup and verify its checksums", "penstock backup verify 12", VerifyBackup);
  AddFolder(verify, &verified);
  AddHolder(verify, &verified);
  AddId(verify, &verified);

  auto [remove, removed] = group.Add("delete", "Delete a backup, keeping files that other backups share",
                                     "penstock backup delete 12 --yes", DeleteBackup);
  AddFolder(remove, &removed.request);
  AddHolder(remove, &removed.request);
  AddId(remove, &removed.request);
  remove.add_flag("--yes", removed.yes, "Skip the confirmation prompt");
}

}  // namespace penstock::cli
