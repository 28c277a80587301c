// The methods of PartitionKeeper that report findings about the broker, its storage, its backups and its cluster.

#include "broker/server/partition_findings.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "broker/api/access/withhold_cluster.h"
#include "broker/cluster/health/redundancy.h"
#include "broker/server/partition_keeper.h"
#include "common/text.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr findings::Subject kClusterSubject = {v1::Finding::KIND_CLUSTER};
constexpr findings::Subject kBackupSubject = {v1::Finding::KIND_BACKUP};

void AddDamage(std::vector<std::string> damage, bool in_cluster, findings::Findings* findings) {
  if (in_cluster) std::erase_if(damage, IsStoreFile);  // the member reports those
  if (damage.empty()) return;
  constexpr size_t kNamed = 3;
  std::string files;
  for (size_t i = 0; i < std::min(damage.size(), kNamed); ++i) files += (i == 0 ? "" : "; ") + damage[i];
  if (damage.size() > kNamed) files += fmt::format("; and {} more, see the broker's log", damage.size() - kNamed);
  findings->Problem("data-corrupt", {},
                    fmt::format("stored files are corrupt: {}. {}", files,
                                in_cluster ? "They are logs retained for point-in-time recovery; create a new backup"
                                           : "Keep a copy of the data directory, then restore a backup, or recover "
                                             "the readable data: penstock-broker --repair"),
                    in_cluster ? "penstock backup create" : "penstock backup list");
}

// Empty unless the system clock was changed recently.
std::string ClockNotice(const ClockFigures& clock) {
  constexpr absl::Duration kWorthTelling = absl::Hours(1);
  auto by = [](absl::Duration ahead) {
    return fmt::format("{} {}", penstock::FormatDuration(absl::AbsDuration(ahead)),
                       ahead > absl::ZeroDuration() ? "ahead" : "back");
  };
  if (clock.ahead != absl::ZeroDuration()) {
    return fmt::format("the system clock jumped {}; if the change persists, schedules and run times will follow it",
                       by(clock.ahead));
  }
  if (clock.times_set == 0 || clock.since_set > kWorthTelling) return "";
  return fmt::format(
      "the system clock was set {}, {} ago; schedules and run times follow it, delays and retries are unaffected",
      by(clock.set_by), penstock::FormatDuration(clock.since_set));
}

// `own`: this broker's problems, which the cluster's view repeats up to a second later.
void AddClusterFindings(const v1::Cluster& cluster, const std::vector<v1::Finding>& own, findings::Findings* findings) {
  for (const std::string& problem : cluster.problems()) {
    if (std::ranges::contains(own, problem, &v1::Finding::cause)) continue;
    const bool is_hidden = NamesQueues(problem) && !findings->MayRead(kAllQueues);
    if (!is_hidden) findings->Problem("cluster", kClusterSubject, problem, "penstock cluster status");
  }
  for (const std::string& notice : cluster.notices()) {
    if (notice.contains(health::kSharedMachinePhrase)) {
      findings->Notice("shared-machine", kClusterSubject, notice, "penstock cluster status");
    }
    // Followers reject invalid tokens without asking the leader.
    if (notice.contains(kDeniedCallsPhrase) && !notice.starts_with(fmt::format("broker {}: ", cluster.seen_by()))) {
      AddAccessNotice(notice, findings);
    }
  }
}

// Directories are often named after a team or a customer.
bool MaySeeBackupDirectories(const findings::Findings& findings) {
  return Allows(findings.pass(), Right::kAdminister, kAllQueues);
}

// `partition`: absent unless the cluster has several.
void AddCorruptBackup(const CorruptBackup& backup, std::optional<uint8_t> partition, findings::Findings* findings) {
  if (!MaySeeBackupDirectories(*findings)) {
    return findings->Problem("backup-corrupt", kBackupSubject, fmt::format("backup {} is corrupt", backup.id),
                             "penstock backup list");
  }
  std::string command = fmt::format("penstock backup delete {}", backup.id);
  if (backup.folder != "default") command += " --folder=" + backup.folder;
  if (partition) command += fmt::format(" --partition {}", *partition);
  if (!backup.broker.empty()) command += " --on " + backup.broker;
  findings->Problem("backup-corrupt", {v1::Finding::KIND_BACKUP, backup.folder},
                    fmt::format("backup {}{} is corrupt; create a new backup, then delete this one", backup.id,
                                backup.broker.empty() ? "" : " on broker " + backup.broker),
                    std::move(command));
}

