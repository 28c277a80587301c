#include "broker/routing/partition_router.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "broker/api/access/claims.h"
#include "broker/api/access/guard.h"
#include "broker/api/access/withhold_cluster.h"
#include "broker/api/out_stream.h"
#include "broker/api/outbound/memory.h"
#include "broker/api/own_call.h"
#include "broker/api/sign_out/revocation.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

using google::protobuf::Message;
using Kind = Destination::Kind;

// A status is needed most when a leader hangs, and then tells of the other partitions.
constexpr absl::Duration kStatusPatience = absl::Seconds(2);

// Ends a call that was passed on when its caller has left, whichever of the two is known first.
class Abandonment {
 public:
  void OnGone() { Meet(nullptr); }
  void OnPassed(std::function<void()> stop) { Meet(std::move(stop)); }

 private:
  void Meet(std::function<void()> stop) {
    {
      MutexLock lock(mu_);
      gone_ |= stop == nullptr;
      if (stop != nullptr) stop_ = std::move(stop);
      stop = gone_ ? stop_ : nullptr;
    }
    if (stop != nullptr) stop();
  }

  Mutex mu_;
  bool gone_ ABSL_GUARDED_BY(mu_) = false;
  std::function<void()> stop_ ABSL_GUARDED_BY(mu_);
};

}  // namespace

// --- where a call goes ---

absl::Status PartitionRouter::Misplaced() const {
  for (const Api* api : apis_) RETURN_IF_ERROR(api->cluster->leader().misplaced);
  return absl::OkStatus();
}

absl::StatusOr<Destination> PartitionRouter::Admit(const Method& method, const Message& request,
                                                   const Caller& caller) const {
  if (!caller.vouched) {
    const absl::Status admitted = front().gate.Admit(caller.credentials, WallNow()).status();
    front().gate.CountRefusal(caller, method.name, admitted);
    RETURN_IF_ERROR(admitted);
  }
  if (method.of_leader) RETURN_IF_ERROR(Misplaced());
  if (!is_partitioned()) {
    const RouteRule& rule = method.route;
    const bool is_local = rule.kind == RouteRule::Kind::kLocalMember || rule.kind == RouteRule::Kind::kThisBroker ||
                          (rule.is_local != nullptr && rule.is_local(request));
    return Destination{is_local ? Kind::kHere : Kind::kOne};
  }
  ASSIGN_OR_RETURN(Destination destination, DestinationOf(method, request, placement()));
  if (destination.kind == Kind::kAny) destination = {Kind::kOne, AnyLed()};
  return destination;
}

absl::StatusOr<Api*> PartitionRouter::ApiFor(const Caller::PassedOn& passed_on) const {
  Api* const api = passed_on.partition < apis_.size() ? apis_[passed_on.partition] : nullptr;
  if (api != nullptr && passed_on.cluster != 0 && passed_on.cluster == api->cluster->leader().cluster) return api;
  if (api != nullptr && passed_on.cluster != 0 && api->cluster->leader().cluster == 0) {
    return NotLeader("the broker has not loaded its cluster metadata yet", "");
  }
  return absl::UnavailableError(
      "this port accepts only brokers of the same cluster, and the caller is not a known member");
}

uint8_t PartitionRouter::AnyLed() const {
  auto found = std::find_if(apis_.begin(), apis_.end(), [](Api* api) { return api->cluster->Refusal().ok(); });
  if (found == apis_.end())
    found = std::find_if(apis_.begin(), apis_.end(), [](Api* api) { return api->cluster->leader().lives; });
  return found == apis_.end() ? 0 : static_cast<uint8_t>(found - apis_.begin());
}

std::string PartitionRouter::LeaderFor(const Method& method, uint8_t partition, Caller* caller) const {
  ClusterDoor::Leader leader = api(partition).cluster->leader();
  // A leader that waits for a copy gives no sign of life, and only what steers the cluster is of use to it.
  if (stopping_ || leader.address.empty() || (method.of_leader && !leader.lives)) return "";
  caller->passed_on = {leader.cluster, partition};
  return std::move(leader.address);
}

