#include "broker/server/server.h"

#include <algorithm>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "broker/api/access/route_owner.h"
#include "broker/api/fields.h"
#include "broker/api/quota/exchange.h"
#include "broker/api/sign_out/revocation.h"
#include "broker/api/uids/uid_service.h"
#include "broker/backup/peer_service.h"
#include "broker/cluster/addresses.h"
#include "broker/cluster/store_contents.h"
#include "broker/monitoring/http_server.h"
#include "broker/routing/balance.h"
#include "broker/routing/partition_router.h"
#include "broker/rpc/services.h"
#include "broker/server/access_watch.h"
#include "broker/server/certificate_watch.h"
#include "broker/server/cluster_watch.h"
#include "broker/server/demand_route.h"
#include "broker/server/partition_findings.h"
#include "broker/server/partition_keeper.h"
#include "broker/server/process_usage.h"
#include "broker/server/self_probe.h"
#include "broker/server/serving_check.h"
#include "broker/server/sqs_port.h"
#include "broker/server/web_edge.h"
#include "broker/sqs/actions/actions.h"
#include "broker/sqs/messages/native_view.h"
#include "broker/storage/applied.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "broker/storage/disk/storage_files.h"
#include "common/access/access_file.h"
#include "common/clock.h"
#include "common/config/loader.h"
#include "common/logging.h"
#include "common/service_manager.h"
#include "common/status.h"
#include "common/text.h"
#include "common/version.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// How often certificates, the access file and the spread of leaders are looked at.
constexpr absl::Duration kWatching = absl::Seconds(1);
// For so many looks leaders have to be uneven before one hands over, so that a broker which keeps failing gets none.
constexpr int kUnevenLooks = 3;
// How often the broker asks itself whether it answers.
constexpr absl::Duration kProbeInterval = absl::Seconds(10);

// The files that the broker opens beside its connections: the stores', and 128 for HTTP, logs, backups and scrubs.
size_t OtherFiles(const BrokerOptions& options) {
  return options.cluster.placement().partitions() * static_cast<size_t>(RocksDbStoreOptions().open_files) + 128;
}

// If the open file limit is too low for all ports, the SQS port gets at least a third of it.
size_t SqsConnections(const BrokerOptions& options) {
  if (options.sqs.address.empty()) return 0;
  const size_t others = options.grpc.connections_max + options.web.connections_max;
  const size_t all = ConnectionsThatFit(others + options.sqs.connections_max, OtherFiles(options));
  return std::min(options.sqs.connections_max, std::max(all / 3, all - std::min(all, others)));
}

Caller ForwardedSqsCaller(const grpc::CallbackServerContext& context, const Api& api) {
  Caller caller = CallerPassedOn(context, api);
  caller.via = "sqs";
  return caller;
}

// Where files are too few for both ports, the web port gets up to a quarter of them.
size_t WebConnections(const BrokerOptions& options) {
  const size_t both = ConnectionsThatFit(options.grpc.connections_max + options.web.connections_max,
                                         OtherFiles(options) + SqsConnections(options));
  return std::min(options.web.connections_max, std::max(both / 4, both - std::min(both, options.grpc.connections_max)));
}

GrpcServerOptions MakeGrpcOptions(const BrokerOptions& options, size_t web_connections) {
  GrpcServerOptions grpc = options.grpc;
  if (options.UsesTls()) grpc.tls = options.tls;
  grpc.reflection = options.ServesReflection();
  grpc.connections_max =
      ConnectionsThatFit(grpc.connections_max, OtherFiles(options) + SqsConnections(options) + web_connections);
  // Half of what the broker may use: the rest is the mailbox's, the store's and the core's.
  grpc.buffer_bytes_max = grpc.memory_max / 2;
  return grpc;
}

// One probe that fails must not be the last before the service manager loses its patience.
absl::Duration ProbeInterval() { return std::min(kProbeInterval, WatchdogPause() / 3); }

// An option that was tried and taken back leaves such a folder, and so does a partition that was emptied.
absl::StatusOr<bool> IsUnusedPartition(const std::string& path) {
  ASSIGN_OR_RETURN(const auto folder, DataDir::OpenReadOnly(path));
  ASSIGN_OR_RETURN(const auto store, OpenReadOnlyStore(folder->db_path(), /*damaged_too=*/false));
  ASSIGN_OR_RETURN(const bool used, IsUsed(*store));
  return !used;
}

