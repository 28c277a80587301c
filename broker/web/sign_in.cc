#include "broker/web/sign_in.h"

#include <string>
#include <utility>
#include <vector>

#include "broker/api/access/guard.h"
#include "broker/api/sign_out/revocation.h"
#include "broker/web/connect_error.h"
#include "broker/web/session_cookies.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "nlohmann/json.hpp"

namespace penstock::broker {
namespace {

constexpr size_t kSignInBodyBytesMax = 16 << 10;

// Only a token can start a session. A cookie must not renew itself.
Credentials ReadSignInToken(const Gate& gate, const HttpRequest& request) {
  Credentials credentials;
  const auto body = nlohmann::json::parse(request.body.substr(0, kSignInBodyBytesMax), nullptr, false);
  if (body.is_object() && body.contains("token") && body["token"].is_string()) {
    gate.SetToken(body["token"].get<std::string>(), &credentials);
  } else if (const std::string_view token = request.Header("penstock-token"); !token.empty()) {
    gate.SetToken(token, &credentials);
  } else {
    gate.SetAuthorization(request.Header("authorization"), &credentials);
  }
  return credentials;
}

std::string DescribeSession(const Api& api, const HttpRequest& request) {
  nlohmann::json session = {{"signedIn", !web::ReadSessionCookies(api, request).empty()}};
  if (const std::shared_ptr<const AccessPolicy> policy = api.gate.policy()) {
    for (const Issuer& issuer : policy->issuers()) {
      if (issuer.sign_in) session["providers"].push_back({{"name", issuer.name}, {"label", issuer.sign_in->label}});
    }
  }
  return session.dump() + "\n";
}

void AnswerSignOut(Exchange& exchange, const absl::Status& stored) {
  if (stored.ok()) return exchange.Answer(204, "");
  LogFor("web").warn("cannot store a sign-out; retrying error=\"{}\"", ToStd(stored.message()));
  const absl::Status error = absl::UnavailableError(
      "you are signed out, but the broker could not store the sign-out yet and keeps retrying. If the session cookie "
      "may have been copied, revoke your token");
  AnswerError(exchange, WithErrorReason(error, "REVOCATION_PENDING"));
}

}  // namespace

void SignIn::Handle(const std::shared_ptr<Exchange>& exchange) const {
  const HttpRequest& request = exchange->request;
  if (request.method == "POST") {
    exchange->route = "sign_in";
    if (const absl::Status status = CreateSession(exchange); !status.ok()) AnswerError(*exchange, status);
  } else if (request.method == "DELETE") {
    exchange->route = "sign_out";
    DeleteSession(exchange);
  } else if (request.method == "GET") {
    exchange->SetHeader("Content-Type", "application/json");
    exchange->Answer(200, DescribeSession(api_, request));
  } else {
    exchange->SetHeader("Allow", "GET, POST, DELETE");
    AnswerError(*exchange, absl::UnimplementedError("use POST to sign in and DELETE to sign out"), 405);
  }
}

absl::Status SignIn::CreateSession(const std::shared_ptr<Exchange>& exchange) const {
  if (!api_.gate.controlled()) return absl::FailedPreconditionError("no token is required: access.file is not set");
  RETURN_IF_ERROR(origins_.CheckScheme(exchange->request));
  const auto start = [this, exchange](const Credentials& credentials) {
    exchange->Post([this, exchange, credentials] {
      Caller caller = callers_.Identify(exchange->request);
      caller.credentials = credentials;
      StartSession(exchange, caller, web::sso::SignInMethod::kToken);
    });
  };
  const Credentials credentials = ReadSignInToken(api_.gate, exchange->request);
  credentials.await_keys == nullptr ? start(credentials) : credentials.await_keys(start);
  return absl::OkStatus();
}

void SignIn::StartSession(const std::shared_ptr<Exchange>& exchange, const Caller& caller,
                          web::sso::SignInMethod method) const {
  const absl::StatusOr<std::shared_ptr<const Pass>> admitted = api_.gate.Admit(caller.credentials, WallNow());
  if (!admitted.ok()) {
    api_.gate.CountRefusal(caller, "SignIn", admitted.status());
    return AnswerError(*exchange, admitted.status());
  }
  // If the key cannot be stored, the cookie is valid until the next restart: a full disk must not lock operators out.
  api_.signing_key.Keep([this, exchange, caller, method, pass = *admitted](const absl::Status& stored) {
    exchange->Post([this, exchange, caller, method, pass, stored] {
      // A follower has not received the cluster's key yet, so no other broker would accept its cookie.
      if (!LeaderOf(stored).value_or("").empty()) return AnswerError(*exchange, stored);
      const HttpRequest& request = exchange->request;
      const absl::StatusOr<std::string> cookie =
          web::NewSessionCookie(api_, request, *pass, method, callers_.UsesHttps(request));
      if (!cookie.ok()) return AnswerError(*exchange, cookie.status());
      exchange->SetHeader("Set-Cookie", *cookie);
      AuditEvent(api_, "SignIn", pass->grant.name, caller,
                 [exchange] { exchange->Post([exchange] { exchange->Answer(204, ""); }); });
    });
  });
}

void SignIn::DeleteSession(const std::shared_ptr<Exchange>& exchange) const {
  const HttpRequest& request = exchange->request;
  // Without the cluster's key, a new follower cannot tell which cookie to revoke.
  if (api_.cluster != nullptr && !api_.signing_key.stored() && !api_.cluster->Refusal().ok()) {
    return AnswerError(*exchange, absl::UnavailableError("the broker is still joining its cluster; try again"));
  }
  exchange->SetHeader("Set-Cookie", web::ExpiredSessionCookie(api_, request, callers_.UsesHttps(request)));
  const std::vector<Credentials> sessions = web::ReadSessionCookies(api_, request);
  if (sessions.empty() || !api_.gate.controlled()) return exchange->Answer(204, "");
  const Caller caller = callers_.Identify(request);
  const absl::StatusOr<std::shared_ptr<const Pass>> pass = api_.gate.Admit(sessions.front(), WallNow());
  const std::string who = pass.ok() ? (*pass)->grant.name : std::string(kAnonymous);
  std::vector<sign_out::CookieId> cookies;
  for (const Credentials& session : sessions) cookies.push_back({session.token_hash, session.cookie_expiry});
  sign_out::Revoke(api_, cookies, [this, exchange, caller, who](const absl::Status& stored) {
    exchange->Post([this, exchange, caller, who, stored] {
      AuditEvent(api_, "SignOut", who, caller,
                 [exchange, stored] { exchange->Post([exchange, stored] { AnswerSignOut(*exchange, stored); }); });
    });
  });
}

}  // namespace penstock::broker