absl::Status PartitionRouter::RedirectIfUnserved(uint8_t partition, const absl::Status& status) const {
  const bool unimplemented = absl::IsUnimplemented(status);
  if (!unimplemented && LeaderOf(status) != "") return status;
  const absl::Status refusal = api(partition).cluster->Refusal();
  const std::string leader = LeaderOf(refusal).value_or("");
  const std::string_view cause =
      unimplemented ? "the leader's version does not accept this call from a follower" : ToStd(status.message());
  if (!LeaderOf(refusal)) return NotLeader(cause, "");
  return NotLeader(fmt::format("{} (forwarding failed: {})", ToStd(refusal.message()), cause), leader);
}

void PartitionRouter::CancelStaleCalls() {
  for (size_t partition = 0; partition < apis_.size(); ++partition) {
    const ClusterDoor::Leader leader = apis_[partition]->cluster->leader();
    if (leader.cluster != 0) forwarder_.CancelStale(static_cast<uint8_t>(partition), leader.address);
  }
}

void PartitionRouter::Stop(absl::Duration grace) {
  stopping_ = true;
  forwarder_.AwaitChanges(grace);
  calls.StopAll();
}

// --- calls ---

void PartitionRouter::Run(const Method& method, const Message& request, Message* response, Call& call) {
  // The only leader need not identify the caller here. Forwarded calls have conditions.
  if (!is_partitioned() && !call.has_conditions() && front().cluster->Refusal().ok()) {
    return RunHere(method, front(), request, response, call);
  }
  const Caller caller = call.caller();
  if (caller.passed_on) {
    const absl::StatusOr<Api*> api = ApiFor(*caller.passed_on);
    return api.ok() ? RunHere(method, **api, request, response, call) : call.End(api.status());
  }
  const absl::StatusOr<Destination> destination = Admit(method, request, caller);
  if (!destination.ok()) return call.End(destination.status());
  if (destination->kind == Kind::kHere) return RunHere(method, api(destination->partition), request, response, call);
  if (destination->kind == Kind::kAll) return Gather(method, request, response, call);
  if (destination->search != nullptr) return Search(*destination, method, request, response, call);
  if (method.route.partial && !method.of_leader) return RunWithLocalFallback(method, request, response, call);
  RunIn(destination->partition, method, request, response, call);
}

void PartitionRouter::RunWithLocalFallback(const Method& method, const Message& request, Message* response,
                                           Call& call) {
  Caller caller = call.caller();
  const std::string leader = front().cluster->leader().lives ? LeaderFor(method, 0, &caller) : "";
  if (leader.empty()) return RunHere(method, front(), request, response, call);
  auto done = [this, &method, &request, response, &call](const absl::Status& status) {
    if (!absl::IsUnavailable(status) && !absl::IsDeadlineExceeded(status)) return call.End(status);
    response->Clear();
    RunHere(method, front(), request, response, call);
  };
  forwarder_.Ask(leader, method, request, caller, std::min(call.Patience() / 2, kStatusPatience), response, done);
}

StreamHandler* PartitionRouter::Forward(const Method& method, uint8_t partition, Caller caller,
                                        std::shared_ptr<const Pass> pass, StreamTransport& transport) {
  const std::string leader = LeaderFor(method, partition, &caller);
  if (leader.empty()) return nullptr;
  return forwarder_.Proxy(
      leader, method, caller, std::move(pass), transport, *outbound::MemoryOf(front()).clients,
      [this, partition](const absl::Status& status) { return RedirectIfUnserved(partition, status); });
}

void PartitionRouter::Open(const Method& method, std::shared_ptr<const Message> request, Caller caller,
                           std::shared_ptr<OutStream> stream) {
  if (caller.passed_on) {
    const absl::StatusOr<Api*> api = ApiFor(*caller.passed_on);
    if (!api.ok()) return stream->End(api.status());
    return OpenHere(method, **api, std::move(request), std::move(caller), std::move(stream));
  }
  const absl::StatusOr<Destination> destination = Admit(method, *request, caller);
  if (!destination.ok()) return stream->End(destination.status());
  const std::string leader = LeaderFor(method, destination->partition, &caller);
  if (!leader.empty()) {
    const auto pass =
        caller.vouched ? std::shared_ptr<const Pass>() : front().gate.Admit(caller.credentials, WallNow());
    if (!pass.ok()) return stream->End(pass.status());
    return forwarder_.Open(
        leader, method, std::move(request), caller, *pass, stream,
        [this](const absl::Status& status) { return is_partitioned() ? status : RedirectIfUnserved(0, status); });
  }
  OpenHere(method, api(destination->partition), std::move(request), std::move(caller), std::move(stream));
}

