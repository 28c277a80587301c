#include "broker/api/open_calls.h"

#include <utility>

namespace penstock::broker {

void OpenCalls::Add(const std::shared_ptr<OpenCall>& call, std::shared_ptr<const Pass> pass) {
  bool stop = false;
  {
    MutexLock lock(mu_);
    calls_.emplace(call.get(), Entry{call, std::move(pass)});
    stop = stopped_;
  }
  if (stop) call->Stop();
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
    if (const auto call = entry.call.lock()) call->Stop();
  }
}

void OpenCalls::RevokeUnless(absl::FunctionRef<bool(const Pass& pass)> holds) {
  for (const Entry& entry : All()) {
    if (entry.pass == nullptr || holds(*entry.pass)) continue;
    if (const auto call = entry.call.lock()) call->Revoke();
  }
}

}  // namespace penstock::broker
