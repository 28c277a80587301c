#include "broker/cluster/member.h"

#include <algorithm>
#include <future>

#include "broker/cluster/addresses.h"
#include "broker/cluster/discard.h"
#include "common/clock.h"
#include "common/coding.h"
#include "common/logging.h"
#include "common/random.h"
#include "common/status.h"
#include "common/text.h"
#include "common/version.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr Span kPublishEvery = 100 * kMilli;
// For so long after the member has last looked, the engine answers questions without asking etcd.
constexpr absl::Duration kTrust = absl::Milliseconds(500);

// A corrupt file disappears when all its records have expired, and then the store can be copied again.
constexpr Span kReverifyEvery = 10 * kMinute;

Span Elapsed() { return ToMicros(ElapsedNow()); }

}  // namespace

Member::Member(Setup setup) : setup_(std::move(setup)), folder_(setup_.data), copy_pace_(setup_.copy_rate) {}

absl::StatusOr<std::unique_ptr<Member>> Member::Start(Setup setup) {
  std::unique_ptr<Member> member(new Member(std::move(setup)));
  RETURN_IF_ERROR(member->Open());
  member->Publish(Elapsed());
  member->thread_ = std::thread([self = member.get()] { self->Run(); });
  return member;
}

absl::Status Member::Open() {
  const ClusterOptions& options = setup_.options;
  ASSIGN_OR_RETURN(applier_, Applier::Open(folder_, setup_.store, setup_.integrity, options.keep_log));
  ASSIGN_OR_RETURN(Belonging belonging, Belonging::Open(folder_, setup_.store));
  belonging_.emplace(std::move(belonging));

  LinkServer::Handlers handlers;
  handlers.on_message = [this](uint64_t stream, wire::FromFollower message) {
    Post([this, stream, message = std::move(message), wall = ToMicros(WallNow())] {
      peers_->OnMessage(stream, message, wall, applier_->applied(), Elapsed());
      if (!message.has_report()) return;
      if (auto reply = assessor_->OnReport(message.report())) setup_.link.Send(stream, *std::move(reply));
      if (auto grant = reopen_schedule_->OnReport(message.report(), Elapsed())) {
        setup_.link.Send(stream, *std::move(grant));
      }
    });
  };
  handlers.on_end = [this](uint64_t stream) { Post([this, stream] { peers_->OnEnd(stream); }); };
  handlers.send_store = [this](const auto& request, LinkServer::WritePiece write) { return SendCopy(request, write); };
  handlers.approve_discard = [this](const auto& request, auto* response) { return ApproveDiscard(request, response); };
  ASSIGN_OR_RETURN(const ListenAddress link, LinkAddress(options, setup_.api_address));
  ASSIGN_OR_RETURN(const ListenAddress api, ParseListenAddress(setup_.api_address));

  card_.name = BrokerName(options);
  card_.id = BrokerIdOf(setup_.data, options);
  card_.address = JoinAddress(HostForOthers(options, link), setup_.link.port());
  card_.endpoint = JoinAddress(HostForOthers(options, api), setup_.api_port);
  card_.zone = options.zone;
  Replica::Options rules;
  rules.self = card_.id;
  rules.card = card_;
  rules.life = Decoder(RandomBytes(8)).Big64();
  rules.format = kOldestLeaderFormat;
  rules.placement = options.placement().text();
  rules.copies = options.copies;
  rules.failover_after = ToMicros(options.failover_after);
  rules.failover_if_gone = std::min(rules.failover_if_gone, rules.failover_after);
  replica_.emplace(rules, applier_->log(), applier_->applied(), Elapsed());
  replica_->SetNoted(belonging_->noted());
  setup_.integrity.ResetGate();
  peers_.emplace(card_, *replica_, rules.failover_after,
                 [this](uint64_t stream, wire::FromLeader message) { setup_.link.Send(stream, std::move(message)); });
  ASSIGN_OR_RETURN(etcd_id_, folder_.ReadEtcdId());
  etcd_.emplace(options, setup_.partition, etcd_id_, [this](RecordAnswer answer) {
    Post([this, answer = std::move(answer)] {
      const auto before = replica_->watch().found().version();
      replica_->OnAnswer(answer, Elapsed());
      // A record that is seen for the first time may be years old.
      if (before.first != 0 && replica_->watch().found().version() > before) parts_->moved_at = Elapsed();
    });
  });
  uplink_.emplace(
      options, setup_.partition, card_.id, folder_, applier_->log(), setup_.integrity, belonging_->noted().cluster != 0,
      [this](wire::FromLeader message) { Post([this, message = std::move(message)]() mutable { OnLeader(message); }); },
      [this] { Post([] {}); });
  parts_.emplace(MemberParts{options, setup_.partition, setup_.data, card_, *applier_, *belonging_, *replica_, *etcd_,
                             *peers_, *uplink_, setup_.integrity});
  steering_.emplace(*parts_);
  reopen_schedule_.emplace(*parts_, *steering_);
  assessor_.emplace(*parts_, setup_.local_state);
  setup_.link.Attach(setup_.partition, std::move(handlers));
  LogFor("cluster").info("member cluster={} broker={} address={} endpoint={} applied={} partition={}", options.name,
                         card_.name, card_.address, card_.endpoint, applier_->applied(), setup_.partition);
  return absl::OkStatus();
}

