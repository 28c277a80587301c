#include "broker/api/access/access_calls.h"

#include <algorithm>
#include <utility>

#include "broker/api/access/audit_choice.h"
#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "broker/api/outbound/budget.h"
#include "broker/api/page_token.h"
#include "broker/api/quota/quota_calls.h"
#include "common/access/rule_message.h"
#include "common/status.h"
#include "common/text.h"

namespace penstock::broker {
namespace {

constexpr size_t kAskedBytesMax = 256;
constexpr size_t kActionBytesMax = 64;
// Entries that one read looks at, and those that one message of FollowAudit has.
constexpr int kEntriesRead = 10'000;
constexpr int kEntriesSaid = 200;

void GetCaller(Api&, const v1::GetCallerRequest&, v1::GetCallerResponse* response, Call& call) {
  response->set_read_only(call.caller().read_only);
  if (const std::shared_ptr<const Pass> pass = call.pass()) {
    const Grant& grant = pass->grant;
    response->set_name(grant.name);
    response->set_access_controlled(true);
    if (const auto& identity = pass->credentials.identity) {
      for (const std::string& group : identity->groups) response->add_groups(identity->GroupPrincipal(group));
    }
    for (const AccessRule& rule : *grant.rules) ShowRule(rule, response->add_rules());
    if (grant.ends != absl::InfiniteFuture()) SetTimestamp(ToMicros(grant.ends), response->mutable_expire_time());
  } else {
    response->set_name(std::string(kAnonymous));
    ShowRule({{}, {std::string(kAllQueues)}, Rights::All()}, response->add_rules());
  }
  call.End(absl::OkStatus());
}

void CheckAccess(Api& api, const v1::CheckAccessRequest& request, v1::CheckAccessResponse* response, Call& call) {
  call.End(FindRules(api.gate.policy().get(), request, response));
}

void ListAuditEntries(Api& api, const v1::ListAuditEntriesRequest& request, v1::ListAuditEntriesResponse* response,
                      Call& call) {
  absl::StatusOr<AuditListing> asked = ToAuditListing(request, api.context.limits, call.pass());
  if (!asked.ok()) return call.End(asked.status());
  ReadThenEnd(api, call, [response, listing = *std::move(asked)](TaskReader* reader) {
    int seen = 0;
    size_t bytes = 0;
    return AuditLog::Scan(*reader, listing.before, /*backward=*/true, [&](v1::AuditEntry entry) {
      if (listing.choice.IsTooOld(entry)) return false;
      if (++seen > kEntriesRead || bytes >= kPageBytes ||
          static_cast<uint32_t>(response->entries_size()) >= listing.page_size) {
        response->set_next_page_token(PageToken{.phase = kAuditPage, .place = {entry.position() + 1}}.ToString());
        return false;
      }
      if (!listing.choice.Fits(entry)) return true;
      bytes += entry.ByteSizeLong();
      *response->add_entries() = std::move(entry);
      return true;
    });
  });
}

// Reads on from where it is whenever its last message is written: it holds nothing for a slow reader. One step follows
// the other, on whichever thread.
class AuditFollower final : public OutStream::Source, public std::enable_shared_from_this<AuditFollower> {
 public:
  AuditFollower(Api& api, AuditChoice choice, uint64_t position, const std::shared_ptr<OutStream>& stream)
      : api_(api), choice_(std::move(choice)), position_(position), stream_(stream) {}

  void OnWritten() override {
    wake_ = std::make_shared<std::function<void()>>([weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->Read();
    });
    const std::shared_ptr<std::function<void()>> wake = wake_;  // the next step may replace it
    api_.audit.WhenBeyond(position_, wake);
  }

 private:
  void Read() {
    const uint64_t stored = api_.audit.last_position();
    const absl::Status refused =
        api_.context.Read([self = shared_from_this(), stored](std::unique_ptr<TaskReader> reader) {
          const absl::Status status = reader == nullptr ? StoppingError() : self->SayNext(*reader, stored);
          if (!status.ok()) self->stream_->End(status);
        });
    if (!refused.ok()) stream_->End(refused);
  }

