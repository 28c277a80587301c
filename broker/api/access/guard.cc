#include "broker/api/access/guard.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/access/audit_changes.h"
#include "broker/api/access/claims.h"
#include "broker/api/access/producer_check.h"
#include "broker/api/access/team_names.h"
#include "broker/api/access/withhold.h"
#include "broker/api/access/withhold_cluster.h"
#include "broker/api/admin/convert_queue.h"
#include "broker/api/lookup/task_key.h"
#include "broker/api/outbound/budgeted_call.h"
#include "broker/api/router.h"
#include "broker/api/uids/resolve.h"
#include "common/logging.h"
#include "common/protobuf_compat.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

using google::protobuf::Message;

absl::Status CheckLeads(const Method& method, const Api& api) {
  if (api.cluster == nullptr || !method.of_leader) return absl::OkStatus();
  // Only the first request of a stream both ways tells its partition.
  const bool both_ways = method.run == nullptr && method.open == nullptr;
  return both_ways && api.router != nullptr ? api.router->Misplaced() : api.cluster->Refusal();
}

// One call on its way through the check.
struct Admission {
  Admission(const Method& its_method, Api& its_api, Caller its_caller)
      : method(its_method), api(its_api), caller(std::move(its_caller)) {}

  // Calls `done` once, from any thread.
  void Check(const Message& request, const std::function<void(const absl::Status&)>& done) {
    if (const absl::Status status = CheckAtOnce(request); !status.ok()) return done(status);
    const std::optional<TaskKey> key = lookup::KeyOf(method, request);
    if (!key) return CheckSubject(done);
    if (MayBeProducer() && !key->queue.empty() && !pass->grant.Allows(Right::kSubmit, key->queue)) {
      if (const absl::Status status = CheckClaim(pass->grant, claim, nullptr); !status.ok()) return done(status);
    }
    lookup::ResolveRequest(api.context, request, *key, [this, done](const auto& by_id) {
      if (!by_id.ok()) return done(by_id.status());
      // A dead-lettered task is in another queue.
      resolved = *by_id;
      claim = ClaimOf(method, *resolved);
      CheckSubject(done);
    });
  }

  void CheckSubject(const std::function<void(const absl::Status&)>& done) {
    if (!claim.subject) return done(absl::OkStatus());
    const std::vector<std::string> any = {std::string(kAllQueues)};
    const bool anywhere = pass == nullptr || CheckClaim(pass->grant, claim, &any).ok();
    if (anywhere && !audited()) return done(absl::OkStatus());
    claim.subject->type->find_queues(api, claim.subject->id, max_age(),
                                     [this, anywhere, done](const absl::StatusOr<std::vector<std::string>>& found) {
                                       if (found.ok()) of_subject = *found;
                                       // Then only the audit wanted to know, and the method says itself what is wrong.
                                       if (anywhere) return done(absl::OkStatus());
                                       if (!found.ok()) return done(found.status());
                                       const absl::Status allowed = CheckClaim(pass->grant, claim, &of_subject);
                                       as_producer = !allowed.ok() && MayBeProducer();
                                       as_producer ? CheckProducer(queue(), done) : done(allowed);
                                     });
  }

  bool MayBeProducer() const {
    return claim.or_producer && PrincipalOf(pass) != nullptr && pass->grant.AllowsSomewhere(Right::kSubmit);
  }

  void CheckProducer(const std::string& task_queue, const std::function<void(const absl::Status&)>& done) const {
    const absl::Status denied = pass->grant.Lacks(method.right, "the queue of this task");
    if (!pass->grant.Allows(Right::kSubmit, task_queue)) return done(denied);
    IsProducerOf(api.context, claim.subject->id, pass->grant.name,
                 [denied, done](const absl::StatusOr<bool>& own) { done(own.ok() && !*own ? denied : own.status()); });
  }

  void CountRefusal(const absl::Status& status) const {
    // Every partition rejects a fan-out.
    if (method.route.kind == RouteRule::Kind::kFanOut && api.context.partition != 0) return;
    api.gate.CountRefusal(caller, method.name, status);
  }

