#include "broker/server/access_watch.h"

#include <sys/stat.h>

#include <algorithm>
#include <map>
#include <vector>

#include "broker/api/access/withhold_cluster.h"
#include "common/access/access_file.h"
#include "common/clock.h"
#include "common/grpc/certificates.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {

AccessWatch::FileVersion AccessWatch::ReadVersion() const {
  struct stat file = {};
  if (stat(file_.c_str(), &file) != 0) return {};  // reading it reports the error
  return {static_cast<int64_t>(file.st_ino), file.st_size, file.st_ctim.tv_sec, file.st_ctim.tv_nsec};
}

absl::Status AccessWatch::Load() {
  MutexLock lock(load_mu_);
  return LoadLocked();
}

void AccessWatch::Poll() {
  {
    MutexLock lock(load_mu_);
    ReloadLocked();
  }
  recheck_();
}

void AccessWatch::Refresh() {
  {
    MutexLock lock(load_mu_);
    if (ReadVersion() == version_) return;
    ReloadLocked();
  }
  recheck_();
}

absl::Status AccessWatch::LoadLocked() {
  constexpr size_t kRevokedKept = 256;
  version_ = ReadVersion();
  ASSIGN_OR_RETURN(std::string text, ReadAccessFile(file_));
  if (text == text_in_force_) return absl::OkStatus();
  ASSIGN_OR_RETURN(AccessPolicy parsed, ParseAccessFile(text, file_));
  RETURN_IF_ERROR(oidc::CheckSupported(parsed));
  text_in_force_ = std::move(text);
  const auto loaded = std::make_shared<const AccessPolicy>(std::move(parsed));
  verifier_.Configure(loaded);
  LogFor("access").info("loaded file={} rules={} tokens={}", file_, loaded->rules().size(), loaded->tokens().size());
  {
    MutexLock lock(mu_);
    const std::shared_ptr<const AccessPolicy> before = std::exchange(policy_, loaded);
    // The warnings about the first version are printed with those about the configuration.
    if (before == nullptr) return absl::OkStatus();
    for (const KnownToken& token : before->tokens()) {
      if (loaded->FindToken(token.hash) == nullptr) revoked_.push_back(token);
      if (revoked_.size() > kRevokedKept) revoked_.pop_front();
    }
  }
  on_change_(loaded);
  for (const std::string& warning : AccessWarnings(*loaded, file_, has_proxy_users_, WallNow()))
    LogFor("access").warn("{}", warning);
  return absl::OkStatus();
}

void AccessWatch::ReloadLocked() {
  const std::string error(LoadLocked().message());
  {
    MutexLock lock(mu_);
    if (std::exchange(problem_, error) == error || error.empty()) return;
  }
  LogFor("access").error("invalid access file; the last valid version stays in effect: {}", error);
}

AccessRefusals::Key AccessWatch::Classify(const Credentials& credentials) const {
  MutexLock lock(mu_);
  if (const auto grant = policy_->Admit(credentials, WallNow()); grant.ok()) return {grant->name, "permission_denied"};
  if (!credentials.token_error.ok()) return {"", "invalid_jwt"};
  if (const auto& identity = credentials.identity) {
    return {identity->Principal(), identity->expiry <= WallNow() ? "expired_token" : "revoked_token"};
  }
  if (credentials.token_hash.empty()) return {"", credentials.proxy_user.empty() ? "no_token" : "invalid_proxy_user"};
  if (const KnownToken* token = policy_->FindToken(credentials.token_hash)) return {token->who, "expired_token"};
  for (const KnownToken& token : revoked_) {
    if (token.hash == credentials.token_hash) return {token.who, "revoked_token"};
  }
  return {"", "unknown_token"};
}

void AccessWatch::OnRefusal(const Caller& caller, std::string_view method, const absl::Status& status) {
  AccessRefusals::Key key = Classify(caller.credentials);
  // The token is valid, but its cookie is not.
  if (absl::IsUnauthenticated(status) && key.reason == "permission_denied") key.reason = "signed_out";
  // This is how the dashboard learns that it has to show the sign-in page.
  if (caller.dashboard && key.reason == "no_token") return;
  refusals_.Add(std::move(key), caller.address, method, ToStd(status.message()), ElapsedNow());
}

std::vector<std::string> AccessWatch::Notices() const {
  std::vector<std::string> notices;
  if (std::string rejected = refusals_.Notice(ElapsedNow()); !rejected.empty()) notices.push_back(std::move(rejected));
  for (const auto& [issuer, fetched] : verifier_.FetchResults()) {
    if (fetched.ok()) continue;
    notices.push_back(fmt::format("{} '{}': {}", kIssuerKeysPhrase, issuer, ToStd(fetched.message())));
  }
  return notices;
}

std::shared_ptr<const AccessPolicy> AccessWatch::policy() const {
  MutexLock lock(mu_);
  return policy_;
}

std::string AccessWatch::problem() const {
  MutexLock lock(mu_);
  // Whoever may read any queue sees the status, and the cause may quote the file.
  return problem_.empty() ? ""
                          : "the access file is invalid, so the last valid version remains in effect; see the broker's "
                            "log, or run penstock-broker --check-config";
}

std::string AccessWatch::NoticeOf(const AccessPolicy& policy, absl::Time now) {
  constexpr absl::Duration kSoon = absl::Hours(7 * 24);
  std::map<std::string, absl::Time> last_ends = LastExpiries(policy);
  std::erase_if(last_ends, [&](const auto& one) { return one.second <= now || one.second > now + kSoon; });
  if (last_ends.empty()) return "";
  const auto first = std::min_element(last_ends.begin(), last_ends.end(),
                                      [](const auto& a, const auto& b) { return a.second < b.second; });
  return fmt::format("the last token of {} expires on {}{}; create a new one with penstock access token create",
                     first->first, DateText(first->second),
                     last_ends.size() == 1
                         ? ""
                         : fmt::format(", and the tokens of {} more expire within a week", last_ends.size() - 1));
}

}  // namespace penstock::broker
