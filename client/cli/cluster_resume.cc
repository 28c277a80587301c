#include "client/cli/cluster_resume.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "client/cli/cluster_text.h"
#include "client/cli/command.h"
#include "client/proto_time.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

using PartitionViews = std::vector<const v1::Cluster*>;

std::vector<PartitionViews> ViewsByPartition(const std::vector<ClusterAnswer>& answers) {
  std::vector<PartitionViews> all(1);
  for (const ClusterAnswer& answer : answers) {
    if (answer.cluster.partitions().empty()) all.front().push_back(&answer.cluster);
    all.resize(std::max(all.size(), static_cast<size_t>(answer.cluster.partitions_size())));
    size_t partition = 0;
    for (const v1::Cluster& view : answer.cluster.partitions()) all[partition++].push_back(&view);
  }
  return all;
}

bool AnySeesLeader(const PartitionViews& views) {
  return std::any_of(views.begin(), views.end(), [](const v1::Cluster* view) { return IsLed(*view); });
}

bool HasRestoredData(const v1::Cluster* view) { return view->data().has_restored_from(); }

bool CanBeElected(const v1::Cluster* view) {
  return view->data().state() == v1::ClusterData::STATE_FITS && view->data().last_sequence() >= view->commit_sequence();
}

std::pair<uint64_t, uint64_t> LastCommitOf(const v1::ClusterData& data) {
  if (data.has_restored_from()) return {data.restored_from().epoch(), data.restored_from().sequence()};
  return {data.last_epoch(), data.last_sequence()};
}

absl::StatusOr<v1::ListBackupsResponse> OwnBackups(const CommandContext& context, const ClusterAnswer& answer,
                                                   uint32_t partition) {
  ClientOptions options = context.MakeClientOptions();
  options.broker = answer.endpoint;
  ASSIGN_OR_RETURN(const auto broker, Connection::Open(options, context.broker_version));
  v1::ListBackupsRequest request;
  request.set_partition(partition);
  request.set_broker(answer.cluster.seen_by());
  request.set_all_folders(true);
  return broker->Call(&AdminStub::ListBackups, request);
}

// Describes the newest backup with commits that `step` would discard; empty if there is none.
std::string BetterBackup(CommandContext& context, const std::vector<ClusterAnswer>& answers, const Beginning& step) {
  std::pair best = LastCommitOf(step.beginner.cluster.data());
  std::string text;
  for (const ClusterAnswer& answer : answers) {
    const auto list = OwnBackups(context, answer, step.request.partition());
    if (absl::IsFailedPrecondition(list.status())) continue;  // no backup.dir
    if (!list.ok()) {
      context.Note(Printable(fmt::format("cannot check the backups of broker {}: {}", answer.cluster.seen_by(),
                                         std::string(list.status().message()))));
      continue;
    }
    for (const std::string& problem : list->problems()) context.Note(Printable(problem));
    for (const v1::Backup& backup : list->backups()) {
      if (!backup.has_create_time()) {
        context.Note(Printable(fmt::format("backup {} in {} is corrupt", backup.backup_id(), backup.path())));
      }
      const std::pair<uint64_t, uint64_t> commit(backup.epoch(), backup.commit_sequence());
      if (commit <= best) continue;
      best = commit;
      text = Printable(
          fmt::format("partition {}: broker {} has backup {} in {} from {}, with commit {}; the data to start from "
                      "ends at commit {}",
                      step.request.partition(), answer.cluster.seen_by(), backup.backup_id(), backup.path(),
                      absl::FormatTime(absl::RFC3339_sec, FromProto(backup.create_time()), absl::UTCTimeZone()),
                      backup.commit_sequence(), step.beginner.cluster.data().last_sequence()));
    }
  }
  return text;
}

// The name of the broker with restored data; empty if there is none.
absl::StatusOr<std::string> RestoredBroker(const PartitionViews& views) {
  std::string name;
  for (const v1::Cluster* view : views) {
    if (!HasRestoredData(view)) continue;
    if (!name.empty()) {
      return absl::FailedPreconditionError(
          fmt::format("brokers {} and {} both have restored data; restore on one broker, and start the others with "
                      "empty data directories",
                      name, view->seen_by()));
    }
    name = view->seen_by();
  }
  return name;
}

