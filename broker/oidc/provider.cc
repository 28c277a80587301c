#include "broker/oidc/provider.h"

#include <limits>
#include <utility>
#include <vector>

#include "broker/oidc/discovery.h"
#include "broker/oidc/key_store.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::oidc {
namespace {

// Bounds how long a withdrawn key is trusted.
constexpr absl::Duration kRefreshInterval = absl::Minutes(1);
constexpr absl::Duration kRetryInterval = absl::Seconds(5);
// These bound the load and memory that unauthenticated callers can cause.
constexpr absl::Duration kFetchIntervalMin = absl::Seconds(1);
constexpr size_t kWaitersMax = 64;
constexpr size_t kMismatchesMax = 4'096;

bool NeedsDiscovery(const Issuer& issuer) { return issuer.endpoint.jwks_url.empty() || issuer.sign_in.has_value(); }

}  // namespace

Provider::Provider(const Issuer& issuer)
    : name_(issuer.name), endpoint_(issuer.endpoint), discovers_(NeedsDiscovery(issuer)), thread_([this] { Run(); }) {}

bool Provider::Serves(const Issuer& issuer) const {
  return issuer.endpoint == endpoint_ && NeedsDiscovery(issuer) == discovers_;
}

Provider::Verdict Provider::CheckSignature(const Jwt& jwt) {
  std::shared_ptr<const KeySet> keys;
  Verdict valid;
  do {
    MutexLock lock(mu_);
    if (keys == keys_) return OnMismatch(jwt);
    keys = keys_;
    valid.stale = stale_;
  } while (!keys->Verifies(jwt));
  return valid;
}

Provider::Verdict Provider::OnMismatch(const Jwt& jwt) {
  const uint64_t next = RequestFetch();
  const bool known_key = keys_->HasKeyId(jwt.key_id);
  if (status_.ok() && !stop_.stop_requested()) {
    if (deciding_fetch_.size() >= kMismatchesMax) deciding_fetch_.clear();
    const uint64_t fetch = deciding_fetch_.try_emplace(std::hash<std::string_view>()(jwt.text), next).first->second;
    if (finished_ < fetch) {
      return {.status = absl::UnavailableError(fmt::format("fetching the keys of issuer '{}'; try again", name_)),
              .pending_fetch = fetch};
    }
  } else if (!known_key) {
    return {absl::UnavailableError(fmt::format(
        "cannot verify the JWT, because the keys of issuer '{}' are unavailable; try again, or see the broker's log",
        name_))};
  }
  return {absl::UnauthenticatedError(
      known_key ? fmt::format("the JWT's {} signature is invalid", jwt.algorithm)
                : fmt::format("the JWT's signature matches no usable key of issuer '{}'", name_))};
}

uint64_t Provider::RequestFetch() {
  if (finished_ == 0) return 1;
  requested_ = true;
  changed_.SignalAll();
  return started_ + 1;
}

void Provider::AfterFetch(uint64_t fetch, std::function<void()> done) {
  {
    MutexLock lock(mu_);
    if (finished_ < fetch && waiters_.size() < kWaitersMax) {
      waiters_.emplace(fetch, std::move(done));
      return;
    }
  }
  done();
}

void Provider::WaitForFetch(uint64_t fetch) {
  MutexLock lock(mu_);
  while (finished_ < fetch) changed_.Wait(mu_);
}

absl::StatusOr<nlohmann::json> Provider::Discover() {
  MutexLock lock(mu_);
  const uint64_t fetch = discovery_.is_null() || !status_.ok() ? RequestFetch() : 0;
  while (finished_ < fetch) changed_.Wait(mu_);
  if (discovery_.is_null() || !status_.ok()) {
    return absl::UnavailableError(fmt::format("issuer '{}' is unavailable; see the broker's log", name_));
  }
  return absl::StatusOr<nlohmann::json>(absl::in_place, discovery_);
}

void Provider::Invalidate() {
  MutexLock lock(mu_);
  InvalidateLocked();
}

void Provider::InvalidateLocked() {
  *stale_ = true;
  stale_ = std::make_shared<std::atomic<bool>>(false);
}

absl::Status Provider::status() const {
  MutexLock lock(mu_);
  if (status_.ok()) return status_;
  return absl::UnavailableError(fmt::format("{}; {}", ToStd(status_.message()),
                                            keys_->empty()
                                                ? "this broker has no keys, so it accepts none of the issuer's tokens"
                                                : "known keys keep working"));
}

void Provider::RequestStop() {
  MutexLock lock(mu_);
  stop_.request_stop();
  changed_.SignalAll();
}

void Provider::Join() {
  if (thread_.joinable()) thread_.join();
}

void Provider::Run() {
  absl::Duration last_end = -absl::InfiniteDuration();
  for (uint64_t fetch = 1; AwaitNextFetch(last_end); ++fetch) {
    const absl::Status fetched = Fetch();
    // Not before the first attempt, because a stored key may have been withdrawn.
    if (fetch == 1 && !fetched.ok()) {
      auto stored = std::make_shared<KeySet>(KeySet::Parse(LoadStoredKeys(endpoint_)).value_or(KeySet()));
      MutexLock lock(mu_);
      keys_ = std::move(stored);
    }
    Report(fetched);
    last_end = ElapsedNow();
    FinishFetches(fetch);
  }
  FinishFetches(std::numeric_limits<uint64_t>::max());
  exited_ = true;
}

bool Provider::AwaitNextFetch(absl::Duration last_end) {
  MutexLock lock(mu_);
  while (!stop_.stop_requested()) {
    const absl::Duration interval = status_.ok() ? kRefreshInterval : kRetryInterval;
    const absl::Duration left = last_end + (requested_ ? kFetchIntervalMin : interval) - ElapsedNow();
    if (left <= absl::ZeroDuration()) {
      requested_ = false;
      ++started_;
      return true;
    }
    changed_.WaitFor(mu_, left);
  }
  return false;
}

absl::Status Provider::Fetch() {
  std::string url = endpoint_.jwks_url;
  if (discovers_) {
    ASSIGN_OR_RETURN(nlohmann::json document, FetchDiscovery(endpoint_, stop_.get_token()));
    if (url.empty()) url = StringMember(document, "jwks_uri");
    MutexLock lock(mu_);
    discovery_ = std::move(document);
  }
  ASSIGN_OR_RETURN(KeySet keys, FetchKeys(endpoint_, url, stop_.get_token()));
  MutexLock lock(mu_);
  if (!keys.Includes(*keys_)) InvalidateLocked();
  keys_ = std::make_shared<KeySet>(std::move(keys));
  if (!keys_->empty()) return absl::OkStatus();
  return absl::UnavailableError("the key set has no EC signing key, and no RSA signing key of at least 2,048 bits");
}

void Provider::Report(const absl::Status& status) {
  {
    MutexLock lock(mu_);
    if (stop_.stop_requested() || (std::exchange(status_, status) == status && finished_ > 0)) return;
  }
  if (status.ok()) return LogFor("access").info("loaded signing keys issuer={}", name_);
  LogFor("access").warn("cannot fetch signing keys; retrying issuer={} error=\"{}\"", name_, ToStd(status.message()));
}

void Provider::FinishFetches(uint64_t through) {
  std::vector<std::function<void()>> ready;
  {
    MutexLock lock(mu_);
    finished_ = through;
    changed_.SignalAll();
    while (!waiters_.empty() && waiters_.begin()->first <= through) {
      ready.push_back(std::move(waiters_.extract(waiters_.begin()).mapped()));
    }
  }
  for (const auto& done : ready) done();
}

}  // namespace penstock::broker::oidc