  absl::Status CheckAtOnce(const Message& request) {
    if (!caller.vouched) {
      ASSIGN_OR_RETURN(pass, api.gate.Admit(caller.credentials, WallNow()));
    }
    RETURN_IF_ERROR(CheckLeads(method, api));
    if (caller.read_only && method.changes) {
      return absl::PermissionDeniedError("this port is read-only (broker option web.read_only)");
    }
    claim = ClaimOf(method, request);
    if (caller.dashboard && method.changes && IsProducerRight(method.right)) claim.audited = true;
    if (pass != nullptr && !MayBeProducer()) RETURN_IF_ERROR(CheckClaim(pass->grant, claim, nullptr));
    if (method.changes && method.right == Right::kAdminister) {
      LogFor("api").info("called method={} caller={} who={}", method.name, caller.address, who());
    }
    return absl::OkStatus();
  }

  std::string_view who() const { return pass == nullptr ? kAnonymous : std::string_view(pass->grant.name); }
  // What changes something is never decided by an old answer.
  absl::Duration max_age() const { return method.shared ? caller.max_age : absl::ZeroDuration(); }
  std::string queue() const { return of_subject.empty() ? "" : of_subject.front(); }
  bool audited() const { return claim.audited && api.audit.on(); }

  void Audit(const Message& request, const Message* response, const absl::Status& status, std::function<void()> done) {
    CountRefusal(status);
    // Such a call has changed nothing, and nobody was kept from anything.
    const bool idle = absl::IsInvalidArgument(status) || absl::IsNotFound(status) || absl::IsAlreadyExists(status) ||
                      absl::IsFailedPrecondition(status) || absl::IsResourceExhausted(status);
    if (!audited() || idle) return done();
    std::vector<std::string> queues = of_subject;
    queues.insert(queues.end(), claim.queues.begin(), claim.queues.end());
    if (claim.enqueues_into) queues.push_back(*claim.enqueues_into);
    v1::AuditEntry entry = MakeAuditEntry(method.name, who(), caller, queues, request, response, status);
    if (!changes.empty()) entry.set_result(changes);
    StoreAuditEntry(api, std::move(entry), std::move(done));
  }

  const Method& method;
  Api& api;
  const Caller caller;
  std::shared_ptr<const Pass> pass;
  Claim claim;
  std::shared_ptr<const Message> resolved;  // replaces a request that names its task by a unique key
  std::vector<std::string> of_subject;
  std::string changes;       // of a successful update, for its audit entry
  bool as_producer = false;  // only Claim::or_producer can allow the call
};

// Stands between a method and the transport's call. Owns itself until that has ended.
class GuardedCall final : public Call {
 public:
  GuardedCall(const Method& method, Api& api, const Message& request, Message* response, Call& call)
      : admission_(method, api, call.caller()), request_(&request), response_(*response), call_(call) {}

  void Start() {
    admission_.Check(*request_, [this](const absl::Status& status) {
      if (admission_.resolved != nullptr) request_ = admission_.resolved.get();
      status.ok() ? ReadOldValuesAndRun() : End(status);
    });
  }

  Caller caller() const override { return admission_.caller; }
  std::shared_ptr<const Pass> pass() const override { return admission_.pass; }
  bool by_key() const override { return admission_.resolved != nullptr; }
  absl::Duration Patience() const override { return call_.Patience(); }
  bool IsGone() const override { return call_.IsGone(); }
  ResponseSlot* response_slot() override { return call_.response_slot(); }
  void WakeAfter(absl::Duration time, std::function<void()> wake) override { call_.WakeAfter(time, std::move(wake)); }
  void End(const absl::Status& status) override {
    if (status.ok() && admission_.as_producer) {
      // The task may have been moved or replaced during the wait.
      const auto* wait = MessageAs<v1::WaitTaskResponse>(&response_);
      const std::string queue = wait == nullptr ? std::string() : QueueOfOutcome(wait->task());
      return admission_.CheckProducer(queue.empty() ? admission_.queue() : queue,
                                      [this](const absl::Status& allowed) { Respond(allowed); });
    }
    if (status.ok() && before_update_ != nullptr) {
      admission_.changes = *update_overlaps_ ? "old values unknown, because of a concurrent update"
                                             : DescribeChanges(*request_, *before_update_, response_);
    }
    update_overlaps_.reset();
    const Pass* const pass = admission_.pass.get();
    if (status.ok() && pass != nullptr) {
      WithholdCluster(pass, &response_);
      if (!pass->grant.Allows(Right::kRead, kAllQueues)) {
        if (const auto filter = admission_.method.scope.filter) filter(pass->grant, &response_);
        if (TurnPage()) return RunMethod();
      }
      // The work permission covers the payloads of leased tasks and of their stored follow-up tasks.
      if (admission_.method.right == Right::kWork) return Respond(status);
      if (const absl::Status shown = WithholdPayloads(pass, admission_.queue(), &response_); !shown.ok())
        return End(shown);
    }
    Respond(status);
  }