// Nobody would ever run the tasks of a partition that the options do not have.
absl::Status CheckNoneLeftOut(const BrokerOptions& options) {
  for (const size_t partition : PartitionsIn(options.data_dir)) {
    const std::string path = FolderOfPartition(options.data_dir, partition);
    if (partition < options.cluster.placement().partitions() || IsUnusedPartition(path).value_or(false)) continue;
    return absl::FailedPreconditionError(fmt::format(
        "{} contains the data of partition {}, which is not in cluster.partitions. Restore the previous value and "
        "delete the partition's queues, schedules and throttles first, or move the directory elsewhere",
        path, partition));
  }
  return absl::OkStatus();
}

}  // namespace

struct Server::Parts final : public PartitionKeeper::Host {
  explicit Parts(const BrokerOptions& broker_options) : options(WithTenants(broker_options)) {}

  BrokerOptions WithTenants(BrokerOptions given) const {
    if (given.access_file.empty()) return given;
    given.core.tenant_of = [this](std::string_view queue) { return std::string(access->policy()->TenantOf(queue)); };
    given.core.check_route = [this](const RouteOwner& owner, const RoutePermissions& needed) {
      return CheckRouteOwner(*access->policy(), owner, needed);
    };
    given.core.quota_inputs = [this] { return quotas.inputs(); };
    return given;
  }

  PartitionKeeper& AddPartition() {
    return *partitions.emplace_back(
        std::make_unique<PartitionKeeper>(options, static_cast<uint8_t>(partitions.size()), *this));
  }
  // Transports hand their calls to it.
  Api& front() const { return *partitions.front()->api(); }

  absl::Status Start();
  void StartWatches();
  absl::Status StartLink();
  void Stop();

  void Watch();
  void CheckOpenCalls();
  void Balance();

  v1::BrokerStatus ReadProcess() const override;
  void AddProblems(findings::Findings* findings) const override;
  void AddNotices(findings::Findings* findings) const override;
  health::LocalState ClusterState() const override {
    health::LocalState state = cluster_watch->state();
    if (access != nullptr) state.notices = access->Notices();
    return state;
  }
  // What grpc.health.v1 says.
  void TellHealth() override;
  // Ends Wait with this status, or that of an earlier call.
  void GiveUp(const absl::Status& status) override;
  // Another broker leads one of several partitions. With one partition, only the leader is ready.
  bool PassesOn(const PartitionKeeper& partition) const {
    return partitions.size() > 1 && partition.cluster()->leader().lives && router->Misplaced().ok();
  }
  Health GetReadiness() const;
  // Empty: the broker is serving and caught up.
  std::string WhyNotServing() ABSL_EXCLUSIVE_LOCKS_REQUIRED(health_mu);
  Health GetHealth();
  // Why the broker is no use to anybody, though it runs; empty: it is.
  std::string Deafness() const;
  std::string MetricsText();

  const BrokerOptions options;
  // One moment: for people, and to count from.
  absl::Time start_time;
  absl::Duration start_elapsed;

  quota::Exchange quotas;
  std::unique_ptr<ClusterWatch> cluster_watch;  // null: standalone
  std::vector<std::unique_ptr<PartitionKeeper>> partitions;
  std::unique_ptr<CertificateWatch> certificate;  // null: no TLS
  std::unique_ptr<CertificateWatch> cluster_certificate;
  std::unique_ptr<AccessWatch> access;      // null: no access file
  std::unique_ptr<PartitionRouter> router;  // null: standalone
  std::unique_ptr<LinkServer> link;         // null: standalone
  std::unique_ptr<WebEdge> web;             // null: no web port
  std::string web_url;                      // constant once a call can come
  std::unique_ptr<SqsPort> sqs_port;        // null: no SQS port
  std::shared_ptr<GrpcServer> rpc;
  BrokerMetrics metrics;
  std::unique_ptr<HttpServer> http;
  std::unique_ptr<SelfProbe> probe;  // null: this is not a process of its own
  std::thread watcher;
  int uneven_looks = 0;  // the watcher's

  mutable Mutex mu;
  CondVar changed;
  bool stop_requested ABSL_GUARDED_BY(mu) = false;
  bool stopping ABSL_GUARDED_BY(mu) = false;
  absl::Status fatal ABSL_GUARDED_BY(mu);
  Mutex health_mu;  // so that the last who tells the health tells the newest
  std::vector<ServingCheck> serving_checks ABSL_GUARDED_BY(health_mu);  // by partition
  bool stopped = false;
};

// --- start and stop ---