Member::~Member() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  posted_.Signal();
  if (thread_.joinable()) thread_.join();
  copy_pace_.Stop();
  setup_.link.Detach(setup_.partition);
}

std::shared_ptr<Term> Member::term() const {
  MutexLock lock(mu_);
  return offered_;
}

std::shared_ptr<const ClusterView> Member::view() const {
  MutexLock lock(mu_);
  return health::FlagIfStale(view_, Elapsed());
}

v1::Cluster Member::status() const {
  v1::Cluster cluster = view()->cluster;
  MutexLock lock(mu_);
  cluster.set_commit_sequence(commit_sequence_);
  cluster.mutable_data()->set_last_epoch(last_entry_.epoch);
  cluster.mutable_data()->set_last_sequence(last_entry_.sequence);
  return cluster;
}

absl::Status Member::failure() const {
  MutexLock lock(mu_);
  return failure_;
}

absl::Status Member::replica_space() const {
  MutexLock lock(mu_);
  return replica_space_;
}

void Member::Post(std::function<void()> event) {
  {
    MutexLock lock(mu_);
    if (stopping_) return;
    events_.push_back(std::move(event));
  }
  posted_.Signal();
}

bool Member::Steer(Ask ask, Steering::Done done) {
  MutexLock lock(mu_);
  if (stopping_) return false;
  asks_.emplace_back(std::move(ask), std::move(done));
  posted_.Signal();
  return true;
}

absl::Status Member::SendCopy(const wire::CopyStoreRequest& request, LinkServer::WritePiece write) {
  if (request.cluster() == 0 || request.cluster() != cluster_) {
    return absl::FailedPreconditionError("this broker has the data of another cluster");
  }
  const bool is_intact = setup_.integrity.health() == StoreHealth::kIntact;
  if (is_intact || (last_resort_ && Elapsed() >= reverify_at_)) {
    absl::Status sent = SendStore(setup_.store, fmt::format("{}/{}", folder_.outgoing_path(), ++copies_sent_),
                                  /*verify=*/!is_intact || !request.skip_verification(), copy_pace_, write);
    if (!repair::IsCorruption(sent)) return sent;
    setup_.integrity.Report(StoreHealth::kCorrupt, ToStd(sent.message()));
    reverify_at_ = Elapsed() + kReverifyEvery;
  }
  return absl::FailedPreconditionError("the leader's store is corrupt");
}

absl::Status Member::ApproveDiscard(const wire::DiscardRequest& request, wire::DiscardResponse* response) {
  const auto outcome = std::make_shared<std::promise<absl::Status>>();
  std::future<absl::Status> result = outcome->get_future();
  const bool taken =
      Steer([&](Steering& steering, Span now,
                Steering::Done done) { steering.ApproveDiscard(request, response, now, std::move(done)); },
            [outcome](const absl::Status& status) { outcome->set_value(status); });
  return taken ? result.get() : absl::UnavailableError("the broker is stopping");
}

// --- the member's thread ---

