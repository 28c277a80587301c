#include "broker/server/partition_keeper.h"

#include <algorithm>
#include <future>
#include <utility>

#include "broker/api/fields.h"
#include "broker/api/findings/verdict.h"
#include "broker/api/sign_out/revocation.h"
#include "broker/api/stats/recorder.h"
#include "broker/cluster/discard.h"
#include "broker/core/state/clock_note.h"
#include "broker/server/core_scrape.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "common/units.h"
#include "common/version.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// How often disk space, storage and rates are looked at.
constexpr absl::Duration kHousekeeping = absl::Seconds(1);
// An engine that ran for so long before it failed is started again soon; others after growing pauses.
constexpr absl::Duration kStable = absl::Seconds(30);
constexpr absl::Duration kPauseMax = absl::Seconds(5);

BrokerOptions OptionsOfPartition(BrokerOptions options, uint8_t number) {
  options.data_dir = FolderOfPartition(options.data_dir, number);
  options.core.partition = number;
  options.core.placement = options.cluster.placement();
  return options;
}

ApiOptions MakeApiOptions(const BrokerOptions& options, uint8_t partition) {
  ApiOptions api;
  api.limits = options.api;
  api.limits.message = options.grpc.receive_message_bytes_max;
  // These are the core's and the mailbox's, too.
  api.limits.concurrency = options.core.max_tasks_per_worker;
  api.limits.log = options.core.max_log_bytes_per_task;
  api.limits.held_back = options.mailbox.bytes;
  api.limits.placement = options.cluster.placement();
  api.limits.partition = partition;
  api.memory_bytes = options.grpc.memory_max;
  api.max_polls = options.core.max_polls;
  api.reads_waiting = options.reads;
  api.bulk.tenant_of = options.core.tenant_of;
  api.bulk.running_max = options.bulk_jobs;
  if (partition != 0) api.bulk.id_suffix = fmt::format("p{}", partition);
  api.audit = options.audit;
  api.limits_shown = ListLimits(options);
  api.version = kVersion;
  return api;
}

}  // namespace

PartitionKeeper::PartitionKeeper(const BrokerOptions& options, uint8_t number, Host& host)
    : options_(OptionsOfPartition(options, number)),
      host_(host),
      partition_(options_, tickets_, [this](const absl::Status& status) { OnEngineFailure(status); }),
      pause_(kHousekeeping) {}

// --- start and stop ---

absl::Status PartitionKeeper::Open() {
  RETURN_IF_ERROR(partition_.OpenFolder());
  disk_guard_ = std::make_unique<DiskGuard>(partition_.folder()->path(), options_);
  absl::Status opened = partition_.OpenStore();
  // What an earlier broker has kept may be enough for this one to finish tasks.
  if (absl::IsResourceExhausted(opened) && disk_guard_->MakeRoom()) opened = partition_.OpenStore();
  return absl::IsResourceExhausted(opened) && DiscardIfPossible() ? partition_.OpenStore() : opened;
}