absl::Status Server::Parts::Start() {
  start_time = WallNow();
  start_elapsed = ElapsedNow();
  std::shared_ptr<const AccessPolicy> policy;
  if (!options.access_file.empty()) {
    const auto apply = [this](const auto& reloaded) {
      quotas.SetQuotas(reloaded->quotas());
      for (const auto& partition : partitions) partition->api()->gate.SetPolicy(reloaded);
      for (const auto& partition : partitions) partition->api()->policy_audit.Update();
    };
    access = std::make_unique<AccessWatch>(options.access_file, options.HasProxyUsers(), apply,
                                           [this] { CheckOpenCalls(); });
    RETURN_IF_ERROR(access->Load());
    policy = access->policy();
    quotas.SetQuotas(policy->quotas());
  }
  for (const auto& partition : partitions) {
    RETURN_IF_ERROR(partition->Prepare(policy));
    partition->api()->gate.set_keeper(access.get());
  }
  ASSIGN_OR_RETURN(web, WebEdge::Open(options, WebConnections(options)));
  if (web != nullptr) web_url = web->url();
  ASSIGN_OR_RETURN(sqs_port, SqsPort::Open(options, SqsConnections(options), front()));
  for (const auto& partition : partitions) {
    partition->api()->show_sqs =
        std::bind_front(sqs::ShowSettings, sqs_port ? sqs_port->url() : "", options.sqs.account);
  }
  const GrpcServerOptions grpc_options = MakeGrpcOptions(options, web != nullptr ? WebConnections(options) : 0);
  if (grpc_options.connections_max < options.grpc.connections_max) {
    LogFor("server").info("the open file limit is too low for limits.connections={}: connections={}",
                          options.grpc.connections_max, grpc_options.connections_max);
  }
  StartWatches();
  if (partitions.front()->cluster() != nullptr) RETURN_IF_ERROR(StartLink());
  ASSIGN_OR_RETURN(rpc, ServeApi(grpc_options, front(), router.get()));
  // After the servers, which configure gRPC for the process.
  if (link != nullptr) cluster_watch = std::make_unique<ClusterWatch>(options, web != nullptr, policy);
  TellHealth();
  for (const auto& partition : partitions) RETURN_IF_ERROR(partition->Start(link.get(), rpc->port()));
  if (web != nullptr) web->Serve(front(), [this] { return GetHealth(); });
  if (sqs_port != nullptr) sqs_port->Serve();
  if (!options.http.address.empty()) {
    HttpOptions http_options = options.http;
    http_options.web_url = web_url;
    http_options.routes["/demand"] = demand::MakeRoute(front());
    ASSIGN_OR_RETURN(http, HttpServer::Start(
                               http_options, [this] { return GetHealth(); }, [this] { return MetricsText(); }));
  }
  if (probe != nullptr) probe->Start();
  watcher = std::thread([this] { Watch(); });
  if (web != nullptr) LogFor("server").info("dashboard {}", web_url);
  if (sqs_port != nullptr) {
    LogFor("server").info("SQS endpoint {}", sqs_port->url());
    LogFor("server").info("ready grpc={} http={} web={} version={} sqs={}", rpc->port(), http ? http->port() : 0,
                          web ? web->port() : 0, kVersion, sqs_port->port());
    return absl::OkStatus();
  }
  LogFor("server").info("ready grpc={} http={} web={} version={}", rpc->port(), http ? http->port() : 0,
                        web ? web->port() : 0, kVersion);
  return absl::OkStatus();
}

void Server::Parts::StartWatches() {
  if (partitions.front()->partition().folder() != nullptr) {
    probe = std::make_unique<SelfProbe>(
        ProbeInterval(), [this](absl::Duration time) { return rpc->Probe(time); },
        [] { NotifyServiceManager("WATCHDOG=1"); });
  }
  if (options.UsesTls()) {
    certificate = std::make_unique<CertificateWatch>(options.tls.certificate_file);
    certificate->Look(SystemClock().Read());
  }
  if (partitions.front()->cluster() != nullptr && options.cluster.UsesTls()) {
    cluster_certificate = std::make_unique<CertificateWatch>(options.cluster.tls.certificate_file, "cluster.tls.cert");
    cluster_certificate->Look(SystemClock().Read());
  }
}

