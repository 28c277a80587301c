#include "common/access/policy.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_replace.h"
#include "common/access/access_file.h"
#include "common/crypto/digest.h"
#include "common/random.h"
#include "common/text.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock {
namespace {

// In the order of Right.
constexpr std::string_view kRightNames[] = {"enqueue", "work",       "read",   "read-payloads",
                                            "operate", "administer", "submit", "signal"};

constexpr std::pair<std::string_view, Right> kActions[] = {
    {"rerun", Right::kEnqueue},       {"get", Right::kRead},
    {"list", Right::kRead},           {"explain", Right::kRead},
    {"wait", Right::kReadPayloads},   {"link", Right::kReadPayloads},
    {"pause", Right::kOperate},       {"resume", Right::kOperate},
    {"drain", Right::kOperate},       {"cancel", Right::kOperate},
    {"retry", Right::kOperate},       {"redrive", Right::kOperate},
    {"release", Right::kOperate},     {"audit", Right::kOperate},
    {"purge", Right::kAdminister},    {"settings", Right::kAdminister},
    {"schedule", Right::kAdminister}, {"throttle", Right::kAdminister},
    {"backup", Right::kAdminister},   {"access", Right::kAdminister}};

// Of a name that a caller has sent, in a message.
constexpr size_t kNameShown = 256;

bool IsPartOfEnqueue(Right right) { return right == Right::kSubmit || right == Right::kSignal; }

}  // namespace

std::string_view NameOf(Right right) { return kRightNames[static_cast<size_t>(right)]; }

std::optional<Right> ParseRight(std::string_view name) {
  const std::string plain = absl::StrReplaceAll(absl::AsciiStrToLower(ToAbsl(name)), {{" ", "-"}, {"_", "-"}});
  const auto* found = std::find(std::begin(kRightNames), std::end(kRightNames), plain);
  if (found == std::end(kRightNames)) return std::nullopt;
  return static_cast<Right>(found - std::begin(kRightNames));
}

absl::StatusOr<Right> RightFor(std::string_view action) {
  if (const std::optional<Right> right = ParseRight(action)) return *right;
  std::vector<std::string_view> words(std::begin(kRightNames), std::end(kRightNames));
  for (const auto& [word, right] : kActions) {
    if (absl::EqualsIgnoreCase(ToAbsl(word), ToAbsl(action))) return right;
    words.push_back(word);
  }
  return absl::InvalidArgumentError(
      fmt::format("unknown permission or action; expected one of {}", fmt::join(words, ", ")));
}

std::string_view ScopeOf(std::string_view action, std::string_view queue) {
  const std::string word = absl::AsciiStrToLower(ToAbsl(action));
  return queue.empty() || word == "backup" || word == "access" ? kAllQueues : queue;
}

Rights Rights::All() {
  Rights all;
  all.bits_ = (1U << std::size(kRightNames)) - 1;
  return all;
}

void Rights::Add(Right right) {
  bits_ |= 1U << static_cast<int>(right);
  if (right == Right::kEnqueue) {
    Add(Right::kSubmit);
    Add(Right::kSignal);
  }
  if (right == Right::kAdminister) Add(Right::kOperate);
  if (right == Right::kOperate || right == Right::kReadPayloads) Add(Right::kRead);
}

std::vector<std::string_view> Rights::Names() const {
  std::vector<std::string_view> names;
  for (size_t i = 0; i < std::size(kRightNames); ++i) {
    const auto right = static_cast<Right>(i);
    if (Has(right) && !(IsPartOfEnqueue(right) && Has(Right::kEnqueue))) names.push_back(kRightNames[i]);
  }
  return names;
}

bool AccessRule::Allows(Right right, std::string_view queue) const {
  return rights.Has(right) && std::any_of(queues.begin(), queues.end(),
                                          [queue](const std::string& pattern) { return FitsPattern(pattern, queue); });
}

bool AccessRule::IsFor(std::string_view principal) const {
  return std::any_of(who.begin(), who.end(),
                     [principal](const std::string& one) { return one == principal || one == kAnonymous; });
}

std::string NewToken() { return "pst_" + absl::WebSafeBase64Escape(RandomBytes(32)); }