  absl::Status SayNext(const TaskReader& reader, uint64_t stored) {
    auto response = std::make_unique<v1::FollowAuditResponse>();
    int seen = 0;
    size_t bytes = 0;
    RETURN_IF_ERROR(AuditLog::Scan(reader, position_, /*backward=*/false, [&](v1::AuditEntry entry) {
      position_ = entry.position();
      if (choice_.Fits(entry)) {
        bytes += entry.ByteSizeLong();
        *response->add_entries() = std::move(entry);
      }
      return ++seen < kEntriesRead && response->entries_size() < kEntriesSaid && bytes < outbound::kUncountedBytes;
    }));
    if (seen == 0) position_ = stored;
    response->entries().empty() ? OnWritten() : stream_->Say(std::move(response));
    return absl::OkStatus();
  }

  Api& api_;
  const AuditChoice choice_;
  uint64_t position_;
  const std::shared_ptr<OutStream> stream_;
  std::shared_ptr<std::function<void()>> wake_;
};

absl::Status FollowAudit(Api& api, const v1::FollowAuditRequest& request, const std::shared_ptr<OutStream>& stream) {
  ASSIGN_OR_RETURN(AuditChoice choice, AuditChoice::Make(request.filter(), stream->pass()));
  const uint64_t last = api.audit.last_position();
  // After a restore positions are given again: who is ahead of them gets all that is new.
  const uint64_t position = request.has_after_position() ? std::min(request.after_position(), last) : last;
  stream->Attach(std::make_shared<AuditFollower>(api, std::move(choice), position, stream));
  stream->Say(std::make_unique<v1::FollowAuditResponse>());
  return absl::OkStatus();
}

// --- scopes and routes ---

void ClaimNoPermission(const v1::GetCallerRequest&, Claim* claim) { claim->rights.clear(); }

}  // namespace

absl::Status FindRules(const AccessPolicy* policy, const v1::CheckAccessRequest& request,
                       v1::CheckAccessResponse* response) {
  RETURN_IF_ERROR(CheckSize(FieldPath("who"), request.who(), 0, kAskedBytesMax));
  RETURN_IF_ERROR(CheckSize(FieldPath("action"), request.action(), 1, kActionBytesMax));
  RETURN_IF_ERROR(CheckSize(FieldPath("queue"), request.queue(), 0, kAskedBytesMax));
  const absl::StatusOr<Right> right = RightFor(request.action());
  if (!right.ok()) return BadField(FieldPath("action"), ToStd(right.status().message()));
  if (policy == nullptr) {
    return absl::FailedPreconditionError("this broker has no access file (access.file), so all calls are allowed");
  }
  response->set_right(std::string(NameOf(*right)));
  for (const AccessRule* rule :
       policy->RulesThatAllow(request.who(), *right, ScopeOf(request.action(), request.queue()))) {
    ShowRule(*rule, response->add_rules());
  }
  return absl::OkStatus();
}

std::vector<Method> AccessMethods() {
  return {
      Unary<v1::GetCallerRequest, v1::GetCallerResponse>(
          kAsks, Right::kRead, scope::Of<ClaimNoPermission, ScopeRule::Visibility::kFilteredByHandler>(),
          route::AnyPartition(), GetCaller),
      Unary<v1::CheckAccessRequest, v1::CheckAccessResponse>(kAsks, Right::kAdminister, scope::Broker(),
                                                             route::AnyPartition(), CheckAccess),
      quota::ListQuotasMethod(),
      Unary<v1::ListAuditEntriesRequest, v1::ListAuditEntriesResponse>(
          kAsks, Right::kOperate, scope::AnyQueueFilteredByHandler(), route::FirstPartition(), ListAuditEntries),
      Stream<v1::FollowAuditRequest, v1::FollowAuditResponse>(
          kAsks, Right::kOperate, scope::AnyQueueFilteredByHandler(), route::FirstPartition(), FollowAudit),
  };
}

}  // namespace penstock::broker
