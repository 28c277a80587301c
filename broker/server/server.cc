#include "broker/server/server.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <thread>
#include <utility>
#include <vector>

#include "broker/api/fields.h"
#include "broker/http/http_server.h"
#include "broker/rpc/services.h"
#include "broker/server/access_watch.h"
#include "broker/server/backup_keeper.h"
#include "broker/server/broker_metrics.h"
#include "broker/server/certificate_watch.h"
#include "broker/server/cluster_keeper.h"
#include "broker/server/disk_guard.h"
#include "broker/server/partition.h"
#include "broker/server/process_usage.h"
#include "broker/server/scrubber.h"
#include "broker/server/self_probe.h"
#include "broker/server/web_edge.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "broker/storage/disk/storage_files.h"
#include "common/clock.h"
#include "common/config/loader.h"
#include "common/logging.h"
#include "common/service_manager.h"
#include "common/status.h"
#include "common/status_details.h"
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
// How often the broker asks itself whether it answers.
constexpr absl::Duration kProbeInterval = absl::Seconds(10);

// How long a scrape waits for the core's status.
constexpr std::chrono::seconds kStatusWait(2);
// The files that the broker opens beside its gRPC connections: the store's, and 128 for HTTP, logs, backups and scrubs.
const size_t kOtherFiles = static_cast<size_t>(RocksDbStoreOptions().open_files) + 128;

// Where files are too few for both ports, the web port gets up to a quarter of them.
size_t WebConnections(const BrokerOptions& options) {
  const size_t both = ConnectionsThatFit(options.grpc.connections_max + options.web.connections_max, kOtherFiles);
  return std::min(options.web.connections_max, std::max(both / 4, both - std::min(both, options.grpc.connections_max)));
}

GrpcServerOptions MakeGrpcOptions(const BrokerOptions& options, size_t web_connections) {
  GrpcServerOptions grpc = options.grpc;
  if (options.UsesTls()) grpc.tls = options.tls;
  grpc.reflection = options.ServesReflection();
  grpc.connections_max = ConnectionsThatFit(grpc.connections_max, kOtherFiles + web_connections);
  // Half of what the broker may use: the rest is the mailbox's, the store's and the core's.
  grpc.buffer_bytes_max = grpc.memory_max / 2;
  return grpc;
}

ApiOptions MakeApiOptions(const BrokerOptions& options) {
  ApiOptions api;
  api.limits = options.api;
  // These are the core's and the mailbox's, too.
  api.limits.queue_defaults = options.core.queue_defaults;
  api.limits.concurrency = options.core.max_tasks_per_worker;
  api.limits.log = options.core.max_log_bytes_per_task;
  api.limits.held_back = options.mailbox.bytes;
  api.reads_waiting = options.reads;
  api.bulk.running_max = options.bulk_jobs;
  api.audit = options.audit;
  api.limits_shown = ListLimits(options);
  api.version = kVersion;
  return api;
}

// One probe that fails must not be the last before the service manager loses its patience.
absl::Duration ProbeInterval() { return std::min(kProbeInterval, WatchdogPause() / 3); }

// Every file that cannot be read, each in words; of many the first ones.
std::string DamageProblem(const std::vector<std::string>& damage, bool in_cluster) {
  if (damage.empty()) return "";
  constexpr size_t kNamed = 3;
  std::string files;
  for (size_t i = 0; i < std::min(damage.size(), kNamed); ++i) files += (i == 0 ? "" : "; ") + damage[i];
  if (damage.size() > kNamed) files += fmt::format("; and {} more, see the broker's log", damage.size() - kNamed);
  return fmt::format("stored files are damaged: {}. {}", files,
                     in_cluster
                         ? "Stop that broker, move its data folder and its backups away, and start it: it gets a copy"
                         : "Keep a copy of the data folder, then restore a backup, or save what can be read: "
                           "penstock-broker --repair");
}