void PartitionRouter::RunIn(uint8_t partition, const Method& method, const Message& request, Message* response,
                            Call& call) {
  Caller caller = call.caller();
  const std::string leader = LeaderFor(method, partition, &caller);
  if (leader.empty()) return RunHere(method, api(partition), request, response, call);
  const auto abandonment = std::make_shared<Abandonment>();
  // A wait would keep its place among the leader's watchers. No wait lasts for so long, and other calls end soon.
  if (method.long_poll) {
    if (call.IsGone()) return call.End(CallerIsGone());
    call.WakeAfter(2 * ToDuration(front().context.limits.wait_max), [abandonment] { abandonment->OnGone(); });
  }
  abandonment->OnPassed(forwarder_.Ask(leader, method, request, caller, call.Patience(), response,
                                       [this, &call](const absl::Status& status) {
                                         call.End(is_partitioned() ? status : RedirectIfUnserved(0, status));
                                       }));
}

void PartitionRouter::RunInAll(const Method& method, const Message& request, const Caller& caller,
                               absl::Duration patience, bool here, AllDone done) {
  struct Gathered {
    std::vector<PartAnswer> answers;
    std::atomic<size_t> missing;
    AllDone done;
  };
  const size_t partitions = apis_.size();
  const auto gathered = std::make_shared<Gathered>();
  gathered->answers.resize(partitions);
  gathered->missing = partitions;
  gathered->done = std::move(done);
  for (uint8_t partition = 0; partition < static_cast<uint8_t>(partitions); ++partition) {
    PartAnswer& answer = gathered->answers[partition];
    answer.response.reset(method.response->New());
    auto* const call = new OwnCall(caller, patience, [gathered, &answer](const absl::Status& status) {
      answer.status = status;
      if (--gathered->missing == 0) gathered->done(std::move(gathered->answers));
    });
    Message* const response = answer.response.get();
    here ? RunHere(method, api(partition), request, response, *call)
         : RunIn(partition, method, request, response, *call);
  }
}

void PartitionRouter::Gather(const Method& method, const Message& request, Message* response, Call& call) {
  const RouteRule& rule = method.route;
  const auto merge = [this, &rule, &request, response, &call](std::vector<PartAnswer> answers) {
    v1::GetClusterRequest own;
    own.set_own_view(true);
    for (uint8_t partition = 0; rule.partial && partition < answers.size(); ++partition) {
      if (answers[partition].status.ok()) continue;
      api(partition).cluster->Do(own,
                                 [&](const auto& view) { answers[partition].own_view = view.value_or(v1::Cluster()); });
    }
    const absl::Status status = rule.merge(request, answers, front().context.limits, response);
    const Caller caller = call.caller();
    if (!status.ok() || !rule.partial || caller.vouched) return call.End(status);
    // The merge adds this broker's own views and the patterns of all partitions, which no guard has filtered.
    const auto pass = front().gate.Admit(caller.credentials, WallNow());
    if (pass.ok()) WithholdCluster(pass->get(), response);
    call.End(pass.status());
  };
  RunInAll(method, request, call.caller(), rule.partial ? std::min(call.Patience(), kStatusPatience) : call.Patience(),
           /*here=*/rule.is_local != nullptr && rule.is_local(request), merge);
}