absl::Status PartitionKeeper::Prepare(std::shared_ptr<const AccessPolicy> access) {
  if (disk_guard_ != nullptr) partition_.AddStoreUser([this](Store* store) { disk_guard_->SetStore(store); });
  LookAtDisk();
  if (options_.cluster.on() && disk_guard_ != nullptr) {
    // A replica that cannot be read is repaired first, and checked before it leads.
    const absl::Status checked = partition_.CheckAccessControl(*partition_.store());
    if (absl::IsFailedPrecondition(checked)) return checked;
    const auto leave = [this] {
      host_.TellHealth();
      api_->LeaveEngine();
    };
    cluster_ =
        std::make_unique<ClusterKeeper>(options_, partition_,
                                        ClusterKeeper::Hooks{[this] { api_->EnterEngine(); }, leave, [this] { Wake(); },
                                                             [this] { return host_.ClusterState(); }});
  } else {
    RETURN_IF_ERROR(partition_.Lead());
  }
  ApiOptions api_options = MakeApiOptions(options_, partition_.number());
  if (cluster_ == nullptr) api_options.limits.placement = Placement();
  api_options.access = std::move(access);
  api_options.cluster = cluster_.get();
  api_options.limits.in_memory = partition_.folder() == nullptr;
  api_options.bulk.runs = partition_.paused().ok();
  api_options.record_stats = partition_.paused().ok();
  if (partition_.folder() != nullptr && !options_.backup.dir.empty() && partition_.paused().ok()) {
    backups_ = std::make_unique<BackupKeeper>(
        options_, *partition_.folder(), partition_.number(), [this] { ScrubNow(); },
        [this] { return partition_.integrity().health() != StoreHealth::kIntact; });
    partition_.AddStoreUser([this](Store* store) { backups_->SetStore(store); });
    api_options.backups = backups_.get();
  }
  if (cluster_ != nullptr) {
    cluster_backups_ = std::make_unique<backup::ClusterBackups>(
        options_.cluster, *partition_.folder(), partition_.number(), backups_.get(), [this] { return leads(); });
    api_options.backups = cluster_backups_.get();
  }
  if (disk_guard_ != nullptr) {
    scrubber_ = std::make_unique<Scrubber>(options_.storage.scrub_interval, options_.storage.scrub_rate);
    partition_.AddStoreUser([this](Store* store) {
      scrubber_->SetStore(store);
      // A replica may be replaced while it is closed.
      if (store == nullptr && cluster_ != nullptr) scrubber_->ClearFindings();
    });
  }
  api_ = std::make_unique<Api>(std::move(api_options), partition_.door(), tickets_, *this, partition_.clock());
  if (disk_guard_ != nullptr) {
    compaction_ = std::make_unique<CompactionKeeper>(
        options_, partition_, tickets_, cluster_.get(),
        CompactionKeeper::Hooks{[this] { Wake(); },
                                [this] { return backups_ != nullptr && backups_->figures().running; },
                                [this] { ScrubNow(); }});
    partition_.AddStoreUser([this](Store* store) { compaction_->SetStore(store); });
    api_->storage = compaction_.get();
  }
  if (partition_.leads()) api_->EnterEngine();
  // A restarted follower must recognize cookies and signed URLs from its first request on.
  if (cluster_ != nullptr && partition_.store() != nullptr) LookAtStore();
  return absl::OkStatus();
}

void PartitionKeeper::IncludeInBackups(PartitionKeeper& other) {
  if (backups_ == nullptr) return;
  backups_->AddReplica({other.backups_.get(), [&other] { return other.cluster_backups_->LeaderCommit(); }});
}

absl::Status PartitionKeeper::Start(LinkServer* link, int api_port) {
  if (cluster_ != nullptr) RETURN_IF_ERROR(cluster_->Start(*link, api_port));
  housekeeper_ = std::thread([this] { Housekeep(); });
  return absl::OkStatus();
}

void PartitionKeeper::StopWork() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  changed_.SignalAll();
  if (housekeeper_.joinable()) housekeeper_.join();
  if (cluster_ != nullptr) {
    // No leader hands over to a broker that has a warning.
    cluster_->SetWarnings({kStoppingWarning});
    // The followers may be shutting down at the same time.
    if (MaySaveStats() && !api_->recorder->Flush(/*even_if_idle=*/false) && !cluster_->HasQuorum()) {
      cluster_->AbandonCommit();
    }
    cluster_->Resign();
  }
  if (std::shared_ptr<Engine> engine = partition_.door().Get()) engine->StopDispatch();
  // Before the edge, whose calls they answer, and the store.
  if (cluster_backups_ != nullptr) cluster_backups_->Stop();
  if (backups_ != nullptr) backups_->Stop();
  if (compaction_ != nullptr) compaction_->SetStore(nullptr);
  if (scrubber_ != nullptr) scrubber_->Stop();
  if (disk_guard_ != nullptr) disk_guard_->Stop();
}

void PartitionKeeper::StopEngine() {
  if (api_ != nullptr) api_->StopReads();
  if (cluster_ == nullptr && MaySaveStats()) api_->recorder->Flush(/*even_if_idle=*/true);
  partition_.StopEngine();
  if (cluster_ != nullptr) cluster_->Stop();
}

void PartitionKeeper::Close() {
  api_.reset();
  partition_.Close();
}

// --- the housekeeper ---

