#include "worker/daemon/push/handler.h"

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/clock.h"
#include "common/logging.h"
#include "common/mutex.h"
#include "common/status.h"
#include "worker/daemon/push/credentials.h"
#include "worker/daemon/push/headers.h"
#include "worker/daemon/push/http_client.h"
#include "worker/daemon/push/request.h"
#include "worker/daemon/push/response.h"
#include "worker/files/undeliverable.h"
#include "worker/steps/callback.h"

namespace penstock::push {
namespace {

constexpr absl::Duration kWarningInterval = absl::Minutes(1);

bool WasInterrupted(const absl::StatusOr<Response>& response) {
  if (response.ok()) return !response->body_error.empty();
  return absl::IsDeadlineExceeded(response.status()) || absl::IsCancelled(response.status());
}

// Thread-safe.
class Pusher {
 public:
  explicit Pusher(Options options) : options_(std::move(options)) {}

  Outcome Handle(TaskContext& context, std::string_view payload) {
    if (!context.files().empty()) return worker_files::RejectUndeliverable("HTTP push");
    absl::StatusOr<Request> request = BuildRequest(options_, context, payload);
    if (!request.ok()) return Outcome::Reject({"http request", std::string(request.status().message()), ""});
    if (options_.callback == absl::ZeroDuration()) {
      if (std::optional<Outcome> reported = steps::Callback::FindOutcome(context)) return *std::move(reported);
      return Send(context, *request, "").value();
    }
    return steps::Callback::Run(
        context, options_.callback, [&](const std::string& url) { return Send(context, *request, url); },
        [&](const absl::Status& status) { WarnOfConfiguration(context, status); });
  }

 private:
  // Returns std::nullopt if the endpoint will call back.
  std::optional<Outcome> Send(TaskContext& context, Request& request, const std::string& callback_url) {
    request.callback_url = callback_url;
    if (!callback_url.empty()) request.headers.push_back(HeaderLine("Penstock-Callback", callback_url));
    if (const absl::Status status = Authenticate(options_, context, credentials_, &request); !status.ok()) {
      if (!absl::IsCancelled(status)) WarnOfConfiguration(context, status);
      return Outcome::Retry({"http credentials", std::string(status.message()), ""});
    }
    absl::StatusOr<Response> response = Post(request, context.stop_token());
    if (!response.ok()) return FailureOf(request.url, response.status());
    const bool outage = TrackOutage(context, *response) || options_.cool_after_any_503;
    if (response->status == 202 && !callback_url.empty()) return std::nullopt;
    if (response->status < 300) return CompletionOf(*std::move(response), context);
    if (response->status == 401 || response->status == 403) credentials_.OnRejected(request.credentials);
    return FailureOf(options_, request, *response, outage);
  }

  // Returns whether two different tasks in a row got status 503. Without Retry-After, only a first attempt counts,
  // because the cooldown would grow with the backoff of tasks that always fail.
  bool TrackOutage(const TaskContext& context, const Response& response) {
    MutexLock lock(mu_);
    const std::optional<TaskId> previous = std::exchange(last_503_, std::nullopt);
    if (response.status != 503) return false;
    last_503_ = context.id();
    return previous && *previous != context.id() &&
           (context.attempt() == 1 || ParseRetryAfter(response.retry_after, WallNow()).has_value());
  }

  // `status` must not quote a secret.
  void WarnOfConfiguration(const TaskContext& context, const absl::Status& status) {
    {
      MutexLock lock(mu_);
      if (ElapsedNow() < next_warning_) return;
      next_warning_ = ElapsedNow() + kWarningInterval;
    }
    LogFor("worker").warn("cannot push tasks; check the configuration type={} task={} error={}", context.type(),
                          context.id().ToString(), std::string(status.message()));
  }

  absl::StatusOr<Response> Post(const Request& request, const std::stop_token& stop) {
    std::unique_ptr<HttpClient> client = TakeIdleClient();
    if (client == nullptr || client->TlsFilesChanged()) {
      ASSIGN_OR_RETURN(client, HttpClient::Create(options_));
    }
    absl::StatusOr<Response> response = client->Post(request, stop);
    // Discarding the client closes its connections. With HTTP/2, libcurl would keep one that may be dead, and would
    // not reset the stream until the next request.
    if (WasInterrupted(response)) return response;
    MutexLock lock(mu_);
    idle_.push_back(std::move(client));
    return response;
  }

  std::unique_ptr<HttpClient> TakeIdleClient() {
    MutexLock lock(mu_);
    if (idle_.empty()) return nullptr;
    std::unique_ptr<HttpClient> client = std::move(idle_.back());
    idle_.pop_back();
    return client;
  }

  const Options options_;
  CredentialSource credentials_{options_};
  Mutex mu_;
  std::optional<TaskId> last_503_ ABSL_GUARDED_BY(mu_);                 // set if that was the last response
  absl::Duration next_warning_ ABSL_GUARDED_BY(mu_);                    // by ElapsedNow
  std::vector<std::unique_ptr<HttpClient>> idle_ ABSL_GUARDED_BY(mu_);  // at most one per slot
};

}  // namespace

absl::StatusOr<RawHandler> MakeHandler(Options options) {
  // Reports at startup if libcurl lacks a feature.
  RETURN_IF_ERROR(HttpClient::Create(options).status());
  return RawHandler([pusher = std::make_shared<Pusher>(std::move(options))](
                        TaskContext& context, std::string_view payload) { return pusher->Handle(context, payload); });
}

}  // namespace penstock::push