// What was done to the machine's clock, while it matters; empty: nothing.
std::string ClockNotice(const ClockFigures& clock) {
  constexpr absl::Duration kWorthTelling = absl::Hours(1);
  auto by = [](absl::Duration ahead) {
    return fmt::format("{} {}", penstock::FormatDuration(absl::AbsDuration(ahead)),
                       ahead > absl::ZeroDuration() ? "ahead" : "back");
  };
  if (clock.ahead != absl::ZeroDuration()) {
    return fmt::format("the machine's clock leapt {}; if it stays so, schedules and run times follow it",
                       by(clock.ahead));
  }
  if (clock.times_set == 0 || clock.since_set > kWorthTelling) return "";
  return fmt::format(
      "the machine's clock was set {}, {} ago; schedules and run times follow it, delays and retries go on",
      by(clock.set_by), penstock::FormatDuration(clock.since_set));
}

}  // namespace

struct Server::Parts : public BrokerFacts {
  explicit Parts(const BrokerOptions& broker_options)
      : options(broker_options),
        partition(options, tickets, [this](const absl::Status& status) { OnEngineFailure(status); }) {}

  // The data folder and the store in it.
  absl::Status Open();
  absl::Status Start();
  void Stop();

  void Housekeep();
  void LookAtDisk();
  // What grpc.health.v1 says.
  void TellHealth();
  // Takes the engine that has failed out of service, and closes its store.
  void Leave(const absl::Status& failure);
  // After Leave: waits unless the reserve makes room at once, then begins anew.
  absl::Status Return();
  void OnEngineFailure(const absl::Status& status);
  void Wake();
  // Ends Wait with this status, or that of an earlier call.
  void GiveUp(const absl::Status& status);

  v1::BrokerStatus Read() const override;
  Health GetHealth() const;
  // Those that do not depend on an engine.
  std::vector<std::string> WatchedProblems() const;
  // Why the broker is no use to anybody, though it runs; empty: it is.
  std::string Deafness() const;
  // Waits for the core's status, but not for long: without it the metrics of queues are missing.
  MetricsSnapshot ReadMetrics() const;

  const BrokerOptions options;
  TicketTable tickets;
  Partition partition;
  // One moment: for people, and to count from.
  absl::Time start_time;
  absl::Duration start_elapsed;

  std::unique_ptr<DiskGuard> disk_guard;          // null on a store of the caller's; of the housekeeper once that runs
  std::unique_ptr<BackupKeeper> backups;          // null: this broker makes none
  std::unique_ptr<Scrubber> scrubber;             // null: there are no files of its own
  std::unique_ptr<CertificateWatch> certificate;  // null: no TLS
  std::unique_ptr<CertificateWatch> cluster_certificate;
  std::unique_ptr<AccessWatch> access;     // null: no access file
  std::unique_ptr<ClusterKeeper> cluster;  // null: standalone
  std::unique_ptr<Api> api;
  std::unique_ptr<WebEdge> web;  // null: no web port
  std::string web_url;           // constant once a call can come
  std::shared_ptr<GrpcServer> rpc;
  BrokerMetrics metrics;
  std::unique_ptr<HttpServer> http;
  std::unique_ptr<SelfProbe> probe;  // null: this is not a process of its own
  std::thread housekeeper;
  // The housekeeper's: how long it waits before it begins anew, and when it did so last.
  absl::Duration pause = kHousekeeping;
  absl::Duration began_anew = -absl::InfiniteDuration();

  mutable Mutex mu;
  CondVar changed;
  bool stop_requested ABSL_GUARDED_BY(mu) = false;
  bool stopping ABSL_GUARDED_BY(mu) = false;
  bool woken ABSL_GUARDED_BY(mu) = false;           // the housekeeper is to look at once
  absl::Status engine_failure ABSL_GUARDED_BY(mu);  // to be handled by the housekeeper
  absl::Status fatal ABSL_GUARDED_BY(mu);
  DiskSpace disk ABSL_GUARDED_BY(mu);
  uint64_t ballast_bytes ABSL_GUARDED_BY(mu) = 0;
  Store::Health storage ABSL_GUARDED_BY(mu);
  absl::Status enqueues_refused ABSL_GUARDED_BY(mu);
  bool stopped = false;
};

// --- start and stop ---

