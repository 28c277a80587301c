#include "broker/web/sso/provider_sign_in.h"

#include <algorithm>
#include <span>
#include <utility>

#include "absl/strings/escaping.h"
#include "broker/oidc/jwt.h"
#include "broker/web/connect_error.h"
#include "broker/web/resources.h"
#include "broker/web/sso/code_flow.h"
#include "broker/web/sso/session.h"
#include "common/logging.h"
#include "common/percent_encoding.h"
#include "common/random.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker::web::sso {
namespace {

using oidc::StringMember;

constexpr size_t kProviderThreads = 4;
constexpr size_t kQueuedSignInsMax = 32;
constexpr size_t kAttemptBytesMax = 16 << 10;
constexpr size_t kGroupsShown = 5;

absl::Status CheckHasRule(const AccessPolicy& policy, const Issuer& issuer, const SignedInUser& user) {
  const OidcIdentity& identity = user.identity;
  const auto has_rule = [&](const std::string& group) { return policy.HasRulesFor(identity.GroupPrincipal(group)); };
  if (policy.HasRulesFor(identity.Principal()) || std::ranges::any_of(identity.groups, has_rule)) {
    return absl::OkStatus();
  }
  const std::span shown(identity.groups.data(), std::min(identity.groups.size(), kGroupsShown));
  std::string groups = shown.empty() ? fmt::format("The provider sent no groups in the claim '{}'", issuer.groups_claim)
                                     : fmt::format("Your groups are {}", fmt::join(shown, ", "));
  if (identity.groups.size() > kGroupsShown)
    groups += fmt::format(" and {} more", identity.groups.size() - kGroupsShown);
  if (!user.groups_problem.empty()) groups = user.groups_problem;
  return absl::PermissionDeniedError(
      fmt::format("no access rule applies to {}; ask your administrator for access. {}", identity.Principal(), groups));
}

}  // namespace

void RedirectToDashboard(std::string_view issuer, Exchange& exchange) {
  if (!IsRead(exchange)) return;
  std::string location = "../../#/sign-in?provider=" + PercentEncode(issuer);
  for (const char* name : {"code", "state", "iss", "error", "error_description"}) {
    const auto found = exchange.request.query.find(name);
    if (found != exchange.request.query.end()) location += fmt::format("&{}={}", name, PercentEncode(found->second));
  }
  if (location.size() > kAttemptBytesMax) return exchange.AnswerText(414, "414: the provider's response is too long");
  exchange.SetHeader("Location", std::move(location));
  exchange.Answer(303, "");
}

ProviderSignIn::ProviderSignIn(Api& api, const OriginGuard& origins, const Callers& callers, const SignIn& sign_in,
                               std::string web_url)
    : api_(api), origins_(origins), callers_(callers), sign_in_(sign_in), web_url_(std::move(web_url)) {}

void ProviderSignIn::Handle(std::string_view path, const std::shared_ptr<Exchange>& exchange) {
  const HttpRequest& request = exchange->request;
  if (request.method != "POST") {
    exchange->SetHeader("Allow", "POST");
    return AnswerError(*exchange, absl::UnimplementedError("open the dashboard to sign in"), 405);
  }
  nlohmann::json body = oidc::ParseObject(request.body.substr(0, kAttemptBytesMax));
  absl::StatusOr<Attempt> attempt = ReadAttempt(request, body);
  if (!attempt.ok()) return AnswerError(*exchange, attempt.status());
  if (path == kStartPath) return Start(exchange, *std::move(attempt), StringMember(body, "prompt") == "login");
  Finish(exchange, *std::move(attempt), std::move(body));
}

void ProviderSignIn::Stop() {
  stop_.request_stop();
  if (threads_ != nullptr) threads_->Stop();
}