void AddBackupFindings(const BackupFigures& backups, std::optional<uint8_t> partition, findings::Findings* findings) {
  for (const CorruptBackup& backup : backups.corrupt) AddCorruptBackup(backup, partition, findings);
  if (!backups.failure.empty()) {
    findings->Problem("backup-failed", kBackupSubject,
                      MaySeeBackupDirectories(*findings) ? backups.failure : "the last backup failed",
                      "penstock backup create");
  }
  if (std::string offsite = backups.freshness.OffsiteProblem(); !offsite.empty()) {
    findings->Add(backups.freshness.offsite == 0 ? v1::Finding::SEVERITY_NOTICE : v1::Finding::SEVERITY_PROBLEM,
                  "offsite-copy", kBackupSubject, std::move(offsite), "penstock backup list");
  }
}

}  // namespace

void AddAccessNotice(std::string line, findings::Findings* findings) {
  if (!findings->MayAudit()) return;
  if (line.contains(kIssuerKeysPhrase)) {
    return findings->Notice("issuer-unreachable", {}, std::move(line), "penstock-broker --check-config");
  }
  findings->Notice("calls-denied", {}, std::move(line), "penstock audit");
}

void PartitionKeeper::AddFindings(findings::Findings* findings) const {
  const auto view = cluster_ != nullptr ? cluster_->figures().view : nullptr;
  std::vector<v1::Finding> own = WatchedProblems();
  for (v1::Finding& problem : own) {
    if (view != nullptr) problem.set_cause(fmt::format("broker {}: {}", view->cluster.seen_by(), problem.cause()));
    findings->Problem(problem.code(), {problem.kind(), problem.subject()}, problem.cause(), problem.command());
  }
  if (view != nullptr) AddClusterFindings(view->cluster, own, findings);
  AddStorageFindings(findings);
  const bool is_divided = options_.cluster.on() && options_.cluster.placement().divided();
  AddBackupFindings(ReadBackups(), is_divided ? std::optional(partition_.number()) : std::nullopt, findings);
  host_.AddNotices(findings);
  if (std::string notice = ClockNotice(partition_.clock().figures()); !notice.empty()) {
    findings->Notice("clock-changed", {}, std::move(notice), "timedatectl status");
  }
}

void PartitionKeeper::AddStorageFindings(findings::Findings* findings) const {
  const std::shared_ptr<Engine> engine = partition_.door().Get();
  if (engine == nullptr && cluster_ == nullptr) {
    findings->Problem("storage-failed", {}, "the storage rejects writes; see the broker's log",
                      "journalctl -u penstock-broker");
  }
  if (const uint64_t unreadable = engine != nullptr ? engine->unreadable_records() : 0; unreadable > 0) {
    findings->Problem("data-corrupt", {},
                      fmt::format("stored data is corrupt: {} records have been unreadable since startup, and their "
                                  "tasks will not run; the broker's log lists them (\"record unreadable\")",
                                  unreadable),
                      "penstock backup list");
  }
  MutexLock lock(mu_);
  if (!partition_.paused().ok()) {
    findings->Problem("inspection-mode", {}, std::string(partition_.paused().message()), "penstock queue list");
  } else if (!enqueues_refused_.ok()) {
    findings->Problem("disk-full", {}, "enqueues are rejected: " + std::string(enqueues_refused_.message()),
                      "penstock queue list");
  }
  if (storage_.stalled) {
    findings->Problem("disk-slow", {},
                      "the disk is too slow: writes are waiting for compaction; move the data directory to a faster "
                      "disk, or reduce the enqueue rate",
                      "penstock top");
  }
}

std::vector<v1::Finding> PartitionKeeper::WatchedProblems() const {
  findings::Findings problems(nullptr);
  host_.AddProblems(&problems);
  if (scrubber_ != nullptr) AddDamage(scrubber_->figures().damage, cluster_ != nullptr, &problems);
  if (std::string obstacle = ReadBackups().obstacle; !obstacle.empty()) {
    problems.Problem("backup-failed", kBackupSubject, std::move(obstacle), "penstock backup create");
  }
  return problems.Take();
}

void PartitionKeeper::ReportProblemsToCluster() {
  std::vector<std::string> causes;
  for (const v1::Finding& problem : WatchedProblems()) causes.push_back(problem.cause());
  cluster_->SetWarnings(std::move(causes));
}

}  // namespace penstock::broker