absl::Status Server::Parts::Open() {
  RETURN_IF_ERROR(partition.OpenFolder());
  disk_guard = std::make_unique<DiskGuard>(partition.folder()->path(), options);
  const absl::Status opened = partition.OpenStore();
  // What an earlier broker has kept may be enough for this one to finish tasks.
  return absl::IsResourceExhausted(opened) && disk_guard->MakeRoom() ? partition.OpenStore() : opened;
}

absl::Status Server::Parts::Start() {
  start_time = WallNow();
  start_elapsed = ElapsedNow();
  if (disk_guard != nullptr) partition.AddStoreUser([this](Store* store) { disk_guard->SetStore(store); });
  LookAtDisk();
  if (options.cluster.on() && disk_guard != nullptr) {
    const auto leave = [this] {
      TellHealth();
      api->LeaveEngine();
    };
    cluster = std::make_unique<ClusterKeeper>(
        options, partition, ClusterKeeper::Hooks{[this] { api->EnterEngine(); }, leave, [this] { Wake(); }});
  } else {
    RETURN_IF_ERROR(partition.Lead());
  }
  ASSIGN_OR_RETURN(web, WebEdge::Open(options, WebConnections(options)));
  if (web != nullptr) web_url = web->url();
  const GrpcServerOptions grpc_options = MakeGrpcOptions(options, web != nullptr ? WebConnections(options) : 0);
  if (grpc_options.connections_max < options.grpc.connections_max) {
    LogFor("server").info("too few open files for limits.connections={}: connections={}", options.grpc.connections_max,
                          grpc_options.connections_max);
  }
  ApiOptions api_options = MakeApiOptions(options);
  if (!options.access_file.empty()) {
    access = std::make_unique<AccessWatch>(options.access_file);
    ASSIGN_OR_RETURN(api_options.access, access->Read());
  }
  api_options.cluster = cluster.get();
  api_options.bulk.runs = partition.paused().ok();
  if (partition.folder() != nullptr && !options.backup.dir.empty() && partition.paused().ok()) {
    backups = std::make_unique<BackupKeeper>(options.backup, *partition.folder());
    partition.AddStoreUser([this](Store* store) { backups->SetStore(store); });
    api_options.backups = backups.get();
  }
  if (disk_guard != nullptr) {
    scrubber = std::make_unique<Scrubber>(options.storage.scrub_interval, options.storage.scrub_rate);
    partition.AddStoreUser([this](Store* store) { scrubber->SetStore(store); });
  }
  if (partition.folder() != nullptr) {
    probe = std::make_unique<SelfProbe>(
        ProbeInterval(), [this](absl::Duration time) { return rpc->Probe(time); },
        [] { NotifyServiceManager("WATCHDOG=1"); });
  }
  if (options.UsesTls()) {
    certificate = std::make_unique<CertificateWatch>(options.tls.certificate_file);
    certificate->Look(SystemClock().Read());
  }
  if (cluster != nullptr && options.cluster.UsesTls()) {
    cluster_certificate = std::make_unique<CertificateWatch>(options.cluster.tls.certificate_file, "cluster.tls.cert");
    cluster_certificate->Look(SystemClock().Read());
  }
  api = std::make_unique<Api>(std::move(api_options), partition.door(), tickets, *this, partition.clock());
  if (partition.leads()) api->EnterEngine();
  ASSIGN_OR_RETURN(rpc, ServeApi(grpc_options, *api));
  TellHealth();
  if (cluster != nullptr) RETURN_IF_ERROR(cluster->Start(rpc->port()));
  if (web != nullptr) web->Serve(*api);
  if (!options.http.address.empty()) {
    HttpOptions http_options = options.http;
    http_options.web_url = web_url;
    ASSIGN_OR_RETURN(http,
                     HttpServer::Start(
                         http_options, [this] { return GetHealth(); }, [this] { return metrics.Text(ReadMetrics()); }));
  }
  if (probe != nullptr) probe->Start();
  housekeeper = std::thread([this] { Housekeep(); });
  if (web != nullptr) LogFor("server").info("dashboard {}", web_url);
  LogFor("server").info("ready grpc={} http={} web={} version={}", rpc->port(), http ? http->port() : 0,
                        web ? web->port() : 0, kVersion);
  return absl::OkStatus();
}

