#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "absl/time/clock.h"
#include "client/cli/cluster_choice.h"
#include "client/cli/cluster_resume.h"
#include "client/cli/cluster_text.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "common/leader_search.h"
#include "common/status_details.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

// A broker answers from memory, so one that takes longer stands still.
constexpr absl::Duration kOwnViewTime = absl::Seconds(3);
constexpr absl::Duration kResumeTimeout = absl::Minutes(1);
constexpr absl::Duration kResumePollInterval = absl::Milliseconds(200);

absl::StatusOr<std::unique_ptr<Connection>> ConnectTo(const CommandContext& context, const std::string& endpoint) {
  ClientOptions options = context.MakeClientOptions();
  options.broker = endpoint;
  return Connection::Open(options, context.broker_version);
}

// What another broker reports about one partition. Absent: it does not respond.
std::optional<v1::Cluster> AskOwnView(const CommandContext& context, const v1::ClusterBroker& broker, int partition) {
  const auto connection = ConnectTo(context, broker.endpoint());
  if (!connection.ok()) return std::nullopt;
  v1::GetClusterRequest request;
  request.set_own_view(true);
  const auto response = (*connection)->Call(&ClusterStub::GetCluster, request, kOwnViewTime);
  if (!response.ok() || response->cluster().seen_by() != broker.name()) return std::nullopt;
  const v1::Cluster& view = response->cluster();
  if (partition < view.partitions_size()) return view.partitions(partition);
  return partition == 0 ? std::optional(view) : std::nullopt;
}

// Only a leader hears from the other brokers. If none can lead, the operator needs to know which data is left.
void AddRunningBrokers(const CommandContext& context, v1::Cluster* cluster) {
  const bool divided = !cluster->partitions().empty();
  for (int number = 0; number < std::max(cluster->partitions_size(), 1); ++number) {
    v1::Cluster& partition = divided ? *cluster->mutable_partitions(number) : *cluster;
    if (IsLed(partition) || partition.data().last_sequence() >= partition.commit_sequence()) continue;
    for (v1::ClusterBroker& broker : *partition.mutable_brokers()) {
      const auto view = broker.name() == partition.seen_by() ? partition : AskOwnView(context, broker, number);
      if (!view) continue;
      if (broker.role() == v1::ClusterBroker::ROLE_UNSPECIFIED) broker.set_role(v1::ClusterBroker::ROLE_WAITS);
      cluster->add_notices(fmt::format(
          "{}broker {} is running, and has {} of {} commits", divided ? fmt::format("partition {}: ", number) : "",
          broker.name(), FormatCount(view->data().last_sequence()), FormatCount(partition.commit_sequence())));
    }
  }
}

absl::StatusOr<int> ShowCluster(CommandContext& context, const v1::GetClusterRequest& request) {
  ASSIGN_OR_RETURN(const v1::GetClusterResponse response, Call(context, &ClusterStub::GetCluster, request));
  v1::Cluster cluster = response.cluster();
  if (!request.own_view()) AddRunningBrokers(context, &cluster);
  RETURN_IF_ERROR(PrintMessage(context, cluster, cluster.leader(),
                               [&] { return ClusterReport(cluster, context.Now(), context.MakeTableOptions()); }));
  return cluster.problems().empty() ? kExitOk : kExitFailed;
}

// Asks the brokers of --endpoint. Each has to answer, since it may be the one with the data. A rebuild also asks those
// that they know of, and judges itself whether enough answer.
absl::StatusOr<std::vector<ClusterAnswer>> AskBrokers(CommandContext& context, bool rebuilds) {
  ASSIGN_OR_RETURN(std::vector<std::string> endpoints, SplitBrokers(context.globals.endpoint));
  std::vector<ClusterAnswer> answers;
  std::vector<absl::Status> failures;
  std::set<std::string> names;
  v1::GetClusterRequest request;
  request.set_own_view(true);
  for (size_t i = 0; i < endpoints.size(); ++i) {
    ASSIGN_OR_RETURN(const auto broker, ConnectTo(context, endpoints[i]));
    const auto response =
        broker->Call(&ClusterStub::GetCluster, request, context.globals.timeout.value_or(kOwnViewTime));
    if (!response.ok() && !rebuilds) {
      return absl::Status(response.status().code(), std::string(response.status().message()) +
                                                        (endpoints.size() > 1 ? "; or remove it from --endpoint" : ""));
    }
    if (!response.ok()) {
      failures.push_back(response.status());
      continue;
    }
    if (const std::string& name = response->cluster().seen_by(); !names.insert(name).second) {
      if (rebuilds) continue;  // one broker may be known by two addresses
      return absl::FailedPreconditionError(
          fmt::format("two brokers are named {}; give each a unique cluster.broker_name", name));
    }
    answers.push_back({endpoints[i], response->cluster()});
    for (const v1::ClusterBroker& known : response->cluster().brokers()) {
      const bool is_new =
          !names.contains(known.name()) && std::count(endpoints.begin(), endpoints.end(), known.endpoint()) == 0;
      if (rebuilds && is_new) endpoints.push_back(known.endpoint());
    }
  }
  if (answers.empty()) return failures.front();
  for (const absl::Status& failure : failures) context.Note(std::string(failure.message()));
  return answers;
}

