#include "broker/api/open_calls.h"

#include <utility>

#include "common/clock.h"
#include "common/status_details.h"

namespace penstock::broker {

void OpenCalls::Add(const std::shared_ptr<OpenCall>& call, std::shared_ptr<const Pass> pass) {
  bool stop = false;
  {
    MutexLock lock(mu_);
    calls_.emplace(call.get(), Entry{call, std::move(pass)});
    stop = stopped_;
  }
  if (stop) call->Stop(StoppingError());
}

void OpenCalls::Remove(const OpenCall* call) {
  MutexLock lock(mu_);
  calls_.erase(call);
}

void OpenCalls::StopAll() {
  {
    MutexLock lock(mu_);
    stopped_ = true;
  }
  StopOpen();
}

std::vector<OpenCalls::Entry> OpenCalls::All() {
  std::vector<Entry> all;
  MutexLock lock(mu_);
  all.reserve(calls_.size());
  for (const auto& [pointer, entry] : calls_) all.push_back(entry);
  return all;
}

void OpenCalls::StopOpen() {
  for (const Entry& entry : All()) {
    if (const auto call = entry.call.lock()) call->Stop(StoppingError());
  }
}

void OpenCalls::RevokeUnless(absl::FunctionRef<bool(const Pass& pass)> holds) {
  for (const Entry& entry : All()) {
    if (entry.pass == nullptr || holds(*entry.pass)) continue;
    if (const auto call = entry.call.lock()) call->Revoke(RevokedError(*entry.pass));
  }
}

absl::Status RevokedError(const Pass& pass) {
  if (WallNow() >= pass.grant.ends) return EndedByTokenExpiry();
  return absl::UnavailableError("the caller's permissions or credentials have changed; reconnect");
}

}  // namespace penstock::broker