absl::Status Server::Parts::StartLink() {
  std::vector<Api*> apis;
  for (const auto& partition : partitions) apis.push_back(partition->api());
  router = std::make_unique<PartitionRouter>(apis, options.cluster);
  for (Api* api : apis) api->router = router.get();
  LinkServer::PassedOn passed_on = {
      MakeApiServices(front(), CallerPassedOn, router.get()),
      [this](const auto& entry, const auto& done) { router->TakeAuditEntry(entry, done); },
      [this](const auto& coolings, const auto& done) { router->TakeCoolings(coolings, done); },
      [this](const auto& revocations, const auto& done) { router->TakeRevocations(revocations, done); }};
  passed_on.buffer_bytes = options.grpc.memory_max / 2;
  std::vector<backup::ClusterBackups*> backups;
  backups.reserve(partitions.size());
  for (const auto& partition : partitions) backups.push_back(partition->cluster_backups());
  for (size_t i = 1; i < partitions.size(); ++i) partitions.front()->IncludeInBackups(*partitions[i]);
  passed_on.api.services.push_back(backup::MakePeerService(std::move(backups)));
  passed_on.api.services.push_back(MakeService(uids::UidServiceMethods(), front(), CallerPassedOn));
  // Also without an SQS port, because another broker may have one.
  passed_on.api.services.push_back(MakeService(sqs::Actions(), front(), ForwardedSqsCaller));
  ASSIGN_OR_RETURN(const ListenAddress address, LinkAddress(options.cluster, options.grpc.address));
  ASSIGN_OR_RETURN(
      link, LinkServer::Start(JoinAddress(address.host, address.port), options.cluster.tls, std::move(passed_on)));
  return absl::OkStatus();
}

void Server::Parts::Stop() {
  if (std::exchange(stopped, true)) return;
  // One that could not start says so, and no more.
  const bool started = watcher.joinable();
  if (started) LogFor("server").info("stopping");
  {
    MutexLock lock(mu);
    stopping = true;
    stop_requested = true;
  }
  changed.SignalAll();
  if (started) TellHealth();
  if (watcher.joinable()) watcher.join();
  if (probe != nullptr) probe->Stop();
  if (access != nullptr) access->verifier()->Stop();
  for (const auto& partition : partitions) partition->StopWork();
  if (rpc != nullptr) rpc->SetServing(false);
  if (sqs_port != nullptr) sqs_port->StopRetries();
  for (const auto& partition : partitions) {
    if (partition->api() != nullptr) partition->api()->StopCalls();
  }
  const absl::Duration grace_ends = ElapsedNow() + options.shutdown_grace;
  if (router != nullptr) router->Stop(options.shutdown_grace);
  if (rpc != nullptr) rpc->Stop(std::max(grace_ends - ElapsedNow(), absl::ZeroDuration()));
  if (web != nullptr) web->Stop(grace_ends - ElapsedNow());
  if (sqs_port != nullptr) sqs_port->Stop(grace_ends - ElapsedNow());
  http.reset();
  for (const auto& partition : partitions) partition->StopEngine();
  link.reset();
  router.reset();
  rpc.reset();
  web.reset();
  sqs_port.reset();
  for (const auto& partition : partitions) partition->Close();
  cluster_watch.reset();
  if (started) LogFor("server").info("stopped");
}

void Server::Parts::GiveUp(const absl::Status& status) {
  {
    MutexLock lock(mu);
    fatal.Update(status);
    stop_requested = true;
  }
  changed.SignalAll();
}

// --- the watcher ---

void Server::Parts::Watch() {
  while (true) {
    {
      MutexLock lock(mu);
      if (!stopping) changed.WaitFor(mu, kWatching);
      if (stopping) return;
    }
    for (CertificateWatch* watch : {certificate.get(), cluster_certificate.get()}) {
      if (watch != nullptr) watch->Look(SystemClock().Read());
    }
    if (access != nullptr) access->Poll();
    for (const auto& partition : partitions) sign_out::Maintain(*partition->api());
    if (cluster_watch != nullptr) cluster_watch->Update(front().gate.policy());
    if (partitions.size() > 1) {
      router->coolings().Retry();
      quotas.Poll(front());
      Balance();
    }
  }
}

void Server::Parts::CheckOpenCalls() {
  for (const auto& partition : partitions) partition->api()->CheckOpenCalls(WallNow());
  if (router != nullptr) {
    router->calls.RevokeUnless([this](const Pass& pass) { return front().gate.StillHolds(pass, WallNow()); });
  }
}

