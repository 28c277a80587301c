#include "worker/relay/relay.h"

#include <algorithm>
#include <utility>

#include "common/clock.h"
#include "common/random.h"
#include "common/status.h"

namespace penstock::relay {
namespace {

void SuperviseSource(const SourceFunction& run, SourceContext& context) {
  constexpr absl::Duration kFirstBackoff = absl::Milliseconds(100);
  constexpr absl::Duration kMaxBackoff = absl::Seconds(5);
  absl::Duration backoff = absl::ZeroDuration();
  while (context.Sleep(backoff * (1 - RandomFraction() / 2))) {
    const absl::Duration start = ElapsedNow();
    const absl::Status status = run(context);
    if (context.stopping() && (status.ok() || absl::IsCancelled(status))) return;
    const bool was_stable = context.stats().up && ElapsedNow() - start > backoff;
    backoff = was_stable ? kFirstBackoff : std::clamp(backoff * 2, kFirstBackoff, kMaxBackoff);
    if (!status.ok()) context.ReportError(status);
  }
}

}  // namespace

absl::Status Relay::Init() {
  ASSIGN_OR_RETURN(client_, Client::Connect(options_.client));
  std::map<std::string, std::string> queues;
  for (const auto& [name, entry] : options_.sources) queues[name] = entry.queue;
  for (const auto& [name, entry] : options_.sources) {
    sources_.emplace_back(name, entry.kind, entry.queue, *client_, queues);
  }
  if (options_.handlers.empty()) return absl::OkStatus();
  worker_ = std::make_unique<Worker>(options_.worker);
  for (const auto& [type, entry] : options_.handlers) {
    RETURN_IF_ERROR(Annotate(entry.function(type, worker_.get()), "handler " + type));
  }
  return worker_->Start();
}

void Relay::Start(std::function<void()> request_exit) {
  for (SourceContext& source : sources_) {
    threads_.emplace_back(SuperviseSource, std::cref(options_.sources.at(source.name()).function), std::ref(source));
    threads_.emplace_back(&SourceContext::RunHeartbeats, &source);
  }
  if (worker_ == nullptr) return;
  threads_.emplace_back([this, on_end = std::move(request_exit)] {
    worker_status_ = worker_->Wait();
    worker_->Stop();
    if (!worker_status_.ok() || sources_.empty()) on_end();
  });
}

absl::Status Relay::Stop() {
  for (SourceContext& source : sources_) source.RequestStop();
  if (worker_ != nullptr) worker_->Stop();
  for (std::thread& thread : threads_) thread.join();
  threads_.clear();
  return worker_status_;
}

}  // namespace penstock::relay