std::string HashOfToken(std::string_view token) { return HexSha256(token); }

std::optional<std::string_view> BearerToken(std::string_view authorization) {
  constexpr std::string_view kScheme = "bearer ";
  if (!absl::StartsWithIgnoreCase(ToAbsl(authorization), ToAbsl(kScheme))) return std::nullopt;
  return ToStd(absl::StripAsciiWhitespace(ToAbsl(authorization.substr(kScheme.size()))));
}

absl::Status TokenExpiredError(absl::Time expiry) {
  return absl::UnauthenticatedError("the access token expired on " +
                                    absl::FormatTime("%Y-%m-%d %H:%M UTC", expiry, absl::UTCTimeZone()));
}

bool Grant::Allows(Right right, std::string_view queue) const {
  return std::any_of(rules->begin(), rules->end(), [&](const AccessRule& rule) { return rule.Allows(right, queue); });
}

bool Grant::AllowsSomewhere(Right right) const {
  return std::any_of(rules->begin(), rules->end(), [right](const AccessRule& rule) { return rule.rights.Has(right); });
}

absl::Status Grant::Check(Right right, std::string_view queue) const {
  if (Allows(right, queue)) return absl::OkStatus();
  if (queue == kAllQueues) return Lacks(right, "all queues (\"*\")");
  return Lacks(right, fmt::format("queue '{}'", absl::CHexEscape(ToAbsl(queue.substr(0, kNameShown)))));
}

absl::Status Grant::Lacks(Right right, std::string_view what) const {
  if (IsPartOfEnqueue(right)) {
    return absl::PermissionDeniedError(
        fmt::format("{} lacks the enqueue permission for {} (the narrower {} permission is sufficient)", name, what,
                    NameOf(right)));
  }
  return absl::PermissionDeniedError(fmt::format("{} lacks the {} permission for {}", name, NameOf(right), what));
}

bool Grant::AllowsTheSame(const Grant& other) const {
  return name == other.name && std::equal(rules->begin(), rules->end(), other.rules->begin(), other.rules->end(),
                                          [](const AccessRule& a, const AccessRule& b) {
                                            return a.queues == b.queues && a.rights == b.rights;
                                          });
}

AccessPolicy::AccessPolicy(std::vector<AccessRule> rules, std::vector<KnownToken> tokens, std::vector<Issuer> issuers,
                           std::vector<Quota> quotas)
    : rules_(std::move(rules)), tokens_(std::move(tokens)), issuers_(std::move(issuers)), quotas_(std::move(quotas)) {
  for (size_t i = 0; i < tokens_.size(); ++i) token_by_hash_[tokens_[i].hash] = i;
  for (size_t i = 0; i < rules_.size(); ++i) {
    for (const std::string& who : rules_[i].who) {
      if (who == kAnonymous || IsOidcPrincipal(who)) rule_indexes_[who].push_back(i);
    }
  }
  absl::flat_hash_map<std::string, std::vector<AccessRule>> own;
  std::vector<AccessRule> of_everybody;
  for (const AccessRule& rule : rules_) {
    const AccessRule without_who = {{}, rule.queues, rule.rights, rule.line};
    if (rule.IsFor(kAnonymous)) {
      of_everybody.push_back(without_who);
    } else {
      for (const std::string& who : rule.who) own[who].push_back(without_who);
    }
  }
  std::set<std::string> patterns;
  for (const AccessRule& rule : rules_) patterns.insert(rule.queues.begin(), rule.queues.end());
  patterns.erase(std::string(kAllQueues));
  patterns_.assign(patterns.begin(), patterns.end());
  std::stable_sort(patterns_.begin(), patterns_.end(),
                   [](const auto& a, const auto& b) { return a.size() > b.size(); });
  own[std::string(kAnonymous)];
  for (auto& [who, its_rules] : own) {
    its_rules.insert(its_rules.end(), of_everybody.begin(), of_everybody.end());
    rules_by_principal_[who] = std::make_shared<const std::vector<AccessRule>>(std::move(its_rules));
  }
}

uint64_t AccessPolicy::NextId() {
  static std::atomic<uint64_t> last = 0;
  return ++last;
}