void Server::Parts::Balance() {
  std::vector<Leadership> leaders;
  for (const auto& partition : partitions) {
    const std::shared_ptr<const ClusterView> view = partition->cluster()->figures().view;
    const bool is_led = view != nullptr && (partition->leads() || view->leader.lives);
    leaders.push_back(is_led ? Leadership{view->cluster.leader(), view->equals} : Leadership());
  }
  const std::optional<Handover> handover = ChooseHandover(leaders, BrokerName(options.cluster));
  uneven_looks = handover ? uneven_looks + 1 : 0;
  if (uneven_looks < kUnevenLooks) return;
  uneven_looks = 0;
  v1::HandOverClusterRequest request;
  request.set_broker(handover->to);
  partitions[handover->partition]->cluster()->Do(request, [](const absl::StatusOr<v1::Cluster>& cluster) {
    if (!cluster.ok())
      LogFor("cluster").warn("cannot rebalance the leaders error=\"{}\"", ToStd(cluster.status().message()));
  });
}

// --- what others ask ---

v1::BrokerStatus Server::Parts::ReadProcess() const {
  v1::BrokerStatus figures;
  figures.set_version(kVersion);
  figures.set_web_url(web_url);
  SetTimestamp(ToMicros(start_time), figures.mutable_start_time());
  SetDuration(ToMicros(ElapsedNow() - start_elapsed), figures.mutable_uptime());
  const ProcessUsage usage = ReadProcessUsage();
  figures.set_memory_bytes(usage.resident_bytes);
  SetDuration(ToMicros(usage.cpu), figures.mutable_cpu_time());
  figures.set_written_bytes(usage.written_bytes);
  return figures;
}

void Server::Parts::AddProblems(findings::Findings* findings) const {
  const auto add = [findings](std::string_view code, std::string cause, const char* command) {
    if (!cause.empty()) findings->Problem(code, {}, std::move(cause), command);
  };
  add("not-responding", Deafness(), "penstock debug profile");
  for (const CertificateWatch* watch : {certificate.get(), cluster_certificate.get()}) {
    if (watch != nullptr) add("certificate", watch->figures().problem, "penstock-broker --check-config");
  }
  if (access != nullptr) add("access-file-invalid", access->problem(), "penstock-broker --check-config");
  if (router == nullptr) return;
  for (std::string& problem : router->coolings().Problems()) {
    add("cooldown-not-shared", std::move(problem), "penstock cluster status");
  }
}

void Server::Parts::AddNotices(findings::Findings* findings) const {
  for (const CertificateWatch* watch : {certificate.get(), cluster_certificate.get()}) {
    std::string notice = watch != nullptr ? watch->figures().notice : "";
    if (!notice.empty()) findings->Notice("certificate", {}, std::move(notice), "penstock-broker --check-config");
  }
  if (access == nullptr || !findings->MayAudit()) return;
  if (std::string expiry = AccessWatch::NoticeOf(*front().gate.policy(), WallNow()); !expiry.empty()) {
    findings->Notice("token-expiring", {}, std::move(expiry), "penstock access token create --help");
  }
  for (std::string& notice : access->Notices()) AddAccessNotice(std::move(notice), findings);
}

std::string Server::Parts::Deafness() const {
  const std::string failure = probe != nullptr ? probe->figures().failure : "";
  return failure.empty() ? "" : "the broker is not responding on its own port: " + failure;
}

void Server::Parts::TellHealth() {
  if (router != nullptr) router->CancelStaleCalls();
  MutexLock lock(health_mu);
  bool serves = false;
  bool takes_enqueues = false;
  for (size_t number = 0; number < partitions.size(); ++number) {
    const PartitionKeeper& partition = *partitions[number];
    const bool passes_on = PassesOn(partition);
    rpc->SetServing(fmt::format("penstock.partition.{}", number), partition.leads());
    serves |= partition.leads() || passes_on;
    takes_enqueues |= partition.health().ready || passes_on;
  }
  rpc->SetServing(serves);
  // Probes of workers stay content while enqueues are refused.
  rpc->SetServing("penstock.v1.TaskService", takes_enqueues);
  rpc->SetServing("penstock.serving", WhyNotServing().empty());
}

std::string Server::Parts::WhyNotServing() {
  {
    MutexLock lock(mu);
    if (stopping) return "the broker is stopping";
  }
  if (partitions.front()->cluster() == nullptr) return partitions.front()->leads() ? "" : "the storage rejects writes";
  serving_checks.resize(partitions.size());
  std::string first_reason;
  for (size_t number = 0; number < partitions.size(); ++number) {
    const PartitionKeeper& partition = *partitions[number];
    const std::string reason =
        serving_checks[number].Check(partition.cluster()->figures().view, partition.leads(), ElapsedNow());
    if (reason.empty() || !first_reason.empty()) continue;
    first_reason = partitions.size() > 1 ? fmt::format("partition {}: {}", number, reason) : reason;
  }
  return first_reason;
}