std::vector<std::string> LossesOf(const Beginning& step, const PartitionViews& views) {
  std::vector<std::string> losses;
  const v1::ClusterData& data = step.beginner.cluster.data();
  if (!data.has_restored_from()) {
    losses.push_back(fmt::format("partition {} was not restored{}", step.request.partition(),
                                 data.last_sequence() == 0 ? " and has no data" : ""));
  }
  for (const v1::Cluster* view : views) {
    if (!view->data().used() || LastCommitOf(view->data()) <= LastCommitOf(data)) continue;
    losses.push_back(Printable(fmt::format("partition {}: broker {} has newer data, up to commit {}",
                                           step.request.partition(), view->seen_by(), view->data().last_sequence())));
  }
  return losses;
}

}  // namespace

bool HaveReadEtcd(const std::vector<ClusterAnswer>& answers) {
  for (const PartitionViews& views : ViewsByPartition(answers)) {
    for (const v1::Cluster* view : views) {
      if (view->data().state() == v1::ClusterData::STATE_UNSPECIFIED) return false;
    }
  }
  return true;
}

bool AllPartitionsLed(const std::vector<ClusterAnswer>& answers) {
  const std::vector<PartitionViews> all = ViewsByPartition(answers);
  return std::all_of(all.begin(), all.end(), AnySeesLeader);
}

absl::StatusOr<std::vector<Beginning>> PlanResume(CommandContext& context, const std::vector<ClusterAnswer>& answers,
                                                  bool accept_loss) {
  std::vector<Beginning> plan;
  bool loses = false;
  const std::vector<PartitionViews> all = ViewsByPartition(answers);
  for (size_t partition = 0; partition < all.size(); ++partition) {
    const PartitionViews& views = all[partition];
    ASSIGN_OR_RETURN(const std::string restored, RestoredBroker(views));
    if (restored.empty() && (AnySeesLeader(views) || std::any_of(views.begin(), views.end(), CanBeElected))) continue;
    v1::BeginClusterRequest request;
    request.set_kind(v1::BeginClusterRequest::KIND_ANEW);
    request.set_accept_loss(true);
    ASSIGN_OR_RETURN(const std::vector<Beginning> steps,
                     PlanBeginning(answers, request, static_cast<int>(partition), restored));
    const Beginning& step = plan.emplace_back(steps.front());
    if (restored.empty() && step.beginner.cluster.data().state() == v1::ClusterData::STATE_RECORD_LOST &&
        step.beginner.cluster.data().used()) {
      return absl::FailedPreconditionError(fmt::format(
          "partition {0} still has its data; first run: penstock cluster rebuild --partition {0}", partition));
    }
    std::vector<std::string> losses = LossesOf(step, views);
    losses.push_back(BetterBackup(context, answers, step));
    std::erase(losses, "");
    for (const std::string& loss : losses) context.Note(loss);
    loses |= !losses.empty();
  }
  if (!loses || accept_loss) return plan;
  return absl::FailedPreconditionError(
      "the cluster was not resumed. Stop the brokers and restore what is missing, or add --accept-loss to continue "
      "without it");
}

absl::Status CheckBackupsBeforeBegin(CommandContext& context, const std::vector<ClusterAnswer>& answers,
                                     const std::vector<Beginning>& plan) {
  const bool after_restore = std::any_of(plan.begin(), plan.end(),
                                         [](const Beginning& step) { return HasRestoredData(&step.beginner.cluster); });
  for (const Beginning& step : plan) {
    if (!after_restore && !step.request.accept_loss()) continue;
    const std::string better = BetterBackup(context, answers, step);
    const bool is_empty = step.beginner.cluster.data().last_sequence() == 0;
    if (is_empty && !better.empty()) {
      return absl::FailedPreconditionError(
          better + ". Restore that backup, or start without it: penstock cluster resume --accept-loss");
    }
    if (!better.empty()) context.Note(better);
    if (!is_empty || !after_restore) continue;
    const std::string missing = fmt::format("partition {} was not restored", step.request.partition());
    if (!step.request.accept_loss()) {
      return absl::FailedPreconditionError(missing +
                                           ". Restore it, or start it empty: penstock cluster resume --accept-loss");
    }
    context.Note(missing + ", and starts empty");
  }
  return absl::OkStatus();
}

}  // namespace penstock::cli