absl::Status ValidateStep(CommandContext& context, const Beginning& step) {
  ASSIGN_OR_RETURN(const auto broker, ConnectTo(context, step.beginner.endpoint));
  v1::BeginClusterRequest request = step.request;
  request.set_validate_only(true);
  return broker->Call(&ClusterStub::BeginCluster, request).status();
}

absl::Status ValidatePlan(CommandContext& context, const std::vector<Beginning>& plan) {
  if (plan.size() == 1) return absl::OkStatus();
  for (const Beginning& step : plan) {
    RETURN_IF_ERROR(Annotate(ValidateStep(context, step),
                             fmt::format("no partition was changed: partition {}", step.request.partition())));
  }
  return absl::OkStatus();
}

absl::Status ApplyPlan(CommandContext& context, const std::vector<ClusterAnswer>& answers,
                       const std::vector<Beginning>& plan, std::string_view verb) {
  RETURN_IF_ERROR(ValidatePlan(context, plan));
  v1::Cluster all = answers.front().cluster;
  const bool divided = !all.partitions().empty();
  std::string text;
  for (const Beginning& one : plan) {
    ASSIGN_OR_RETURN(const auto broker, ConnectTo(context, one.beginner.endpoint));
    const auto response = broker->Call(&ClusterStub::BeginCluster, one.request);
    const uint32_t partition = one.request.partition();
    const std::string what = divided ? fmt::format("partition {}", partition) : "cluster " + all.name();
    if (!response.ok() && plan.size() > 1) {
      context.Note(
          fmt::format("interrupted after {} of {} partitions. Repeat the command to complete it. To revert a change of "
                      "cluster.partitions, restart all brokers with the old value and repeat the command",
                      &one - plan.data(), plan.size()));
    }
    if (!response.ok()) return divided ? Annotate(response.status(), what) : response.status();
    for (const std::string& problem : response->cluster().problems()) {
      if (problem.find(" is misplaced: ") != std::string::npos) context.Note("warning: " + Printable(problem));
    }
    const v1::ClusterData& data = one.beginner.cluster.data();
    text += Printable(fmt::format("{} {}: {} is the leader{}", what, verb, response->cluster().leader(),
                                  data.used() && data.last_sequence() > 0
                                      ? ", with its data up to commit " + FormatCount(data.last_sequence())
                                  : divided || one.request.accept_loss() ? ", without data"
                                                                         : "")) +
            "\n";
    auto partitions = std::move(*all.mutable_partitions());
    if (partition == 0) all = response->cluster();
    if (divided) partitions[static_cast<int>(partition)] = response->cluster();
    *all.mutable_partitions() = std::move(partitions);
  }
  return PrintMessage(context, all, all.leader(), [&] { return text; });
}

// --accept-loss gives up the data of brokers that are lost, not that of running brokers which --endpoint omits.
absl::Status CheckOmittedBrokers(CommandContext& context, const std::vector<ClusterAnswer>& answers,
                                 const Beginning& step) {
  if (step.request.kind() != v1::BeginClusterRequest::KIND_ANEW || !step.request.accept_loss()) return absl::OkStatus();
  const v1::Cluster& chosen = step.beginner.cluster;
  const bool is_empty = chosen.data().last_sequence() == 0;
  // Restored or foreign data is meant to replace the cluster's.
  if (IsLed(chosen) || (!is_empty && chosen.data().state() != v1::ClusterData::STATE_FITS)) return absl::OkStatus();
  const auto position = [](const v1::ClusterData& data) { return std::pair(data.last_epoch(), data.last_sequence()); };
  for (const v1::ClusterBroker& broker : chosen.brokers()) {
    const auto is_it = [&](const ClusterAnswer& answer) { return answer.cluster.seen_by() == broker.name(); };
    if (std::ranges::any_of(answers, is_it)) continue;
    const auto view = AskOwnView(context, broker, static_cast<int>(step.request.partition()));
    if (!view && is_empty) {
      context.Note(Printable(fmt::format("warning: broker {} has no data, and broker {}, which may have some, is down",
                                         chosen.seen_by(), broker.name())));
    }
    if (!view || position(view->data()) <= position(chosen.data()) || (view->data().corrupt() && !is_empty)) continue;
    return absl::FailedPreconditionError(fmt::format(
        "broker {} is running and has newer data than {}. Add {} to --endpoint; to discard its data, stop it",
        broker.name(), chosen.seen_by(), broker.endpoint()));
  }
  return absl::OkStatus();
}

