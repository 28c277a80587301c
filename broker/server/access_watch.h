#ifndef PENSTOCK_BROKER_SERVER_ACCESS_WATCH_H_
#define PENSTOCK_BROKER_SERVER_ACCESS_WATCH_H_

#include <array>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/access/gate.h"
#include "broker/oidc/verifier.h"
#include "broker/server/access_refusals.h"
#include "common/access/policy.h"
#include "common/mutex.h"

namespace penstock::broker {

// Loads the access file, and reloads it when it changes. If the file is invalid, the last valid version stays in effect
// and the status reports the problem. Any thread.
class AccessWatch final : public GateKeeper {
 public:
  using OnChange = std::function<void(const std::shared_ptr<const AccessPolicy>&)>;

  // `on_change` gets each policy after the first, in order. `recheck` closes the calls that are no longer allowed; it
  // runs without a lock after each reload. For `has_proxy_users` see AccessWarnings.
  AccessWatch(std::string file, bool has_proxy_users, OnChange on_change, std::function<void()> recheck)
      : file_(std::move(file)),
        has_proxy_users_(has_proxy_users),
        on_change_(std::move(on_change)),
        recheck_(std::move(recheck)) {}

  // Call it first. InvalidArgument says what is wrong with the file.
  absl::Status Load();
  // Compares the file's content, which also finds the changes that Refresh cannot see in its metadata.
  void Poll();
  void Refresh() override;
  void OnRefusal(const Caller& caller, std::string_view method, const absl::Status& status) override;
  oidc::Verifier* verifier() override { return &verifier_; }

  std::shared_ptr<const AccessPolicy> policy() const;
  const AccessRefusals& refusals() const { return refusals_; }
  // Empty: the file is in effect.
  std::string problem() const;
  // Recent rejections, and issuers whose keys cannot be fetched.
  std::vector<std::string> Notices() const;
  // Names tokens that expire soon and have no successor; empty: there are none.
  static std::string NoticeOf(const AccessPolicy& policy, absl::Time now);

 private:
  using FileVersion = std::array<int64_t, 4>;

  FileVersion ReadVersion() const;
  absl::Status LoadLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(load_mu_);
  void ReloadLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(load_mu_);
  AccessRefusals::Key Classify(const Credentials& credentials) const;

  const std::string file_;
  const bool has_proxy_users_;
  const OnChange on_change_;
  const std::function<void()> recheck_;
  AccessRefusals refusals_;

  Mutex load_mu_;  // held while on_change_ runs, so that Refresh returns only when the gates are up to date
  std::optional<std::string> text_in_force_ ABSL_GUARDED_BY(load_mu_);
  FileVersion version_ ABSL_GUARDED_BY(load_mu_) = {};

  mutable Mutex mu_;
  std::shared_ptr<const AccessPolicy> policy_ ABSL_GUARDED_BY(mu_);
  std::deque<KnownToken> revoked_ ABSL_GUARDED_BY(mu_);  // the most recent ones, to name their owners
  std::string problem_ ABSL_GUARDED_BY(mu_);

  oidc::Verifier verifier_{[this] { Refresh(); }};  // last, because its threads use the other members
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_ACCESS_WATCH_H_