Health Server::Parts::GetHealth() {
  Health health = GetReadiness();
  health.leads.clear();
  for (const auto& partition : partitions) health.leads.push_back(partition->leads());
  MutexLock lock(health_mu);
  health.not_serving = WhyNotServing();
  return health;
}

// A broker that a proxy leaves for one partition's trouble would be missed by the others.
Health Server::Parts::GetReadiness() const {
  if (const std::string deaf = Deafness(); !deaf.empty()) return {.live = false, .ready = false, .reason = deaf};
  const auto is_ready = [this](const auto& partition) { return partition->health().ready || PassesOn(*partition); };
  if (std::none_of(partitions.begin(), partitions.end(), is_ready)) return partitions.front()->health();
  MutexLock lock(mu);
  if (stopping) return {.ready = false, .reason = "the broker is stopping"};
  return {};
}

std::string Server::Parts::MetricsText() {
  std::vector<MetricsSnapshot> snapshots;
  for (const auto& partition : partitions) snapshots.push_back(partition->ReadMetrics());
  MetricsSnapshot& first = snapshots.front();
  first.connections = rpc->connections();
  if (web != nullptr) first.web_port = web->metrics();
  if (sqs_port != nullptr) first.sqs_port = sqs_port->metrics();
  first.calls = {{"grpc", front().grpc_calls.Read()}, {"web", front().web_calls.Read()}};
  first.process = ReadProcessUsage();
  if (certificate != nullptr) first.certificate_left = certificate->figures().until - WallNow();
  if (access != nullptr) {
    first.access = {access->problem().empty(), access->refusals().Totals(), {}};
    first.access->issuers = access->verifier()->FetchResults();
    for (const auto& [who, expiry] : LastExpiries(*access->policy()))
      first.access->token_left[who] = expiry - WallNow();
  }
  if (probe != nullptr) first.probe = probe->figures();
  return metrics.Text(snapshots);
}

Server::Server(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}

Server::~Server() { Stop(); }

absl::StatusOr<std::unique_ptr<Server>> Server::Start(const BrokerOptions& options) {
  std::unique_ptr<Server> server(new Server(std::make_unique<Parts>(options)));
  RETURN_IF_ERROR(CheckNoneLeftOut(options));
  for (size_t i = 0; i < options.cluster.placement().partitions(); ++i) {
    RETURN_IF_ERROR(WithDamageAdvice(server->parts_->AddPartition().Open()));
  }
  RETURN_IF_ERROR(WithDamageAdvice(server->parts_->Start()));
  return server;
}

absl::StatusOr<std::unique_ptr<Server>> Server::StartPausedFork(const BrokerOptions& options) {
  std::unique_ptr<Server> server(new Server(std::make_unique<Parts>(options)));
  RETURN_IF_ERROR(server->parts_->AddPartition().partition().OpenPausedFork());
  for (const size_t partition : PartitionsIn(options.data_dir)) {
    LogFor("server").warn("skipped a partition, which is a separate data directory path={}",
                          FolderOfPartition(options.data_dir, partition));
  }
  RETURN_IF_ERROR(server->parts_->Start());
  return server;
}

absl::StatusOr<std::unique_ptr<Server>> Server::StartOn(const BrokerOptions& options, Store& store, Clock& clock) {
  std::unique_ptr<Server> server(new Server(std::make_unique<Parts>(options)));
  server->parts_->AddPartition().partition().Use(store, clock);
  RETURN_IF_ERROR(server->parts_->Start());
  return server;
}

int Server::grpc_port() const { return parts_->rpc->port(); }

int Server::http_port() const { return parts_->http ? parts_->http->port() : 0; }

int Server::web_port() const { return parts_->web ? parts_->web->port() : 0; }

const std::string& Server::web_url() const { return parts_->web_url; }

int Server::sqs_port() const { return parts_->sqs_port ? parts_->sqs_port->port() : 0; }

std::string Server::sqs_url() const { return parts_->sqs_port ? parts_->sqs_port->url() : ""; }

void Server::LookAtClock() {
  for (const auto& partition : parts_->partitions) partition->LookAtClock();
}

void Server::ScrubNow() {
  for (const auto& partition : parts_->partitions) partition->ScrubNow();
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