 private:
  void Respond(const absl::Status& status) {
    admission_.Audit(*request_, status.ok() ? &response_ : nullptr, status, [this, status] {
      const std::unique_ptr<GuardedCall> self(this);
      call_.End(status);
    });
  }

  void ReadOldValuesAndRun() {
    const std::unique_ptr<Message> read = admission_.audited() ? ReadRequestFor(*request_) : nullptr;
    if (read == nullptr) return RunMethod();
    update_overlaps_ = admission_.api.audit.open_updates().Begin(*read);
    CallWithin(admission_.api, *read, absl::ZeroDuration(), [this](const absl::Status&, const auto& before) {
      before_update_ = before;  // after a failed read, the update creates the resource or reports the error itself
      RunMethod();
    });
  }

  void RunMethod() {
    if (admission_.max_age() == absl::ZeroDuration())
      return admission_.method.run(admission_.api, *request_, &response_, *this);
    CallWithin(admission_.api, *request_, admission_.max_age(), [this](const absl::Status& status, const auto& shared) {
      if (status.ok()) response_.CopyFrom(*shared);
      End(status);
    });
  }

  // The token of a list of named things is the last name of its page, which may be one that is withheld. So it becomes
  // the last name that is shown. True: none is, and the request is for the next page now.
  bool TurnPage() {
    if (admission_.method.scope.visibility == ScopeRule::Visibility::kFilteredByHandler) return false;
    const google::protobuf::Descriptor& page = *response_.GetDescriptor();
    const auto* token = page.FindFieldByName("next_page_token");
    if (token == nullptr) return false;
    const auto* items = page.field(0);
    const auto* name = items->message_type()->field(0);
    const google::protobuf::Reflection& fields = *response_.GetReflection();
    const std::string next = fields.GetString(response_, token);
    if (name->name() != "name" || next.empty()) return false;
    if (const int shown = fields.FieldSize(response_, items); shown > 0) {
      const Message& last = fields.GetRepeatedMessage(response_, items, shown - 1);
      fields.SetString(&response_, token, last.GetReflection()->GetString(last, name));
      return false;
    }
    std::unique_ptr<Message> request(request_->New());
    request->CopyFrom(*request_);
    request->GetReflection()->SetString(request.get(), request->GetDescriptor()->FindFieldByName("page_token"), next);
    next_request_ = std::move(request);
    request_ = next_request_.get();
    response_.Clear();
    return true;
  }

  Admission admission_;
  const Message* request_;
  std::unique_ptr<Message> next_request_;
  std::shared_ptr<const Message> before_update_;
  std::shared_ptr<const std::atomic<bool>> update_overlaps_;
  Message& response_;
  Call& call_;
};

void RouteCall(const Method& method, Api& api, const Message& request, Message* response, Call& call) {
  if (method.resolve_name != nullptr && RunWithTeamName(method, api, request, response, call)) return;
  if (!method.task_id_fields.empty() && uids::RunWithUids(method, api, request, response, call)) return;
  if (api.router != nullptr) return api.router->Run(method, request, response, call);
  RunHere(method, api, request, response, call);
}

}  // namespace