void Member::Run() {
  absl::Status status;
  std::vector<std::pair<Ask, Steering::Done>> asks;
  while (status.ok()) {
    const bool has_more = applier_->applied() < Applicable();
    std::vector<std::function<void()>> events;
    {
      MutexLock lock(mu_);
      if (!has_more && !stopping_ && events_.empty() && asks_.empty()) {
        posted_.WaitFor(mu_, ToDuration(Replica::kStepEvery));
      }
      if (stopping_) break;
      events.swap(events_);
      asks.swap(asks_);
    }
    for (const auto& event : events) event();
    for (auto& [ask, done] : std::exchange(asks, {})) ask(*steering_, Elapsed(), std::move(done));
    status = Turn();
  }
  // A log that cannot be read is cut when it is opened, and the leader sends the rest again.
  if (absl::IsDataLoss(status) && status == applier_->log().failure()) status = absl::AbortedError(status.message());
  const std::string reason = status.ok() ? "the broker is stopping" : std::string(status.message());
  if (term_ != nullptr) term_->End(reason);
  {
    MutexLock lock(mu_);
    stopping_ = true;
    failure_ = status;
    asks.swap(asks_);
  }
  steering_->FailAll(absl::UnavailableError(reason));
  for (const auto& [ask, done] : asks) done(absl::UnavailableError(reason));
  setup_.on_change();
}

absl::Status Member::Turn() {
  LogFiles& log = applier_->log();
  RETURN_IF_ERROR(belonging_->Look(*replica_, std::exchange(fed_, false)));
  cluster_ = belonging_->noted().cluster;
  RETURN_IF_ERROR(TendIntegrity());
  RETURN_IF_ERROR(TendTerm(Elapsed()));
  // The followers write while this broker does.
  RETURN_IF_ERROR(Step(Elapsed()));
  if (replica_->synced() < log.last().sequence) {
    RETURN_IF_ERROR(log.Sync());
    replica_->OnSynced(log.last(), Elapsed());
    RETURN_IF_ERROR(Step(Elapsed()));
  }
  RETURN_IF_ERROR(applier_->Apply(Applicable()));
  PublishSequences();  // before a commit is acknowledged
  const Span now = Elapsed();
  if (awaits_request_ && replica_->led_epoch() == term_->epoch() && !replica_->waits() &&
      applier_->applied() == log.last().sequence) {
    awaits_request_ = false;
    // The engine must not go on with a store that has dropped its commit.
    setup_.integrity.health() == StoreHealth::kUnusable ? term_->End("its store is corrupt") : term_->Done();
  }
  // The log has to reach back to the copy that is being fetched.
  if (uplink_->fetch() == nullptr) {
    RETURN_IF_ERROR(TrimLog(now));
    RETURN_IF_ERROR(log_eraser_.EraseThrough(erase_log_through_, *parts_, now));
  }
  RETURN_IF_ERROR(reopen_schedule_->Tend(now));
  const std::vector<std::function<void()>> ended = steering_->TakeEnded(now);
  if (now >= publish_at_) RETURN_IF_ERROR(RememberEtcd());
  if (now >= publish_at_ || !ended.empty()) Publish(now);
  for (const auto& tell : ended) tell();
  return log.failure();
}

absl::Status Member::RememberEtcd() {
  const uint64_t id = etcd_->figures().cluster_id;
  return id == 0 || std::exchange(etcd_id_, id) == id ? absl::OkStatus() : folder_.WriteEtcdId(id);
}

absl::Status Member::TrimLog(Span now) {
  const DiskLevel disk = disk_;
  if (disk < DiskLevel::kShort) return applier_->Trim(peers_->NeededAfter(now));
  // A follower that the log no longer reaches needs a copy of the store, which is hardest when disks are full.
  return applier_->MakeRoom(disk == DiskLevel::kCritical ? UINT64_MAX : peers_->WantedAfter(now));
}

absl::Status Member::Step(Span now) {
  RETURN_IF_ERROR(uplink_->Tend(
      replica_->watch().found(), [this] { return Report(); }, now));
  if (uplink_->leader_is_gone()) replica_->OnGone(replica_->record().leader);
  const Replica::Output output = replica_->Step(now, setup_.epoch_of_clock());
  for (const Entries& entries : output.entries) peers_->SendEntries(entries);
  for (const RecordRequest& request : output.requests) etcd_->Send(request);
  if (output.progress) uplink_->Send(*output.progress);
  return absl::OkStatus();
}