void PartitionRouter::Search(const Destination& destination, const Method& method, const Message& request,
                             Message* response, Call& call) {
  Caller caller = call.caller();
  const auto pass = caller.vouched ? std::shared_ptr<const Pass>() : front().gate.Admit(caller.credentials, WallNow());
  // Such a caller learns nothing of names. The partition refuses him, and notes that.
  if (!pass.ok() || (*pass != nullptr && !CheckClaim((*pass)->grant, ClaimOf(method, request), nullptr).ok())) {
    return RunIn(destination.partition, method, request, response, call);
  }
  const auto go_on = [this, destination, &method, &request, response, &call](const std::vector<PartAnswer>& answers) {
    const auto has_it = [](const PartAnswer& answer) { return answer.status.ok(); };
    const auto holder = std::find_if(answers.begin(), answers.end(), has_it);
    const auto partition = static_cast<uint8_t>(holder - answers.begin());
    if (holder != answers.end() && destination.kind == Kind::kNewName && partition != destination.partition) {
      return call.End(
          absl::AlreadyExistsError(fmt::format("this name is already in use for a queue in partition {}", partition)));
    }
    // Two callers may have made it at the same moment.
    if (holder != answers.end() && std::any_of(holder + 1, answers.end(), has_it)) {
      if (method.route.merge != nullptr) return Gather(method, request, response, call);
      return call.End(
          absl::FailedPreconditionError("this name exists in two partitions; delete it and create it again"));
    }
    if (holder != answers.end()) return RunIn(partition, method, request, response, call);
    for (const PartAnswer& answer : answers) {
      if (!absl::IsNotFound(answer.status) && !absl::IsInvalidArgument(answer.status)) return call.End(answer.status);
    }
    RunIn(destination.partition, method, request, response, call);
  };
  RunInAll(MethodFor(*destination.search), *destination.search,
           {.address = caller.address, .via = caller.via, .vouched = true}, call.Patience(),
           /*here=*/false, go_on);
}

// --- the audit, and coolings ---

void PartitionRouter::Audit(v1::AuditEntry entry, std::function<void()> done) {
  const ClusterDoor::Leader leader = front().cluster->leader();
  if (leader.address.empty()) {
    const absl::Status refusal = front().cluster->Refusal();
    if (refusal.ok()) return front().audit.Add(std::move(entry), std::move(done));
    AuditLog::LogUnstored(entry, refusal);
    return done();
  }
  wire::AuditEntry passed;
  passed.set_cluster(leader.cluster);
  passed.set_entry(entry.SerializeAsString());
  forwarder_.AddAuditEntry(leader.address, std::move(passed),
                           [entry = std::move(entry), done = std::move(done)](const absl::Status& status) {
                             if (!status.ok()) AuditLog::LogUnstored(entry, status);
                             done();
                           });
}

void PartitionRouter::TakeAuditEntry(const wire::AuditEntry& passed, const Forwarder::Done& done) {
  absl::Status status = ApiFor({passed.cluster(), 0}).status();
  status.Update(front().cluster->Refusal());
  v1::AuditEntry entry;
  if (!entry.ParseFromString(passed.entry())) status.Update(absl::InvalidArgumentError("cannot parse the entry"));
  if (!status.ok()) return done(status);
  front().audit.Add(std::move(entry), [done] { done(absl::OkStatus()); });
}

void PartitionRouter::TakeCoolings(const wire::Coolings& passed, const Forwarder::Done& done) {
  const auto partition = static_cast<uint8_t>(std::min<uint32_t>(passed.partition(), UINT8_MAX));
  const absl::StatusOr<Api*> api = ApiFor({passed.cluster(), partition});
  api.ok() ? CoolingSpreader::Take(**api, passed, done) : done(api.status());
}

// --- sign-outs ---

void PartitionRouter::RevokeCookies(uint8_t partition, const std::vector<sign_out::CookieId>& cookies,
                                    Forwarder::Done done) {
  const ClusterDoor::Leader leader = api(partition).cluster->leader();
  if (leader.address.empty()) return sign_out::StoreAsLeader(api(partition), cookies, std::move(done));
  wire::Revocations passed;
  passed.set_cluster(leader.cluster);
  passed.set_partition(partition);
  for (const sign_out::CookieId& cookie : cookies) {
    wire::Revocations::Cookie& added = *passed.add_cookies();
    added.set_token_hash(cookie.token_hash);
    added.set_expiry(cookie.expiry);
  }
  forwarder_.AddRevocations(leader.address, std::move(passed), std::move(done));
}

void PartitionRouter::TakeRevocations(const wire::Revocations& passed, const Forwarder::Done& done) {
  const absl::StatusOr<Api*> target = ApiFor({passed.cluster(), passed.partition()});
  if (!target.ok()) return done(target.status());
  std::vector<sign_out::CookieId> cookies;
  for (const auto& cookie : passed.cookies()) cookies.push_back({cookie.token_hash(), cookie.expiry()});
  sign_out::StoreAsLeader(**target, cookies, done);
}

}  // namespace penstock::broker