void Run(const Method& method, Api& api, const Message& request, Message* response, Call& call) {
  const bool checks_protocol = method.request == &v1::GetProtocolRequest::default_instance();
  if (checks_protocol) api.gate.Refresh();  // it precedes a worker's stream; see Admit
  const bool always_small = checks_protocol || method.request == &v1::EnqueueRequest::default_instance();
  if (always_small || call.response_slot() == nullptr) return RouteCall(method, api, request, response, call);
  outbound::RunWithinBudget(RouteCall, method, api, request, response, call);
}

void Open(const Method& method, Api& api, std::shared_ptr<const Message> request, Caller caller,
          std::shared_ptr<OutStream> stream) {
  stream->SetRecipient(api, caller);
  if (uids::OpenWithUid(method, api, request, caller, stream)) return;
  if (api.router != nullptr) return api.router->Open(method, std::move(request), std::move(caller), std::move(stream));
  OpenHere(method, api, std::move(request), std::move(caller), std::move(stream));
}

void RunHere(const Method& method, Api& api, const Message& request, Message* response, Call& call) {
  // Enqueues and reads of a broker without an access file pay for none of it.
  const bool plain = !method.audited && !call.has_conditions() && !lookup::KeyOf(method, request);
  if (plain && !api.gate.controlled() && CheckLeads(method, api).ok()) return method.run(api, request, response, call);
  (new GuardedCall(method, api, request, response, call))->Start();
}

void OpenHere(const Method& method, Api& api, std::shared_ptr<const Message> request, Caller caller,
              std::shared_ptr<OutStream> stream) {
  const auto admission = std::make_shared<Admission>(method, api, std::move(caller));
  admission->Check(*request, [admission, request, stream = std::move(stream)](absl::Status status) {
    if (status.ok()) {
      stream->Begin(admission->api.calls, admission->pass, admission->queue());
      status = admission->method.open(admission->api, admission->resolved ? *admission->resolved : *request, stream);
    }
    admission->Audit(*request, nullptr, status, [stream, status] {
      if (!status.ok()) stream->End(status);
    });
  });
}

absl::StatusOr<std::shared_ptr<const Pass>> Admit(const Method& method, Api& api, const Caller& caller) {
  Admission admission(method, api, caller);
  // A worker exits if its first connection is rejected, so it must not be judged by an outdated file.
  if (method.right == Right::kWork) api.gate.Refresh();
  const absl::Status status = admission.CheckAtOnce(*method.request);
  admission.CountRefusal(status);
  RETURN_IF_ERROR(status);
  return admission.pass;
}

absl::Status CheckRequest(const Gate& gate, const Caller& caller, const Pass* pass, const Message& request) {
  if (pass == nullptr) return absl::OkStatus();
  const Method& method = MethodFor(request);
  absl::Status status = CheckClaim(pass->grant, ClaimOf(method, request), nullptr);
  gate.CountRefusal(caller, method.name, status);
  return status;
}

void StoreAuditEntry(Api& api, v1::AuditEntry entry, std::function<void()> done) {
  if (api.router != nullptr) return api.router->Audit(std::move(entry), std::move(done));
  api.audit.Add(std::move(entry), std::move(done));
}

void AuditEvent(Api& api, std::string_view event, std::string_view who, const Caller& caller,
                std::function<void()> done) {
  if (!api.audit.on()) return done();
  StoreAuditEntry(api, MakeAuditEvent(event, who, caller, {}, v1::GetCallerRequest()), std::move(done));
}

void AuditCooldown(Api& api, const Caller& caller, const Pass* pass, const StartedCooldown& cooldown) {
  const int allowance = api.audit.on() ? api.audit.TakeCooldownAllowance(cooldown.queue) : 0;
  if (allowance == 0) return;
  v1::QueuePause details;
  ToProto(PauseView{cooldown.part, api.context.WallNow() + cooldown.duration, true}, &details);
  v1::AuditEntry entry =
      MakeAuditEvent("Cooldown", pass == nullptr ? kAnonymous : pass->grant.name, caller, {cooldown.queue}, details);
  if (allowance == 1) entry.set_result("further cooldowns of this queue are not recorded until the next hour");
  StoreAuditEntry(api, std::move(entry), [] {});
}

}  // namespace penstock::broker
