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

absl::StatusOr<v1::Backup> CreateOne(CommandContext& context, const v1::CreateBackupRequest& request) {
  ASSIGN_OR_RETURN(Connection * broker, context.Broker());
  v1::CreateBackupResponse last;
  {
    ProgressLine line(context.console);
    const auto take = [&](const v1::CreateBackupResponse& response) {
      const v1::BackupProgress& progress = response.progress();
      if (response.has_progress()) {
        line.Draw(fmt::format("{} copied{}", FormatSize(progress.copied_bytes()),
                              progress.verifying() ? ", reading it again" : ""));
      } else {
        last = response;
      }
    };
    RETURN_IF_ERROR(broker->Read(&AdminStub::CreateBackup, request, context.WaitDeadline(), take));
  }
  if (last.deleted() > 0) context.Note(fmt::format("{} deleted", CountOf(last.deleted(), "older backup")));
  return last.backup();
}

absl::Status CreateBackup(CommandContext& context, const v1::CreateBackupRequest& request) {
  v1::ListBackupsResponse made;
  std::string text;
  const auto create = [&](const v1::CreateBackupRequest& one) {
    ASSIGN_OR_RETURN(const v1::Backup backup, CreateOne(context, one));
    text += fmt::format("backup {} in {}: {}, everything up to commit {}\n", backup.backup_id(), backup.path(),
                        FormatSize(backup.bytes()), FormatCount(backup.commit_sequence()));
    *made.add_backups() = backup;
    return absl::OkStatus();
  };
  ASSIGN_OR_RETURN(const bool several, ForAllPartitions(context, request, create));
  const v1::Backup& first = made.backups(0);
  return PrintMessage(context, several ? made : static_cast<const google::protobuf::Message&>(first),
                      std::to_string(first.backup_id()), [&] { return text; });
}

absl::Status ListBackups(CommandContext& context, const v1::ListBackupsRequest& request) {
  ListPrinter list(context, "backups");
  const auto show = [&](const v1::ListBackupsRequest& one) {
    ASSIGN_OR_RETURN(const v1::ListBackupsResponse response, Call(context, &AdminStub::ListBackups, one));
    for (const v1::Backup& backup : response.backups()) {
      Row row = {{{.title = "ID", .right = true}, {std::to_string(backup.backup_id()), Style::kBold}},
                 {{.title = "MADE", .right = true}, Relative(FromProto(backup.create_time()), context.Now())},
                 {{.title = "SIZE", .right = true}, FormatSize(backup.bytes())},
                 {{.title = "COMMIT", .right = true}, FormatCount(backup.commit_sequence())},
                 {{.title = "VERSION", .optional = 1}, backup.version()},
                 {{.title = "LABEL", .shrink_to = 10}, backup.label()},
                 {{.title = "PATH", .shrink_to = 12, .optional = 1}, backup.path()}};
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
  ASSIGN_OR_RETURN(const v1::VerifyBackupResponse response, broker->Call(&AdminStub::VerifyBackup, request, timeout));
  const v1::Backup& backup = response.backup();
  return PrintMessage(context, backup, std::to_string(backup.backup_id()), [&] {
    return fmt::format("backup {} is whole: {} in {}\n", backup.backup_id(), FormatSize(backup.bytes()),
                       CountOf(static_cast<uint64_t>(backup.files()), "file"));
  });
}

struct DeleteArguments {
  v1::DeleteBackupRequest request;
  bool yes = false;
};

absl::Status DeleteBackup(CommandContext& context, const DeleteArguments& arguments) {
  const std::string id = std::to_string(arguments.request.backup_id());
  RETURN_IF_ERROR(context.Confirm(arguments.yes, fmt::format("This deletes backup {}.", id), id));
  ASSIGN_OR_RETURN(const auto response, Call(context, &AdminStub::DeleteBackup, arguments.request));
  return PrintMessage(context, response, id, [&] { return fmt::format("backup {} deleted\n", id); });
}

void AddFolder(CLI::App& command, google::protobuf::Message* request) {
  AddField(command, request, "--folder NAME", "folder", "Which folder of the broker's option backup.dir")
      ->default_str("default");
  AddField(command, request, "--partition NUMBER", "partition", "In a cluster with partitions: whose backups", 0, 15);
}

void AddId(CLI::App& command, google::protobuf::Message* request) {
  AddField(command, request, "ID", "backup_id", "The backup's number", 1)->required();
}

}  // namespace

void AddBackupCommands(const CommandGroup& root) {
  const CommandGroup group =
      root.AddGroup("backup", "Backups of the running broker, on its machine: create, list, verify, delete",
                    "penstock backup create --keep 7\npenstock backup list");

  auto [create, created] = group.Add("create", "Makes a backup while the broker works, and reads it again",
                                     "penstock backup create\n"
                                     "penstock backup create --keep 7                 and delete all but the newest 7\n"
                                     "penstock backup create --folder before-upgrade --label 0.2",
                                     CreateBackup);
  AddFolder(create, &created);
  AddField(create, &created, "--label TEXT", "label", "Words that are kept with it");
  AddField(create, &created, "--keep NUMBER", "keep", "Afterwards, delete all but the newest so many of the folder", 1,
           10'000);

  auto [list, listed] = group.Add("list", "Backups, oldest first",
                                  "penstock backup list\npenstock backup list --folder before-upgrade", ListBackups);
  AddFolder(list, &listed);

  auto [verify, verified] = group.Add("verify", "Reads all of a backup and compares its checksums",
                                      "penstock backup verify 12", VerifyBackup);
  AddFolder(verify, &verified);
  AddId(verify, &verified);

  auto [remove, removed] = group.Add("delete", "Deletes a backup, and the files that no other needs",
                                     "penstock backup delete 12 --yes", DeleteBackup);
  AddFolder(remove, &removed.request);
  AddId(remove, &removed.request);
  remove.add_flag("--yes", removed.yes, "Do not ask for the backup's number");
}

}  // namespace penstock::cli