void Server::Parts::Stop() {
  if (std::exchange(stopped, true)) return;
  // One that could not start says so, and no more.
  const bool started = housekeeper.joinable();
  if (started) LogFor("server").info("stopping");
  {
    MutexLock lock(mu);
    stopping = true;
    stop_requested = true;
  }
  changed.SignalAll();
  if (housekeeper.joinable()) housekeeper.join();
  if (probe != nullptr) probe->Stop();
  if (cluster != nullptr) cluster->Resign();
  if (std::shared_ptr<Engine> engine = partition.door().Get()) engine->StopDispatch();
  // Before the edge, whose calls it answers, and the store.
  if (backups != nullptr) backups->Stop();
  if (scrubber != nullptr) scrubber->Stop();
  if (disk_guard != nullptr) disk_guard->Stop();
  if (rpc != nullptr) rpc->SetServing(false);
  if (api != nullptr) api->StopCalls();
  const absl::Duration grace_ends = ElapsedNow() + options.shutdown_grace;
  if (rpc != nullptr) rpc->Stop(options.shutdown_grace);
  if (web != nullptr) web->Stop(grace_ends - ElapsedNow());
  if (api != nullptr) api->StopReads();
  http.reset();
  partition.StopEngine();
  if (cluster != nullptr) cluster->Stop();
  rpc.reset();
  web.reset();
  api.reset();
  partition.Close();
  if (started) LogFor("server").info("stopped");
}

// --- the housekeeper ---

void Server::Parts::OnEngineFailure(const absl::Status& status) {
  {
    MutexLock lock(mu);
    // In a cluster the member says what has failed, if anything has.
    if (!absl::IsAborted(status)) engine_failure = status;
  }
  Wake();
}

void Server::Parts::Wake() {
  {
    MutexLock lock(mu);
    woken = true;
  }
  changed.SignalAll();
}

void Server::Parts::GiveUp(const absl::Status& status) {
  {
    MutexLock lock(mu);
    fatal.Update(status);
    stop_requested = true;
  }
  changed.SignalAll();
}

// Refuses enqueues below the watermark, so that completions still find room.
void Server::Parts::LookAtDisk() {
  Store::Health health;
  if (partition.store() == nullptr) {
    health.status = absl::ResourceExhaustedError("the disk is full");
  } else {
    health = partition.store()->GetHealth();
  }
  DiskSpace space;
  const absl::Status refuse = disk_guard != nullptr ? disk_guard->Judge(health, &space) : partition.paused();
  bool turned;
  {
    MutexLock lock(mu);
    turned = refuse.ok() != enqueues_refused.ok();
    disk = space;
    ballast_bytes = disk_guard != nullptr ? disk_guard->ballast_bytes() : 0;
    storage = health;
    enqueues_refused = refuse;
  }
  partition.door().RefuseEnqueues(refuse);
  if (cluster != nullptr) cluster->SetShortOfSpace(!refuse.ok());
  if (!turned || !partition.paused().ok()) return;
  if (refuse.ok()) {
    LogFor("server").info("enqueues accepted again free={}", FormatSize(space.free));
  } else {
    LogFor("server").error("enqueues refused reason=\"{}\"", ToStd(refuse.message()));
  }
}

void Server::Parts::TellHealth() {
  const bool leads = partition.leads();
  rpc->SetServing(leads);
  rpc->SetServing("penstock.partition.0", leads);
  MutexLock lock(mu);
  // Probes of workers stay content while enqueues are refused.
  rpc->SetServing("penstock.v1.TaskService", leads && enqueues_refused.ok());
}

void Server::Parts::Leave(const absl::Status& failure) {
  absl::Status reason = absl::IsResourceExhausted(failure)
                            ? LimitReached("disk.watermark", "the disk is full; free some space", kHousekeeping)
                            : OutcomeUnknown(failure);
  if (cluster != nullptr) reason = NotLeader(fmt::format("its storage failed: {}", ToStd(failure.message())), "");
  if (std::shared_ptr<Engine> engine = partition.Refuse(std::move(reason))) {
    TellHealth();
    // Streams and waits belong to the core that is gone: clients come again.
    partition.Leave(std::move(engine), [this] { api->LeaveEngine(); });
  }
  partition.CloseStore();
}