void PartitionKeeper::OnEngineFailure(const absl::Status& status) {
  {
    MutexLock lock(mu_);
    // In a cluster the member says what has failed, if anything has.
    if (!absl::IsAborted(status)) engine_failure_ = status;
  }
  Wake();
}

void PartitionKeeper::Wake() {
  {
    MutexLock lock(mu_);
    woken_ = true;
  }
  changed_.SignalAll();
}

// Refuses enqueues below the watermark, so that completions still find room.
void PartitionKeeper::LookAtDisk() {
  Store::Health health;
  if (partition_.store() == nullptr) {
    health.status = absl::ResourceExhaustedError("the disk is full");
  } else {
    health = partition_.store()->GetHealth();
  }
  DiskSpace space;
  absl::Status refuse = disk_guard_ != nullptr ? disk_guard_->Judge(health, &space) : partition_.paused();
  if (cluster_ != nullptr) {
    const bool is_critical = space.free < options_.DiskWatermark(space.total) / 4;
    disk_level_ = disk_gauge_.Update(!refuse.ok(), is_critical, ToMicros(ElapsedNow()));
    cluster_->SetDiskLevel(disk_level_);
    refuse.Update(cluster_->replica_space());
  }
  bool turned;
  {
    MutexLock lock(mu_);
    turned = refuse.ok() != enqueues_refused_.ok();
    disk_ = space;
    ballast_bytes_ = disk_guard_ != nullptr ? disk_guard_->ballast_bytes() : 0;
    storage_ = health;
    enqueues_refused_ = refuse;
  }
  partition_.door().RefuseEnqueues(refuse);
  if (!turned || !partition_.paused().ok()) return;
  if (refuse.ok()) {
    LogFor("server").info("enqueues accepted again free={}", FormatSize(space.free));
  } else {
    LogFor("server").error("enqueues rejected reason=\"{}\"", ToStd(refuse.message()));
  }
}

// The space below the disk watermark is reserved for finishing tasks. Without a quorum, a write would block reads.
bool PartitionKeeper::MaySaveStats() const {
  return api_ != nullptr && partition_.leads() && health().ready && (cluster_ == nullptr || cluster_->HasQuorum());
}

void PartitionKeeper::LookAtIntegrity() {
  repair::Integrity& integrity = partition_.integrity();
  for (const std::string& finding : scrubber_->figures().damage) {
    if (IsStoreFile(finding)) integrity.Report(StoreHealth::kCorrupt, finding);
  }
  {
    MutexLock lock(mu_);
    if (repair::IsCorruption(storage_.status))
      integrity.Report(StoreHealth::kCorrupt, ToStd(storage_.status.message()));
  }
  if (disk_level_ < DiskLevel::kShort) return;
  const absl::Status freed = ClusterFolder(*partition_.folder()).FreeQuarantine();
  if (!freed.ok()) LogFor("cluster").error("cannot delete the quarantined store error=\"{}\"", ToStd(freed.message()));
}

void PartitionKeeper::LookAtStore() {
  if (partition_.integrity().health() != StoreHealth::kIntact && api_->signing_key.stored()) return;
  sign_out::Load(*api_, *partition_.store());
  api_->signing_key.Read(*partition_.store());
  // What cannot be read, the scrubber reports.
  const absl::StatusOr<ClockNote> clock = ReadClockNote(*partition_.store(), partition_.number());
  if (clock.ok()) partition_.door().SetRestingOffset(clock->offset);
}

void PartitionKeeper::Leave(const absl::Status& failure) {
  absl::Status reason = absl::IsResourceExhausted(failure)
                            ? LimitReached("disk.watermark", "the disk is full; free some space", kHousekeeping)
                            : OutcomeUnknown(failure);
  if (cluster_ != nullptr) reason = NotLeader(fmt::format("its storage failed: {}", ToStd(failure.message())), "");
  if (std::shared_ptr<Engine> engine = partition_.Refuse(std::move(reason))) {
    host_.TellHealth();
    // Streams and waits belong to the core that is gone: clients come again.
    partition_.Leave(std::move(engine), [this] { api_->LeaveEngine(); });
  }
  partition_.CloseStore();
  // An engine that failed while it stopped must not cause its successor to be stopped.
  MutexLock lock(mu_);
  engine_failure_ = absl::OkStatus();
}