const Issuer* AccessPolicy::FindIssuer(std::string_view name) const {
  for (const Issuer& issuer : issuers_) {
    if (issuer.name == name) return &issuer;
  }
  return nullptr;
}

std::shared_ptr<const std::vector<AccessRule>> AccessPolicy::RulesOf(const OidcIdentity& identity) const {
  if (identity.policy_id == id_) return identity.rules;
  std::set<size_t> indexes;
  const auto add = [&](std::string_view principal) {
    const auto found = rule_indexes_.find(ToAbsl(principal));
    if (found != rule_indexes_.end()) indexes.insert(found->second.begin(), found->second.end());
  };
  add(kAnonymous);
  add(identity.Principal());
  for (const std::string& group : identity.groups) add(identity.GroupPrincipal(group));
  auto rules = std::make_shared<std::vector<AccessRule>>();
  for (const size_t i : indexes) rules->push_back({{}, rules_[i].queues, rules_[i].rights, rules_[i].line});
  return rules;
}

absl::StatusOr<Grant> AccessPolicy::AdmitIdentity(const OidcIdentity& identity, absl::Time now) const {
  const Issuer* issuer = FindIssuer(identity.issuer);
  if (issuer == nullptr || issuer->fingerprint != identity.issuer_fingerprint) {
    return absl::UnauthenticatedError(
        fmt::format("issuer '{}' was removed or changed in the access file", identity.issuer));
  }
  if (now >= identity.expiry) return TokenExpiredError(identity.expiry);
  return Grant{.name = identity.Principal(), .ends = identity.expiry, .rules = RulesOf(identity)};
}

const KnownToken* AccessPolicy::FindToken(const std::string& hash) const {
  const auto found = token_by_hash_.find(hash);
  return found == token_by_hash_.end() ? nullptr : &tokens_[found->second];
}

std::string_view AccessPolicy::TenantOf(std::string_view queue) const {
  for (const std::string& pattern : patterns_) {
    if (FitsPattern(pattern, queue)) return pattern;
  }
  return kAllQueues;
}

Grant AccessPolicy::GrantOf(std::string name) const {
  auto found = rules_by_principal_.find(name);
  if (found == rules_by_principal_.end()) found = rules_by_principal_.find(ToAbsl(kAnonymous));
  return {.name = std::move(name), .rules = found->second};
}

std::vector<const AccessRule*> AccessPolicy::RulesThatAllow(std::string_view who, Right right,
                                                            std::string_view queue) const {
  std::vector<const AccessRule*> found;
  for (const AccessRule& rule : rules_) {
    if ((who.empty() || rule.IsFor(who)) && rule.Allows(right, queue)) found.push_back(&rule);
  }
  return found;
}

absl::StatusOr<Grant> AccessPolicy::Admit(const Credentials& credentials, absl::Time now) const {
  if (!credentials.token_error.ok()) return credentials.token_error;
  if (credentials.identity != nullptr) return AdmitIdentity(*credentials.identity, now);
  if (!credentials.token_hash.empty()) {
    const auto found = token_by_hash_.find(credentials.token_hash);
    if (found == token_by_hash_.end()) return absl::UnauthenticatedError("unknown access token");
    const KnownToken& token = tokens_[found->second];
    if (now >= token.ends) return TokenExpiredError(token.ends);
    Grant grant = GrantOf(token.who);
    grant.ends = token.ends;
    return grant;
  }
  if (!credentials.proxy_user.empty()) {
    const absl::Status valid = CheckTokenOwner(credentials.proxy_user);
    if (valid.ok()) return GrantOf(credentials.proxy_user);
    return absl::UnauthenticatedError(fmt::format("the proxy's user was rejected: {}", ToStd(valid.message())));
  }
  const auto principal = [](const std::string& name) { return std::string(kCertificatePrefix) + name; };
  const std::vector<std::string>& names = credentials.certificate_names;
  for (const std::string& name : names) {
    if (rules_by_principal_.contains(principal(name))) return GrantOf(principal(name));
  }
  if (!names.empty()) return GrantOf(principal(names.front()));
  Grant anonymous = GrantOf(std::string(kAnonymous));
  if (!anonymous.rules->empty()) return anonymous;
  return absl::UnauthenticatedError("an access token is required");
}

}  // namespace penstock