absl::Status BeginOn(CommandContext& context, const v1::BeginClusterRequest& request, std::optional<int> only,
                     const std::string& from = "") {
  const bool rebuilds = request.kind() == v1::BeginClusterRequest::KIND_REBUILD;
  ASSIGN_OR_RETURN(const std::vector<ClusterAnswer> answers, AskBrokers(context, rebuilds));
  ASSIGN_OR_RETURN(const std::vector<Beginning> plan, PlanBeginning(answers, request, only, from));
  RETURN_IF_ERROR(CheckBackupsBeforeBegin(context, answers, plan));
  for (const Beginning& step : plan) RETURN_IF_ERROR(CheckOmittedBrokers(context, answers, step));
  return ApplyPlan(context, answers, plan, rebuilds ? "rebuilt" : "bootstrapped");
}

// Waits until all brokers of --endpoint respond and `is_ready` accepts their views.
absl::Status AwaitBrokers(CommandContext& context, bool (*is_ready)(const std::vector<ClusterAnswer>&),
                          const std::string& otherwise) {
  const absl::Duration deadline = ElapsedNow() + context.globals.timeout.value_or(kResumeTimeout);
  while (true) {
    const auto answers = AskBrokers(context, /*rebuilds=*/false);
    if (answers.ok() && is_ready(*answers)) return absl::OkStatus();
    absl::Status status =
        answers.ok() ? absl::UnavailableError(otherwise + "; see penstock cluster status") : answers.status();
    if (ElapsedNow() >= deadline || (!absl::IsUnavailable(status) && !absl::IsDeadlineExceeded(status))) return status;
    absl::SleepFor(kResumePollInterval);
  }
}

struct BeginArguments {
  bool anew = false;
  bool if_needed = false;
  bool accept_loss = false;
  std::optional<int> partition;
  std::string from;
};

void AddPartition(CLI::App& command, BeginArguments* arguments) {
  AddNumber(
      command, "--partition", [arguments](int number) { arguments->partition = number; }, 0, 15,
      "Apply only to this partition [all partitions that need it]");
}

absl::Status BeginIfNeeded(CommandContext& context, std::optional<int> only) {
  // An existing cluster may be in a rolling restart, so only the bootstrap itself needs every broker.
  ASSIGN_OR_RETURN(std::vector<ClusterAnswer> answers, AskBrokers(context, /*rebuilds=*/true));
  if (!IsBootstrapped(answers, only)) {
    const absl::Status status = BeginOn(context, v1::BeginClusterRequest(), only);
    if (!absl::IsFailedPrecondition(status) && !absl::IsAborted(status)) return status;
    // A concurrent command may have been first.
    ASSIGN_OR_RETURN(answers, AskBrokers(context, /*rebuilds=*/true));
    if (!IsBootstrapped(answers, only)) return status;
  }
  const v1::Cluster& cluster = answers.front().cluster;
  const std::string what = only ? fmt::format("partition {}", *only) : "cluster " + Printable(cluster.name());
  return PrintMessage(context, cluster, cluster.leader(), [&] { return what + " is already bootstrapped\n"; });
}

absl::Status BeginCluster(CommandContext& context, const BeginArguments& arguments) {
  if (arguments.accept_loss && !arguments.anew) return absl::InvalidArgumentError("--accept-loss requires --anew");
  if (arguments.if_needed && arguments.anew)
    return absl::InvalidArgumentError("--if-needed cannot be combined with --anew");
  if (arguments.if_needed) return BeginIfNeeded(context, arguments.partition);
  v1::BeginClusterRequest request;
  if (arguments.anew) request.set_kind(v1::BeginClusterRequest::KIND_ANEW);
  request.set_accept_loss(arguments.accept_loss);
  return BeginOn(context, request, arguments.partition);
}