absl::Status PartitionKeeper::Return() {
  if (disk_guard_ != nullptr && disk_guard_->MakeRoom()) {
    // At once: workers wait for their outcomes to be taken. Enqueues have to wait for real space.
    LookAtDisk();
  } else {
    DiscardIfPossible();
    // Not at once, and not again and again: a disk that is full stays so for a while.
    const absl::Duration now = ElapsedNow();
    pause_ = now - began_anew_ > kStable ? kHousekeeping : std::min(pause_ * 2, kPauseMax);
    MutexLock lock(mu_);
    for (absl::Duration left = pause_; !stopping_ && left > absl::ZeroDuration(); left = now + pause_ - ElapsedNow()) {
      changed_.WaitFor(mu_, left);
    }
  }
  began_anew_ = ElapsedNow();
  return Resume();
}

bool PartitionKeeper::DiscardIfPossible() {
  if (!options_.cluster.on() || partition_.folder() == nullptr || partition_.store() != nullptr) return false;
  const DataDir& data = *partition_.folder();
  // A copy that barely fits would fill the disk again.
  const uint64_t spare = options_.DiskWatermark(GetDiskSpace(data.path()).value_or(DiskSpace()).total) / 2;
  const absl::Status status = DiscardFullStore(data, options_.cluster, partition_.number(), spare);
  if (!status.ok()) {
    LogFor("cluster").warn("the disk is full, but the store is kept reason=\"{}\" partition={}",
                           ToStd(status.message()), partition_.number());
  }
  return status.ok();
}

absl::Status PartitionKeeper::Reopen() {
  LogFor("store").info("reopening the store to finish a compaction partition={}", partition_.number());
  Leave(absl::UnavailableError("it is reopening its store to finish a compaction"));
  return Resume();
}

absl::Status PartitionKeeper::Resume() {
  if (partition_.store() == nullptr) RETURN_IF_ERROR(partition_.OpenStore());
  if (cluster_ == nullptr) {
    RETURN_IF_ERROR(partition_.Lead());
    api_->EnterEngine();
  } else {
    Wake();  // the keeper joins the cluster again
  }
  LookAtDisk();  // enqueues may be taken again
  host_.TellHealth();
  return absl::OkStatus();
}

void PartitionKeeper::Housekeep() {
  while (true) {
    absl::Status failure;
    {
      MutexLock lock(mu_);
      if (!stopping_ && !woken_) changed_.WaitFor(mu_, kHousekeeping);
      if (stopping_) return;
      woken_ = false;
      failure = std::exchange(engine_failure_, absl::OkStatus());
    }
    if (disk_guard_ != nullptr) log_expiry_.Run(partition_.folder()->db_path(), options_.backup.keep_logs);
    const bool in_cluster = cluster_ != nullptr && partition_.store() != nullptr;
    if (failure.ok() && in_cluster) failure = cluster_->Look();
    if (failure.ok() && cluster_ == nullptr && partition_.store() != nullptr) {
      failure = CheckStoppedByFullDisk(*partition_.store());
    }
    if (failure.ok() && compaction_ != nullptr && compaction_->Tend()) failure = Reopen();
    if (failure.ok()) {
      LookAtDisk();
      if (in_cluster) LookAtIntegrity();
      host_.TellHealth();
      if (in_cluster) ReportProblemsToCluster();
      if (in_cluster && !partition_.leads()) {
        // A stream may have been let in just before the engine stopped.
        api_->calls.StopOpen();
        if (api_->router != nullptr) LookAtStore();
      }
      if (partition_.leads()) {
        api_->Housekeep();
        api_->recorder->Tick(MaySaveStats());
        // In a cluster, the signing key identifies the owner of a backup.
        if (backups_ != nullptr && partition_.number() == 0 && (!in_cluster || api_->signing_key.stored())) {
          backups_->CreateIfDue(ReadBackups().freshness);
        }
      }
      if (partition_.leads() || in_cluster) continue;
    }
    // The engine failed. A full disk heals by itself: start a new engine, the same way as at any start. Anything else
    // needs a new process.
    if (!failure.ok()) Leave(failure);
    if (!failure.ok() && !absl::IsResourceExhausted(failure)) return host_.GiveUp(failure);
    if (const absl::Status status = Return(); absl::IsResourceExhausted(status)) {
      LogFor("server").error("still no space error=\"{}\"", ToStd(status.message()));
    } else if (!status.ok()) {
      return host_.GiveUp(status);
    }
  }
}