absl::StatusOr<Attempt> ProviderSignIn::ReadAttempt(const HttpRequest& request, const nlohmann::json& body) const {
  if (!body.is_object()) return absl::InvalidArgumentError("expected a JSON object of at most 16 KiB");
  const std::shared_ptr<const AccessPolicy> policy = api_.gate.policy();
  const Issuer* const issuer = policy == nullptr ? nullptr : policy->FindIssuer(StringMember(body, "provider"));
  if (issuer == nullptr || !issuer->sign_in) {
    return absl::NotFoundError("this provider is not configured for sign-in; reload the page");
  }
  // Only the page knows the prefix that a proxy strips.
  ASSIGN_OR_RETURN(const WebUrl page, ParseWebUrl(StringMember(body, "dashboardUrl")));
  if (web_url_.empty()) {
    RETURN_IF_ERROR(origins_.CheckHost(request));
    if (origins_.IsCrossOrigin(request) || page.host != HostOfAuthority(request.Header("host"))) {
      return absl::FailedPreconditionError("the dashboard's URL does not match the request's host; set web.url");
    }
  } else if (page.ToString() != web_url_) {
    return absl::FailedPreconditionError(
        fmt::format("open {} (web.url) to sign in with {}", web_url_, issuer->sign_in->label));
  }
  return Attempt{.issuer = *issuer,
                 .redirect_uri = fmt::format("{}{}{}", page.ToString(), kRedirectPath, issuer->name),
                 .secret = StringMember(body, "secret")};
}

void ProviderSignIn::Start(const std::shared_ptr<Exchange>& exchange, Attempt attempt, bool reauthenticate) {
  attempt.secret = absl::WebSafeBase64Escape(RandomBytes(32));
  RunInBackground(exchange, [this, exchange, attempt = std::move(attempt), reauthenticate]() -> absl::Status {
    const CodeFlow flow(*api_.gate.verifier(), attempt, stop_.get_token());
    ASSIGN_OR_RETURN(const std::string url, flow.AuthorizationUrl(reauthenticate));
    exchange->Post([exchange, body = nlohmann::json{{"url", url}, {"secret", attempt.secret}}.dump()] {
      exchange->SetHeader("Content-Type", "application/json");
      exchange->Answer(200, body + "\n");
    });
    return absl::OkStatus();
  });
}

void ProviderSignIn::Finish(const std::shared_ptr<Exchange>& exchange, Attempt attempt, nlohmann::json body) {
  RunInBackground(exchange, [this, exchange, attempt = std::move(attempt), body = std::move(body)]() -> absl::Status {
    const CodeFlow flow(*api_.gate.verifier(), attempt, stop_.get_token());
    ASSIGN_OR_RETURN(const SignedInUser user, flow.Finish(body));
    exchange->Post([this, exchange, issuer = attempt.issuer, user] { Admit(exchange, issuer, user); });
    return absl::OkStatus();
  });
}

void ProviderSignIn::Admit(const std::shared_ptr<Exchange>& exchange, const Issuer& issuer, SignedInUser user) const {
  // An ID token often expires within minutes. It only has to be valid at sign-in.
  user.identity.expiry = WallNow() + issuer.sign_in->session_lifetime;
  Caller caller = callers_.Identify(exchange->request);
  caller.credentials = SessionCredentials(user.identity);
  api_.gate.Refresh();  // the user's rule may have been added a moment ago
  const absl::Status allowed = CheckHasRule(*api_.gate.policy(), issuer, user);
  if (!allowed.ok()) {
    api_.gate.CountRefusal(caller, "SignIn", allowed);
    return AnswerError(*exchange, allowed);
  }
  if (!user.groups_problem.empty()) {
    LogFor("access").warn("signing in without groups principal=\"{}\" reason=\"{}\"", user.identity.Principal(),
                          user.groups_problem);
  }
  sign_in_.StartSession(exchange, caller, SignInMethod::kCodeFlow);
}

void ProviderSignIn::RunInBackground(const std::shared_ptr<Exchange>& exchange, std::function<absl::Status()> work) {
  if (threads_ == nullptr) threads_ = std::make_unique<ReadPool>(kProviderThreads, kQueuedSignInsMax);
  const absl::Status queued = threads_->Submit([this, exchange, work = std::move(work)] {
    const absl::Status status = exchange->HasDisconnected() ? absl::CancelledError("the browser disconnected") : work();
    if (!status.ok()) exchange->Post([this, exchange, status] { Fail(*exchange, status); });
  });
  if (!queued.ok()) Fail(*exchange, absl::UnavailableError("too many sign-ins are in progress; try again"));
}

// Anyone can cause a failure, so the log is rate limited.
void ProviderSignIn::Fail(Exchange& exchange, const absl::Status& status) {
  if (ElapsedNow() >= next_warning_) {
    next_warning_ = ElapsedNow() + absl::Seconds(1);
    LogFor("access").warn("sign-in failed address={} error=\"{}\"", callers_.Identify(exchange.request).address,
                          ToStd(status.message()));
  }
  AnswerError(exchange, status);
}

}  // namespace penstock::broker::web::sso