absl::Status Server::Parts::Return() {
  if (disk_guard != nullptr && disk_guard->MakeRoom()) {
    // At once: workers wait for their outcomes to be taken. Enqueues have to wait for real space.
    LookAtDisk();
  } else {
    // Not at once, and not again and again: a disk that is full stays so for a while.
    const absl::Duration now = ElapsedNow();
    pause = now - began_anew > kStable ? kHousekeeping : std::min(pause * 2, kPauseMax);
    MutexLock lock(mu);
    for (absl::Duration left = pause; !stopping && left > absl::ZeroDuration(); left = now + pause - ElapsedNow()) {
      changed.WaitFor(mu, left);
    }
  }
  began_anew = ElapsedNow();
  if (partition.store() == nullptr) RETURN_IF_ERROR(partition.OpenStore());
  if (cluster == nullptr) {
    RETURN_IF_ERROR(partition.Lead());
    api->EnterEngine();
  } else {
    Wake();  // the keeper joins the cluster again
  }
  LookAtDisk();  // enqueues may be taken again
  TellHealth();
  return absl::OkStatus();
}

void Server::Parts::Housekeep() {
  while (true) {
    absl::Status failure;
    {
      MutexLock lock(mu);
      if (!stopping && !woken) changed.WaitFor(mu, kHousekeeping);
      if (stopping) return;
      woken = false;
      failure = std::exchange(engine_failure, absl::OkStatus());
    }
    for (CertificateWatch* watch : {certificate.get(), cluster_certificate.get()}) {
      if (watch != nullptr) watch->Look(SystemClock().Read());
    }
    if (access != nullptr) {
      if (std::shared_ptr<const AccessPolicy> changed_policy = access->Look()) api->gate.SetPolicy(changed_policy);
      api->CheckOpenCalls(WallNow());
    }
    const bool in_cluster = cluster != nullptr && partition.store() != nullptr;
    if (failure.ok() && in_cluster) failure = cluster->Look();
    if (failure.ok()) {
      LookAtDisk();
      TellHealth();
      if (in_cluster && !partition.leads()) {
        // A stream may have been let in just before the engine stopped.
        api->calls.StopOpen();
        cluster->SetWarnings(WatchedProblems());
      }
      if (partition.leads()) api->Housekeep();
      if (partition.leads() || in_cluster) continue;
    }
    // The engine failed. A full disk heals by itself: start a new engine, the same way as at any start. Anything else
    // needs a new process.
    if (!failure.ok()) Leave(failure);
    if (!failure.ok() && !absl::IsResourceExhausted(failure)) return GiveUp(failure);
    if (const absl::Status status = Return(); absl::IsResourceExhausted(status)) {
      LogFor("server").error("still no space error=\"{}\"", ToStd(status.message()));
    } else if (!status.ok()) {
      return GiveUp(status);
    }
  }
}

// --- what others ask ---