// --- what others ask ---

v1::BrokerStatus PartitionKeeper::Read() const {
  v1::BrokerStatus figures = host_.ReadProcess();
  figures.set_data_dir(partition_.folder() != nullptr ? partition_.folder()->path() : "(memory)");
  if (std::shared_ptr<Engine> engine = partition_.door().Get()) {
    const CommitStats stats = engine->commit_stats();
    figures.set_commit_count(stats.commits);
    figures.set_sync_count(stats.syncs);
    SetDuration(ToMicros(stats.latency_p50), figures.mutable_commit_latency_p50());
    SetDuration(ToMicros(stats.latency_p99), figures.mutable_commit_latency_p99());
    figures.set_mailbox_bytes(engine->mailbox_bytes());
  }
  if (const auto view = cluster_ != nullptr ? cluster_->figures().view : nullptr) {
    *figures.mutable_cluster() = view->cluster;
  }
  MutexLock lock(mu_);
  figures.set_disk_free_bytes(disk_.free);
  figures.set_disk_watermark_bytes(
      partition_.folder() != nullptr && partition_.paused().ok() ? options_.DiskWatermark(disk_.total) : 0);
  figures.set_data_bytes(storage_.data_bytes);
  figures.set_enqueues_refused(!enqueues_refused_.ok());
  return figures;
}

BackupFigures PartitionKeeper::ReadBackups() const {
  if (backups_ == nullptr) return {};
  return cluster_backups_ != nullptr ? cluster_backups_->figures() : backups_->figures();
}

Health PartitionKeeper::health() const {
  if (const absl::Status refusal = partition_.door().refusal(); !refusal.ok()) {
    return {.ready = false,
            .reason = cluster_ != nullptr ? std::string(refusal.message()) : "the storage rejects writes"};
  }
  MutexLock lock(mu_);
  if (!enqueues_refused_.ok()) return {.ready = false, .reason = std::string(enqueues_refused_.message())};
  return {};
}

MetricsSnapshot PartitionKeeper::ReadMetrics() const {
  MetricsSnapshot snapshot;
  snapshot.follower = cluster_ != nullptr && !partition_.leads();
  if (!snapshot.follower) ScrapeCore(*api_, &snapshot);
  snapshot.elapsed = ElapsedNow();
  snapshot.wall = ToMicros(partition_.clock().Read().wall);
  snapshot.broker = Read();
  snapshot.findings = findings::Judge(*api_, snapshot.status.get(), nullptr).findings;
  if (const std::shared_ptr<Engine> engine = partition_.door().Get()) {
    snapshot.epoch = engine->epoch();
    snapshot.commits = engine->commit_stats();
  }
  snapshot.clock_set = partition_.clock().figures().times_set;
  snapshot.rejects = partition_.door().rejects();
  snapshot.streams = api_->output_counters.Read();
  snapshot.bulk = api_->bulk_jobs.figures();
  if (cluster_ != nullptr) snapshot.cluster = cluster_->figures();
  if (backups_ != nullptr) snapshot.backup = ReadBackups();
  if (scrubber_ != nullptr) snapshot.scrub = scrubber_->figures();
  MutexLock lock(mu_);
  snapshot.storage = storage_;
  snapshot.ballast_bytes = ballast_bytes_;
  return snapshot;
}

void PartitionKeeper::LookAtClock() {
  // A step applies its commands before its timers, so the caller's next request must not share the first step at the
  // new time. Any reply, including an error, ends the wait.
  const auto stepped = std::make_shared<std::promise<void>>();
  const std::future<void> done = stepped->get_future();
  Ask(api_->context.door, api_->context.tickets, ListSchedulesCommand{{}, "", 1}, kSmallCommandBytes,
      [stepped](const Reply&) { stepped->set_value(); });
  done.wait();
  api_->bulk_jobs.LookAtClock();
}

void PartitionKeeper::ScrubNow() {
  if (scrubber_ != nullptr) scrubber_->ScrubNow();
}

}  // namespace penstock::broker
