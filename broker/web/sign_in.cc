#include "broker/web/sign_in.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "broker/web/connect_error.h"
#include "common/coding.h"
#include "common/status_details.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr std::string_view kCookiePurpose = "sign-in";
constexpr absl::Duration kSignedInFor = absl::Hours(12);
constexpr size_t kCookieEndBytes = 8;

}  // namespace

SignIn::SignIn(Api& api, const WebOptions& options, const WebUrl& url)
    : api_(api),
      secure_(url.origin.starts_with("https:")),
      read_only_(options.read_only),
      url_hash_(api.cluster != nullptr && options.url.empty() ? "" : HashOfToken(url.ToString())) {}

std::string SignIn::CookieName() const {
  const std::string hash = url_hash_.empty() ? HashOfToken(api_.signing_key.Seal("cookie name", "")) : url_hash_;
  return "penstock_" + hash.substr(0, 8);
}

Caller SignIn::CallerOf(const HttpRequest& request) const {
  Caller caller = {.address = request.address, .via = "web", .read_only = read_only_};
  if (!api_.gate.controlled()) return caller;
  caller.credentials.certificate_names = request.certificate_names;
  // A proxy with a login of its own passes that on as "Basic", which is nothing to the broker.
  const std::string_view authorization = request.Header("authorization");
  if (!authorization.empty() && !authorization.starts_with("Basic ")) {
    caller.credentials.SetAuthorization(authorization);
    return caller;
  }
  const std::string cookie_name = CookieName();
  for (const absl::string_view cookie : absl::StrSplit(ToAbsl(request.Header("cookie")), ';')) {
    const std::pair<absl::string_view, absl::string_view> parts =
        absl::StrSplit(absl::StripAsciiWhitespace(cookie), absl::MaxSplits('=', 1));
    if (parts.first != cookie_name) continue;
    const std::optional<std::string> text = api_.signing_key.Unseal(kCookiePurpose, ToStd(parts.second));
    if (text && static_cast<Time>(Decoder(*text).Big64()) > ToMicros(WallNow())) {
      caller.credentials.token_hash = text->substr(kCookieEndBytes);
    }
  }
  return caller;
}

// Without a path it counts for the folder of the URL that set it, whichever prefix a proxy has put before that.
std::string SignIn::Cookie(const std::string& value, absl::Duration life) const {
  return fmt::format("{}={}; Max-Age={}; HttpOnly; SameSite=Strict{}", CookieName(), value, absl::ToInt64Seconds(life),
                     secure_ ? "; Secure" : "");
}

void SignIn::Handle(const std::shared_ptr<Exchange>& exchange) const {
  const HttpRequest& request = exchange->request;
  if (request.method == "DELETE") {
    exchange->SetHeader("Set-Cookie", Cookie("", absl::ZeroDuration()));
    return exchange->Answer(204, "");
  }
  if (request.method != "POST") {
    exchange->SetHeader("Allow", "POST, DELETE");
    return AnswerError(*exchange, absl::UnimplementedError("POST signs in, DELETE signs out"), 405);
  }
  if (!api_.gate.controlled()) {
    return AnswerError(*exchange, absl::FailedPreconditionError("this broker has no access file, and needs no token"));
  }
  Credentials credentials;
  credentials.SetAuthorization(request.Header("authorization"));
  const absl::Time now = WallNow();
  const absl::StatusOr<std::shared_ptr<const Pass>> pass = api_.gate.Admit(credentials, now);
  if (!pass.ok()) return AnswerError(*exchange, pass.status());
  const absl::Time end = std::min(now + kSignedInFor, (*pass)->grant.ends);
  std::string text;
  PutBig64(&text, static_cast<uint64_t>(ToMicros(end)));
  text += credentials.token_hash;
  // If the key cannot be stored, the cookie holds until the next restart: a full disk must not keep operators out.
  api_.signing_key.Keep([this, exchange, text, life = end - now](const absl::Status& stored) {
    exchange->Post([this, exchange, text, life, stored] {
      // A follower has not received the cluster's key yet, so no other broker would accept its cookie.
      if (!LeaderOf(stored).value_or("").empty()) return AnswerError(*exchange, stored);
      exchange->SetHeader("Set-Cookie", Cookie(api_.signing_key.Seal(kCookiePurpose, text), life));
      exchange->Answer(204, "");
    });
  });
}

}  // namespace penstock::broker