v1::BrokerStatus Server::Parts::Read() const {
  v1::BrokerStatus figures;
  figures.set_version(kVersion);
  figures.set_web_url(web_url);
  SetTimestamp(ToMicros(start_time), figures.mutable_start_time());
  SetDuration(ToMicros(ElapsedNow() - start_elapsed), figures.mutable_uptime());
  figures.set_data_dir(partition.folder() != nullptr ? partition.folder()->path() : "(memory)");
  const ProcessUsage usage = ReadProcessUsage();
  figures.set_memory_bytes(usage.resident_bytes);
  SetDuration(ToMicros(usage.cpu), figures.mutable_cpu_time());
  figures.set_written_bytes(usage.written_bytes);
  if (std::shared_ptr<Engine> engine = partition.door().Get()) {
    const CommitStats stats = engine->commit_stats();
    figures.set_commit_count(stats.commits);
    figures.set_sync_count(stats.syncs);
    SetDuration(ToMicros(stats.latency_p50), figures.mutable_commit_latency_p50());
    SetDuration(ToMicros(stats.latency_p99), figures.mutable_commit_latency_p99());
    figures.set_mailbox_bytes(engine->mailbox_bytes());
    if (const uint64_t unreadable = engine->unreadable_records(); unreadable > 0) {
      figures.add_problems(fmt::format(
          "stored data is damaged: {} records cannot be read since the start, and tasks in them do not run; the "
          "broker's log names them (\"record unreadable\")",
          unreadable));
    }
  } else if (cluster == nullptr) {
    figures.add_problems("the storage refuses writes; see the broker's log");
  }
  if (const auto view = cluster != nullptr ? cluster->figures().view : nullptr) {
    *figures.mutable_cluster() = view->cluster;
    figures.mutable_problems()->MergeFrom(view->cluster.problems());
  }
  const auto tell = [](std::string text, auto* to) {
    if (!text.empty()) to->Add(std::move(text));
  };
  for (std::string& problem : WatchedProblems()) figures.add_problems(std::move(problem));
  for (const CertificateWatch* watch : {certificate.get(), cluster_certificate.get()}) {
    if (watch != nullptr) tell(watch->figures().notice, figures.mutable_notices());
  }
  if (access != nullptr) tell(AccessWatch::NoticeOf(*api->gate.policy(), WallNow()), figures.mutable_notices());
  const std::string backup_problem = backups != nullptr ? backups->figures().problem : "";
  MutexLock lock(mu);
  figures.set_disk_free_bytes(disk.free);
  figures.set_disk_watermark_bytes(
      partition.folder() != nullptr && partition.paused().ok() ? options.DiskWatermark(disk.total) : 0);
  figures.set_data_bytes(storage.data_bytes);
  figures.set_enqueues_refused(!enqueues_refused.ok());
  if (!partition.paused().ok()) {
    figures.add_problems(std::string(partition.paused().message()));
  } else if (!enqueues_refused.ok()) {
    figures.add_problems("enqueues are refused: " + std::string(enqueues_refused.message()));
  }
  if (storage.stalled) {
    figures.add_problems(
        "the disk is too slow: writes wait for compaction; move the data folder to a faster disk or enqueue less");
  }
  tell(backup_problem, figures.mutable_problems());
  tell(ClockNotice(partition.clock().figures()), figures.mutable_notices());
  return figures;
}

std::vector<std::string> Server::Parts::WatchedProblems() const {
  std::vector<std::string> problems = {Deafness()};
  for (const CertificateWatch* watch : {certificate.get(), cluster_certificate.get()}) {
    if (watch != nullptr) problems.push_back(watch->figures().problem);
  }
  if (access != nullptr) problems.push_back(access->problem());
  if (scrubber != nullptr) problems.push_back(DamageProblem(scrubber->figures().damage, cluster != nullptr));
  std::erase(problems, "");
  return problems;
}

std::string Server::Parts::Deafness() const {
  const std::string failure = probe != nullptr ? probe->figures().failure : "";
  return failure.empty() ? "" : "the broker does not answer on its own port: " + failure;
}

Health Server::Parts::GetHealth() const {
  if (const std::string deaf = Deafness(); !deaf.empty()) return {.live = false, .ready = false, .reason = deaf};
  if (const absl::Status refusal = partition.door().refusal(); !refusal.ok()) {
    return {.ready = false,
            .reason = cluster != nullptr ? std::string(refusal.message()) : "the storage refuses writes"};
  }
  MutexLock lock(mu);
  if (!enqueues_refused.ok()) return {.ready = false, .reason = std::string(enqueues_refused.message())};
  if (stopping) return {.ready = false, .reason = "the broker is stopping"};
  return {};
}

