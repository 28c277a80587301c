#ifndef PENSTOCK_COMMON_ACCESS_POLICY_H_
#define PENSTOCK_COMMON_ACCESS_POLICY_H_

// Who may do what: what an access file says (docs/operations/access.md), and the questions that are asked of it.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/access/issuers.h"
#include "common/access/quota.h"
#include "common/names.h"

namespace penstock {

enum class Right : uint8_t {
  kEnqueue,  // kSubmit and kSignal; also replace and rerun tasks, and advance cursors
  kWork,
  kRead,
  kReadPayloads,  // and results, checkpoints and headers
  kOperate,       // pause, cancel, retry, redrive
  kAdminister,    // settings, what cannot be undone, schedules, throttles, backups
  kSubmit,        // add new tasks, and wait for them
  kSignal,
};

// The pattern that a rule needs for what concerns the whole broker.
inline constexpr std::string_view kAllQueues = "*";
// Who has shown nothing. What he may do, everybody may.
inline constexpr std::string_view kAnonymous = "anonymous";
// What stands before a name in a client's certificate, where that is a principal.
inline constexpr std::string_view kCertificatePrefix = "cert:";

inline bool IsProducerRight(Right right) {
  return right == Right::kEnqueue || right == Right::kSubmit || right == Right::kSignal;
}

std::string_view NameOf(Right right);
// By its name, in which a blank or '_' may stand for '-'.
std::optional<Right> ParseRight(std::string_view name);
// The same, or by the CLI's word for what needs it, such as "purge". InvalidArgument lists the words.
absl::StatusOr<Right> RightFor(std::string_view action);
// The queues for which an action on `queue` needs its right: all of them, if it concerns the whole broker or no queue
// is named.
std::string_view ScopeOf(std::string_view action, std::string_view queue);

class Rights {
 public:
  static Rights All();
  // With those that it includes.
  void Add(Right right);
  bool Has(Right right) const { return (bits_ >> static_cast<int>(right) & 1U) != 0; }
  // Omits submit and signal next to enqueue, so that the list is the same as in releases without them.
  std::vector<std::string_view> Names() const;
  friend bool operator==(const Rights&, const Rights&) = default;

 private:
  unsigned bits_ = 0;
};

struct AccessRule {
  std::vector<std::string> who;
  std::vector<std::string> queues;  // patterns
  Rights rights;
  int line = 0;

  bool Allows(Right right, std::string_view queue) const;
  bool IsFor(std::string_view principal) const;
};

struct KnownToken {
  std::string who;
  std::string hash;  // HashOfToken
  absl::Time ends;
  int line = 0;

  // Identifies the token in lists and in the audit log.
  std::string id() const { return hash.substr(0, 12); }
};

std::string NewToken();
// SHA-256, as 64 small hexadecimal digits. A token is random and long, so it needs neither salt nor a slow hash.
std::string HashOfToken(std::string_view token);
// The token in the value of an `authorization` header, unless that has another scheme.
std::optional<std::string_view> BearerToken(std::string_view authorization);
absl::Status TokenExpiredError(absl::Time expiry);

// What a caller has shown.
struct Credentials {
  std::string token_hash;                      // empty: no token
  std::vector<std::string> certificate_names;  // of a certificate that the transport has verified
  std::string proxy_user = {};                 // authenticated by a trusted proxy; empty: none
  int64_t cookie_expiry = 0;                   // identifies the session cookie that carried the token; 0: none

  std::shared_ptr<const OidcIdentity> identity = nullptr;  // of a verified JWT or a session; token_hash is also set
  absl::Status token_error = absl::OkStatus();             // why a JWT was not verified
  // Set while the JWT's keys are being fetched; token_error is then Unavailable. It calls its argument once with the
  // final credentials, from any thread, within seconds.
  using Resume = std::function<void(const Credentials&)>;
  std::function<void(const Resume&)> await_keys = nullptr;
};

// What one principal may do.
struct Grant {
  std::string name;
  absl::Time ends = absl::InfiniteFuture();  // with its token
  std::shared_ptr<const std::vector<AccessRule>> rules;

  bool Allows(Right right, std::string_view queue) const;
  bool AllowsSomewhere(Right right) const;
  // PermissionDenied names the right, and the queue: the caller has named it.
  absl::Status Check(Right right, std::string_view queue) const;
  // PermissionDenied: "ann lacks the read permission for `what`".
  absl::Status Lacks(Right right, std::string_view what) const;
  // Wherever the rules stand in their files.
  bool AllowsTheSame(const Grant& other) const;
};

// Constant once made: any thread.
class AccessPolicy {
 public:
  AccessPolicy(std::vector<AccessRule> rules, std::vector<KnownToken> tokens, std::vector<Issuer> issuers = {},
               std::vector<Quota> quotas = {});

  // Precedence: token, proxy user, certificate. Unauthenticated: the token is unknown or has expired, or there are no
  // credentials and no rule is for anonymous callers. Unavailable: the keys for a JWT are missing.
  absl::StatusOr<Grant> Admit(const Credentials& credentials, absl::Time now) const;

  Grant GrantOf(std::string name) const;

  // `who` empty: anybody.
  std::vector<const AccessRule*> RulesThatAllow(std::string_view who, Right right, std::string_view queue) const;

  // The rules for the user, its groups and anonymous callers, in the file's order.
  std::shared_ptr<const std::vector<AccessRule>> RulesOf(const OidcIdentity& identity) const;
  bool HasRulesFor(const std::string& principal) const { return rules_by_principal_.contains(principal); }
  // Null: the issuer is not in the file.
  const Issuer* FindIssuer(std::string_view name) const;

  // Null: the token is not in the file.
  const KnownToken* FindToken(const std::string& hash) const;
  // The longest queue pattern of any rule that matches, or kAllQueues. Such queues share the broker's limits.
  std::string_view TenantOf(std::string_view queue) const;

  const std::vector<AccessRule>& rules() const { return rules_; }
  const std::vector<KnownToken>& tokens() const { return tokens_; }
  const std::vector<Issuer>& issuers() const { return issuers_; }
  const std::vector<Quota>& quotas() const { return quotas_; }
  // Unique in this process, and never 0.
  uint64_t id() const { return id_; }

 private:
  static uint64_t NextId();
  absl::StatusOr<Grant> AdmitIdentity(const OidcIdentity& identity, absl::Time now) const;

  std::vector<AccessRule> rules_;
  std::vector<KnownToken> tokens_;
  std::vector<Issuer> issuers_;
  std::vector<Quota> quotas_;
  uint64_t id_ = NextId();
  std::vector<std::string> patterns_;  // longest first
  absl::flat_hash_map<std::string, size_t> token_by_hash_;
  // Anonymous is always among them.
  absl::flat_hash_map<std::string, std::shared_ptr<const std::vector<AccessRule>>> rules_by_principal_;
  absl::flat_hash_map<std::string, std::vector<size_t>> rule_indexes_;  // by OIDC principal, and for anonymous
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_ACCESS_POLICY_H_