absl::Status ResumeCluster(CommandContext& context, const BeginArguments& arguments) {
  RETURN_IF_ERROR(AwaitBrokers(context, HaveReadEtcd, "a broker cannot reach etcd"));
  // Brokers that --endpoint omits may have backups too.
  ASSIGN_OR_RETURN(const std::vector<ClusterAnswer> answers, AskBrokers(context, /*rebuilds=*/true));
  ASSIGN_OR_RETURN(const std::vector<Beginning> plan, PlanResume(context, answers, arguments.accept_loss));
  if (plan.empty()) context.Note("no partition needs to be resumed");
  RETURN_IF_ERROR(ApplyPlan(context, answers, plan, "resumed"));
  return AwaitBrokers(context, AllPartitionsLed, "a partition has no leader");
}

absl::Status RebuildCluster(CommandContext& context, const BeginArguments& arguments) {
  v1::BeginClusterRequest request;
  request.set_kind(v1::BeginClusterRequest::KIND_REBUILD);
  request.set_accept_loss(arguments.accept_loss);
  if (!arguments.from.empty() && !arguments.accept_loss)
    return absl::InvalidArgumentError("--from requires --accept-loss");
  return BeginOn(context, request, arguments.partition, arguments.from);
}

struct SalvageArguments {
  std::string broker;
  bool accept_loss = false;
  std::optional<int> partition;
};

absl::Status SalvageCluster(CommandContext& context, const SalvageArguments& arguments) {
  if (!arguments.accept_loss) {
    return absl::InvalidArgumentError("salvaging loses the tasks that the broker cannot read; add --accept-loss");
  }
  // As in a rebuild, some brokers are expected to be down.
  ASSIGN_OR_RETURN(const std::vector<ClusterAnswer> answers, AskBrokers(context, /*rebuilds=*/true));
  const auto named = std::find_if(answers.begin(), answers.end(), [&](const ClusterAnswer& answer) {
    return answer.cluster.seen_by() == arguments.broker;
  });
  if (named == answers.end()) {
    return absl::NotFoundError(
        fmt::format("no broker named {} responds; start it, and add its address to --endpoint", arguments.broker));
  }
  if (!arguments.partition && !named->cluster.partitions().empty()) {
    return absl::InvalidArgumentError("--accept-loss applies to one partition at a time; add --partition");
  }
  const int partition = arguments.partition.value_or(0);
  if (partition >= std::max(named->cluster.partitions_size(), 1)) {
    return absl::InvalidArgumentError(fmt::format("--partition: the cluster has no partition {}", partition));
  }
  v1::BeginClusterRequest request;
  request.set_kind(v1::BeginClusterRequest::KIND_SALVAGE);
  request.set_accept_loss(true);
  request.set_partition(static_cast<uint32_t>(partition));
  ASSIGN_OR_RETURN(const auto broker, ConnectTo(context, named->endpoint));
  ASSIGN_OR_RETURN(const auto response, broker->Call(&ClusterStub::BeginCluster, request));
  return PrintMessage(context, response.cluster(), arguments.broker,
                      [&] { return "accepted the loss of corrupt data on " + Printable(arguments.broker) + "\n"; });
}

absl::Status CheckPartitions(CommandContext& context, const std::vector<std::string>& partitions) {
  v1::CheckPartitionsRequest request;
  for (const std::string& patterns : partitions) request.add_partitions(patterns);
  ASSIGN_OR_RETURN(const auto response, Call(context, &ClusterStub::CheckPartitions, request));
  return PrintMessage(context, response, std::to_string(partitions.size() + 1), [&] {
    return fmt::format("{}: no stored data would move\n", CountOf(partitions.size() + 1, "partition"));
  });
}

absl::Status HandOverCluster(CommandContext& context, const v1::HandOverClusterRequest& request) {
  ASSIGN_OR_RETURN(const auto response, Call(context, &ClusterStub::HandOverCluster, request));
  return PrintMessage(context, response, response.leader(),
                      [&] { return Printable(response.leader()) + " is the leader\n"; });
}

absl::Status LowerCopies(CommandContext& context, const v1::LowerCopiesRequest& request) {
  ASSIGN_OR_RETURN(const auto response, Call(context, &ClusterStub::LowerCopies, request));
  return PrintMessage(context, response, std::to_string(request.copies()), [&] {
    return fmt::format("commits require {} {} until more brokers are in sync\n", request.copies(),
                       request.copies() == 1 ? "replica" : "replicas");
  });
}

}  // namespace