void Member::OnLeader(wire::FromLeader& message) {
  const Span now = Elapsed();
  if (message.has_assessment()) return assessor_->OnAssessment(message.assessment(), now);
  if (message.may_reopen()) return reopen_schedule_->OnGrant();
  const RecordWatch& watch = replica_->watch();
  uplink_->OnHeard(message.verdict(), watch.state() == RecordWatch::State::kKnown && belonging_->IsOf(watch.found()),
                   now);
  if (!message.has_entries() || uplink_->skips_entries()) return;
  const absl::StatusOr<Entries> entries = FromWire(message.mutable_entries());
  // The leader's next message does not fit then, and it sends these again.
  if (!entries.ok()) return LogFor("cluster").error("entries rejected error=\"{}\"", ToStd(entries.status().message()));
  fed_ |= entries->epoch == replica_->record().epoch && applier_->log().Has(entries->before);
  replica_->OnEntries(*entries, now);
}

uint64_t Member::Applicable() const {
  uint64_t sequence = replica_->applicable();
  if (term_ == nullptr) return sequence;
  // The term's engine may still read the store.
  const EntryLog& log = applier_->log();
  sequence = std::min(sequence, applier_->applied() + 1);
  return log.At(sequence).epoch == term_->epoch() ? sequence : applier_->applied();
}

absl::Status Member::TendIntegrity() {
  const StoreHealth health = setup_.integrity.health();
  replica_->SetHealth(health);
  if (health == StoreHealth::kIntact || std::exchange(marked_corrupt_, true)) return absl::OkStatus();
  LogFor("cluster").error("store corrupt cause=\"{}\" partition={}", setup_.integrity.cause(), setup_.partition);
  RETURN_IF_ERROR(folder_.MarkCorrupt(setup_.integrity.cause()));
  return applier_->OnCorrupt();
}

absl::Status Member::StepAside(const repair::TermPlan& plan, Span now) {
  using Action = repair::TermPlan::Action;
  if (plan.action == Action::kHandOver && replica_->HandOver(plan.successor, now)) {
    LogFor("cluster").warn("handing over because the store is corrupt partition={}", setup_.partition);
  }
  if (plan.action != Action::kReplayLog) return absl::OkStatus();
  LogFiles& log = applier_->log();
  for (uint64_t sequence = 1; sequence <= log.last().sequence; ++sequence) {
    if (!log.Read(sequence)) return log.failure();
  }
  RETURN_IF_ERROR(folder_.ReplaceByEmptyStore(ClusterFolder::Replacement::kRepair));
  setup_.integrity.OnLogReplay();
  return absl::AbortedError("no replica is intact, so the store is rebuilt from the replication log");
}

absl::Status Member::TendTerm(Span now) {
  repair::Integrity& integrity = setup_.integrity;
  const uint64_t epoch = replica_->led_epoch();
  if (term_ != nullptr && term_->epoch() != epoch) {
    const bool is_news = !term_->recalled();
    term_->End("it is no longer the leader");
    if (is_news) setup_.on_change();
    awaits_request_ = false;
    if (term_->use() == Term::Use::kOver) SetTerm(nullptr);
  }
  const repair::TermPlan plan = repair::PlanTerm(*replica_, integrity, now);
  last_resort_ = plan.skipping != repair::Skipping::kNever;
  if (term_ == nullptr && epoch != 0 && !plan.serves()) return StepAside(plan, now);
  if (term_ == nullptr && epoch != 0 && replica_->record().format < replica_->options().format) {
    format_upgrade_.Tend(*replica_, *peers_, setup_.partition, now);
    return absl::OkStatus();
  }
  if (term_ == nullptr && epoch != 0 && applier_->applied() == applier_->log().last().sequence) {
    integrity.ResetGate(plan.skipping);
    parts_->leads_since = ToMicros(WallNow());
    // An election in etcd takes as long as a takeover, and should not end the engine.
    SetTerm(std::make_shared<Term>(epoch, 2 * setup_.options.failover_after, integrity, [this] { Post([] {}); }));
  }
  if (term_ == nullptr || term_->epoch() != epoch) return absl::OkStatus();

  const bool is_well = replica_->trouble(now) == Replica::Trouble::kNone;
  if (is_well) term_->TrustUntil(ToDuration(now) + kTrust);
  if (!term_->recalled()) steering_->HandOverIfUnsuited(disk_, now);
  const bool is_unfit = !plan.serves() || plan.skipping != integrity.skipping() || integrity.blocked();
  if ((steering_->hands_over() || is_unfit) && !term_->recalled()) {
    term_->Recall();
    setup_.on_change();
  }
  if (awaits_request_) return absl::OkStatus();
  if (const std::optional<Term::Request> request = term_->Next()) {
    if (integrity.TakeSkipped()) replica_->SetDataLoss(true);
    request->entry ? replica_->Commit(*request->entry, now, request->acknowledges) : replica_->Confirm(now);
    awaits_request_ = true;
  } else if (term_->use() == Term::Use::kOver && is_well) {
    if (!plan.serves()) return StepAside(plan, now);
    steering_->Resign(now);
  }
  return absl::OkStatus();
}