MetricsSnapshot Server::Parts::ReadMetrics() const {
  const auto asked = std::make_shared<std::promise<StatusFeed::Answer>>();
  std::future<StatusFeed::Answer> answer = asked->get_future();
  api->status.Get([asked](const StatusFeed::Answer& status) { asked->set_value(status); });
  MetricsSnapshot snapshot;
  if (answer.wait_for(kStatusWait) == std::future_status::ready) {
    const StatusFeed::Answer status = answer.get();
    if (status.ok()) snapshot.status = *status;
  }
  snapshot.elapsed = ElapsedNow();
  snapshot.wall = ToMicros(partition.clock().Read().wall);
  snapshot.broker = Read();
  if (const std::shared_ptr<Engine> engine = partition.door().Get()) {
    snapshot.epoch = engine->epoch();
    snapshot.commits = engine->commit_stats();
  }
  snapshot.clock_set = partition.clock().figures().times_set;
  snapshot.rejects = partition.door().rejects();
  snapshot.bulk = api->bulk_jobs.figures();
  snapshot.connections = rpc->connections();
  snapshot.process = ReadProcessUsage();
  if (certificate != nullptr) snapshot.certificate_left = certificate->figures().until - WallNow();
  if (cluster != nullptr) snapshot.cluster = cluster->figures();
  if (probe != nullptr) snapshot.probe = probe->figures();
  if (backups != nullptr) snapshot.backup = backups->figures();
  if (scrubber != nullptr) snapshot.scrub = scrubber->figures();
  MutexLock lock(mu);
  snapshot.ballast_bytes = ballast_bytes;
  return snapshot;
}

Server::Server(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}

Server::~Server() { Stop(); }

absl::StatusOr<std::unique_ptr<Server>> Server::Start(const BrokerOptions& options) {
  std::unique_ptr<Server> server(new Server(std::make_unique<Parts>(options)));
  RETURN_IF_ERROR(WithDamageAdvice(server->parts_->Open()));
  RETURN_IF_ERROR(WithDamageAdvice(server->parts_->Start()));
  return server;
}

absl::StatusOr<std::unique_ptr<Server>> Server::StartPausedFork(const BrokerOptions& options) {
  std::unique_ptr<Server> server(new Server(std::make_unique<Parts>(options)));
  RETURN_IF_ERROR(server->parts_->partition.OpenPausedFork());
  RETURN_IF_ERROR(server->parts_->Start());
  return server;
}

absl::StatusOr<std::unique_ptr<Server>> Server::StartOn(const BrokerOptions& options, Store& store, Clock& clock) {
  std::unique_ptr<Server> server(new Server(std::make_unique<Parts>(options)));
  server->parts_->partition.Use(store, clock);
  RETURN_IF_ERROR(server->parts_->Start());
  return server;
}

int Server::grpc_port() const { return parts_->rpc->port(); }

int Server::http_port() const { return parts_->http ? parts_->http->port() : 0; }

int Server::web_port() const { return parts_->web ? parts_->web->port() : 0; }

const std::string& Server::web_url() const { return parts_->web_url; }

void Server::LookAtClock() {
  if (std::shared_ptr<Engine> engine = parts_->partition.door().Get()) engine->LookAtClock();
  parts_->api->bulk_jobs.LookAtClock();
}

void Server::ScrubNow() {
  if (parts_->scrubber != nullptr) parts_->scrubber->ScrubNow();
}

absl::Status Server::Wait() {
  MutexLock lock(parts_->mu);
  while (!parts_->stop_requested) parts_->changed.Wait(parts_->mu);
  return parts_->fatal;
}

void Server::RequestStop() { parts_->GiveUp(absl::OkStatus()); }

void Server::Stop() { parts_->Stop(); }

int ExitCodeOf(const absl::Status& status) {
  switch (status.code()) {
    case absl::StatusCode::kOk:
      return 0;
    case absl::StatusCode::kAlreadyExists:
      return kExitLocked;
    case absl::StatusCode::kUnavailable:
      return kExitUnavailable;
    case absl::StatusCode::kDataLoss:
    case absl::StatusCode::kFailedPrecondition:
    case absl::StatusCode::kInvalidArgument:
    case absl::StatusCode::kNotFound:
    case absl::StatusCode::kPermissionDenied:
      return kExitConfig;
    default:
      return kExitStorage;
  }
}

}  // namespace penstock::broker