void AddClusterCommands(const CommandGroup& root) {
  const CommandGroup group =
      root.AddGroup("cluster", "Manage a high-availability cluster: replication, failover and recovery",
                    "penstock cluster begin\npenstock cluster status\npenstock cluster lead b");

  auto [status, shown] =
      group.Add("status", "Show the leader, replication lag and problems, even if there is no leader",
                "penstock cluster status", ShowCluster);
  status.add_flag_callback(
      "--own-view", [request = &shown] { request->set_own_view(true); },
      "Show the view of the first broker that responds instead of the leader's");

  auto [begin, begun] = group.Add("begin", "Bootstrap the cluster, keeping the data of the broker that has any",
                                  "penstock cluster begin\n"
                                  "penstock cluster begin --anew --accept-loss     # after a repair",
                                  BeginCluster);
  begin.add_flag("--if-needed", begun.if_needed, "Succeed without changes if the cluster is already bootstrapped");
  begin.add_flag("--anew", begun.anew,
                 "Bootstrap a leaderless cluster again from the newest data of the brokers in --endpoint");
  begin.add_flag("--accept-loss", begun.accept_loss,
                 "Continue even if acknowledged commits are missing (requires --anew)");
  AddPartition(begin, &begun);

  auto [resume, resumed] = group.Add("resume", "Start all partitions of the cluster from a restored backup",
                                     "penstock cluster resume", ResumeCluster);
  resume.add_flag("--accept-loss", resumed.accept_loss,
                  "Continue even if a partition was not restored, or newer data exists");

  auto [lead, handed] = group.Add("lead", "Transfer leadership to another broker without interrupting running tasks",
                                  "penstock cluster lead b\n"
                                  "penstock cluster lead            # any broker that is in sync",
                                  HandOverCluster);
  AddField(lead, &handed, "BROKER", "broker", "Name of the new leader");
  AddField(lead, &handed, "--partition NUMBER", "partition", "Transfer this partition, if the cluster has several", 0,
           15);

  group.AddForEach(
      "drain", "Keep leadership off brokers until they are undrained; they remain replicas", "penstock cluster drain c",
      "BROKER", "One or more broker names", &ClusterStub::DrainBroker,
      [](const auto& request, const auto&) { return "broker " + Printable(request.broker()) + " drained"; });
  const auto undrain = group.AddForEach(
      "undrain", "Let drained brokers lead again", "penstock cluster undrain c", "BROKER", "One or more broker names",
      &ClusterStub::DrainBroker,
      [](const auto& request, const auto&) { return "broker " + Printable(request.broker()) + " undrained"; });
  undrain.arguments.set_undo(true);

  group.AddForEach("forget", "Remove decommissioned brokers from the cluster", "penstock cluster forget c", "BROKER",
                   "One or more broker names", &ClusterStub::ForgetBroker, [](const auto& request, const auto&) {
                     return "broker " + Printable(request.broker()) + " removed";
                   });

  auto [copies, lowered] = group.Add("copies", "Accept writes with fewer replicas while brokers are down",
                                     "penstock cluster copies 1", LowerCopies);
  AddField(copies, &lowered, "NUMBER", "copies", "Number of replicas that must store each commit", 1, 9)->required();

  auto [rebuild, rebuilt] =
      group.Add("rebuild", "Rebuild cluster metadata from the newest broker log after etcd data loss",
                "penstock cluster rebuild", RebuildCluster);
  rebuild.add_flag("--accept-loss", rebuilt.accept_loss, "Continue even if too few brokers respond");
  rebuild.add_option("--from", rebuilt.from, "Keep this broker's commits (requires --accept-loss)")
      ->type_name("BROKER");
  AddPartition(rebuild, &rebuilt);

  auto [salvage, salvaged] =
      group.Add("salvage", "Let a corrupt broker become the leader when no intact replica can be recovered",
                "penstock cluster salvage a --accept-loss", SalvageCluster);
  salvage.add_option("BROKER", salvaged.broker, "The corrupt broker's name")->type_name("BROKER")->required();
  salvage.add_flag("--accept-loss", salvaged.accept_loss, "Confirm that unreadable tasks are lost");
  AddNumber(
      salvage, "--partition", [arguments = &salvaged](int number) { arguments->partition = number; }, 0, 15,
      "Transfer this partition, if the cluster has several");

  auto [check, checked] =
      group.Add("check-partitions", "Validate a new value of cluster.partitions without applying it",
                "penstock cluster check-partitions 'mail.* sms' 'reports.*'", CheckPartitions);
  AddNames(check, "PATTERNS", &checked,
           "Queue patterns, one argument per partition starting at 1; omit for a single partition")
      ->required(false);
}

}  // namespace penstock::cli
