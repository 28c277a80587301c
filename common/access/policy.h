#ifndef PENSTOCK_COMMON_ACCESS_POLICY_H_
#define PENSTOCK_COMMON_ACCESS_POLICY_H_

// Who may do what: what an access file says (docs/operations/access.md), and the questions that are asked of it.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/names.h"

namespace penstock {

enum class Right : uint8_t {
  kEnqueue,
  kWork,
  kRead,
  kReadPayloads,  // and results, checkpoints and headers
  kOperate,       // pause, cancel, retry, redrive
  kAdminister,    // settings, what cannot be undone, schedules, throttles, backups
};

// The pattern that a rule needs for what concerns the whole broker.
inline constexpr std::string_view kAllQueues = "*";
// Who has shown nothing. What he may do, everybody may.
inline constexpr std::string_view kAnonymous = "anonymous";
// What stands before a name in a client's certificate, where that is a principal.
inline constexpr std::string_view kCertificatePrefix = "cert:";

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

// What a caller has shown.
struct Credentials {
  std::string token_hash;                      // empty: no token
  std::vector<std::string> certificate_names;  // of a certificate that the transport has verified
  std::string proxy_user = {};                 // authenticated by a trusted proxy; empty: none
  int64_t cookie_expiry = 0;                   // identifies the session cookie that carried the token; 0: none

  // Takes the value of a header `authorization`. What is no bearer token counts as an unknown one.
  void SetAuthorization(std::string_view value);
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
  AccessPolicy(std::vector<AccessRule> rules, std::vector<KnownToken> tokens);

  // Precedence: token, proxy user, certificate. Unauthenticated: the token is unknown or has expired, or there are no
  // credentials and no rule is for anonymous callers.
  absl::StatusOr<Grant> Admit(const Credentials& credentials, absl::Time now) const;

  // `who` empty: anybody.
  std::vector<const AccessRule*> RulesThatAllow(std::string_view who, Right right, std::string_view queue) const;

  // Null: the token is not in the file.
  const KnownToken* FindToken(const std::string& hash) const;
  // The longest queue pattern of any rule that matches, or kAllQueues. Such queues share the broker's limits.
  std::string_view TenantOf(std::string_view queue) const;

  const std::vector<AccessRule>& rules() const { return rules_; }
  const std::vector<KnownToken>& tokens() const { return tokens_; }

 private:
  Grant GrantOf(std::string name) const;

  std::vector<AccessRule> rules_;
  std::vector<KnownToken> tokens_;
  std::vector<std::string> patterns_;  // longest first
  absl::flat_hash_map<std::string, size_t> token_by_hash_;
  // Anonymous is always among them.
  absl::flat_hash_map<std::string, std::shared_ptr<const std::vector<AccessRule>>> rules_by_principal_;
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_ACCESS_POLICY_H_