void Member::SetTerm(std::shared_ptr<Term> term) {
  term_ = term;
  if (term == nullptr) setup_.integrity.ResetGate();
  {
    MutexLock lock(mu_);
    offered_ = std::move(term);
  }
  Publish(Elapsed());
  setup_.on_change();
}

wire::FromFollower::Report Member::Report() const {
  wire::FromFollower::Report report;
  report.set_cluster(replica_->watch().found().cluster);
  ToWire(card_, report.mutable_card());
  report.set_version(kVersion);
  report.set_format(replica_->options().format);
  report.set_wall_micros(ToMicros(WallNow()));
  const DiskLevel disk = disk_;
  report.set_short_of_space(disk >= DiskLevel::kShort);
  report.set_recently_short(disk >= DiskLevel::kRecentlyShort);
  report.set_awaits_reopen(reopen_schedule_->requested());
  report.set_supports_drain(true);
  report.set_compaction(compaction_);
  report.set_problem(view()->problem);
  for (const std::string& warning : warnings_) report.add_warnings(warning);
  if (!parts_->notice.empty()) report.add_notices(parts_->notice);
  if (replica_->sees_rollback()) report.set_stale_epoch(replica_->watch().found().epoch);
  assessor_->FillReport(&report);
  return report;
}

void Member::PublishSequences() {
  MutexLock lock(mu_);
  commit_sequence_ = replica_->watch().found().last.sequence;
  last_entry_ = applier_->log().last();
}

void Member::Publish(Span now) {
  PublishSequences();
  publish_at_ = now + kPublishEvery;
  parts_->notice = folder_.QuarantineNotice();
  ClusterView described = Describe(*parts_, now);
  described.log_base = applier_->log().base().sequence;
  described.compactions = PeerCompactions(*parts_, now);
  if (described.role == v1::ClusterBroker::ROLE_LEADS) {
    for (const std::string& warning : warnings_) {
      described.cluster.add_problems(fmt::format("broker {}: {}", card_.name, warning));
    }
  }
  const auto next = std::make_shared<const ClusterView>(assessor_->Assess(std::move(described), now));
  const absl::Status space = CheckReplicaSpace(*replica_, *peers_, now);
  bool space_changed = false;
  std::shared_ptr<const ClusterView> before;
  {
    MutexLock lock(mu_);
    before = std::exchange(view_, next);
    space_changed = std::exchange(replica_space_, space).ok() != space.ok();
  }
  if (before == nullptr) return;
  if (next->cluster.epoch() != before->cluster.epoch() && next->role != v1::ClusterBroker::ROLE_LEADS) {
    LogFor("cluster").info("leader is broker={} epoch={} partition={}", next->cluster.leader(), next->cluster.epoch(),
                           setup_.partition);
  }
  // The words of a problem change with each member of etcd that is tried.
  const auto gist = [](const std::string& problem) { return problem.substr(0, problem.find('(')); };
  if (gist(next->problem) != gist(before->problem)) {
    next->problem.empty() ? LogFor("cluster").info("problem resolved partition={}", setup_.partition)
                          : LogFor("cluster").warn("problem=\"{}\" partition={}", next->problem, setup_.partition);
  }
  if (next->refusal != before->refusal || space_changed) setup_.on_change();
}

}  // namespace penstock::broker
