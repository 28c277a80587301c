#include "client/spool/spool.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>
#include <utility>

#include "absl/time/clock.h"
#include "client/callback_scope.h"
#include "client/fork_guard.h"
#include "client/proto_time.h"
#include "client/spool/handover.h"
#include "client/spool/installation.h"
#include "common/clock.h"
#include "common/grpc/grpc_time.h"
#include "common/random.h"
#include "common/warnings/log.h"
#include "fmt/format.h"

namespace penstock::spool {
namespace {

constexpr absl::Duration kPassInterval = absl::Seconds(1);
constexpr absl::Duration kFlushInterval = absl::Milliseconds(100);
constexpr absl::Duration kOwnFilesPoll = absl::Milliseconds(10);
// Their sum must stay below the age at which a lock is stale.
constexpr absl::Duration kDeliveryConnectTimeout = absl::Seconds(1);
constexpr absl::Duration kDeliveryResponseTimeout = absl::Seconds(10);

}  // namespace

absl::StatusOr<std::unique_ptr<Spool>> Spool::Open(ClientOptions options, std::shared_ptr<Route> route,
                                                   Reporter report) {
  // The process may change its working directory later.
  std::error_code error;
  const Path root = std::filesystem::absolute(options.spool_dir, error);
  if (error) return FileError(error.value(), "resolve", options.spool_dir);
  RETURN_IF_ERROR(CreateDirectories(root / kTemporaryDirectory));
  RETURN_IF_ERROR(CreateDirectories(root / kFailedDirectory));
  // A read-only spool must not go unnoticed until the first outage.
  if (::access(root.c_str(), R_OK | W_OK | X_OK) != 0) return FileError(errno, "use", root);
  options.spool_dir = root.string();
  options.timeout = options.spool_timeout;
  const bool fail_fast = std::exchange(options.when_unavailable, WhenUnavailable::kWait) == WhenUnavailable::kFailFast;
  return std::unique_ptr<Spool>(new Spool(options, fail_fast, std::move(route), std::move(report)));
}

Spool::Spool(const ClientOptions& options, bool fail_fast, std::shared_ptr<Route> route, Reporter report)
    : root_(options.spool_dir),
      endpoint_(options.broker),
      timeout_(options.spool_timeout),
      fail_fast_(fail_fast),
      report_(std::move(report)),
      calls_(options, std::move(route)),
      writer_(root_, options.spool_max_bytes) {}

Spool::~Spool() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
    stop_.Signal();
  }
  if (thread_.joinable()) thread_.join();
}

absl::StatusOr<Spool::Response> Spool::Enqueue(v1::EnqueueManyRequest request, absl::Duration timeout) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  if (ForkGuard::InChild()) return ForkGuard::Error();
  const absl::Time start = WallNow();
  request.set_request_id(RandomHexId());
  if (timeout <= absl::ZeroDuration()) timeout = timeout_;
  ASSIGN_OR_RETURN(const absl::Duration waited, AwaitHandover(root_, timeout / 2));
  timeout -= waited;
  ASSIGN_OR_RETURN(const bool has_pending, writer_.HasPending());
  if (!has_pending) {
    request.mutable_spool();  // asks for the installation
    auto response = calls_.Ask(&v1::TaskService::Stub::EnqueueMany, request, GrpcCalls::IfAway::kRepeat, timeout);
    if (response.ok()) {
      if (response->results_size() != request.tasks_size()) return absl::InternalError("the broker returned no result");
      NoteInstallation(response->installation());
      return Response(*std::move(response));
    }
    if (!IsBrokerDown(response.status())) return response.status();
  }
  for (v1::TaskSpec& task : *request.mutable_tasks()) {
    const absl::Duration delay = FromProto(task.delay());
    if (delay > absl::ZeroDuration()) SetProto(start + delay, task.mutable_run_time());
  }
  request.clear_spool();
  request.set_spooled_for(endpoint_);
  RETURN_IF_ERROR(writer_.Append(request));
  return Response();
}

absl::Status Spool::AwaitOwnFiles(absl::Duration deadline) {
  if (ForkGuard::InChild()) return ForkGuard::Error();
  while (writer_.HasOwnPending()) {
    absl::Status cause;
    {
      MutexLock lock(mu_);
      cause = last_pass_;
    }
    const bool may_wait = !CallbackScope::Inside() && !(fail_fast_ && IsBrokerDown(cause));
    if (!may_wait || ElapsedNow() >= deadline) {
      return {may_wait ? absl::StatusCode::kDeadlineExceeded : absl::StatusCode::kUnavailable,
              fmt::format("nothing was sent, because a task with a FIFO key must not overtake the pending spool files "
                          "({}); use EnqueueOrSpool",
                          cause.ok() ? "delivery is in progress" : ToStd(cause.message()))};
    }
    absl::SleepFor(std::min(kOwnFilesPoll, deadline - ElapsedNow()));
  }
  return absl::OkStatus();
}

void Spool::NoteInstallation(const std::string& id) {
  {
    MutexLock lock(mu_);
    if (id.empty() || id == installation_) return;
  }
  const absl::StatusOr<bool> recorded = RecordInstallation(root_, id);
  if (!recorded.ok()) report_(recorded.status());
  MutexLock lock(mu_);
  if (recorded.value_or(true)) installation_ = id;
}

absl::StatusOr<int> Spool::Send(v1::EnqueueManyRequest request, absl::Duration connect_timeout) {
  ASSIGN_OR_RETURN(const std::string installation, ReadInstallation(root_));
  request.mutable_spool()->set_installation(installation);
  request.mutable_spool()->set_endpoint(endpoint_);
  v1::EnqueueManyResponse response;
  const auto attempt = [&](Way& way, grpc::ClientContext* context) {
    context->set_deadline(GrpcDeadline(kDeliveryResponseTimeout));
    context->set_wait_for_ready(false);
    return way.stub<v1::TaskService::Stub>().EnqueueMany(context, request, &response);
  };
  RETURN_IF_ERROR(calls_.Call(attempt, GrpcCalls::IfAway::kRepeat, connect_timeout));
  if (response.results_size() < request.tasks_size()) return absl::InternalError("the broker returned no result");
  NoteInstallation(response.installation());
  return response.results_size();
}

absl::StatusOr<bool> Spool::Deliver(absl::Duration timeout) {
  const absl::Duration deadline = ElapsedNow() + timeout;
  const absl::Duration connect_timeout = std::min(timeout, kDeliveryConnectTimeout);
  return RunPass({.root = root_,
                  .send = [&](const v1::EnqueueManyRequest& request) { return Send(request, connect_timeout); },
                  .should_stop = [&] { return ElapsedNow() >= deadline || IsStopping(); },
                  .report = report_});
}

absl::StatusOr<SpoolStatus> Spool::Flush(absl::Duration timeout) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  if (ForkGuard::InChild()) return ForkGuard::Error();
  const absl::Duration deadline = ElapsedNow() + timeout;
  std::string cause = "delivery is in progress";
  do {
    const absl::StatusOr<bool> emptied = Deliver(deadline - ElapsedNow());
    if (!emptied.ok()) {
      if (!IsBrokerDown(emptied.status()) && !absl::IsResourceExhausted(emptied.status())) return emptied.status();
      cause = ToStd(emptied.status().message());
    } else if (*emptied) {
      return GetStatus();
    }
    absl::SleepFor(std::min(emptied.ok() ? kFlushInterval : kPassInterval, deadline - ElapsedNow()));
  } while (ElapsedNow() < deadline);
  return absl::DeadlineExceededError(fmt::format("the spool is not empty yet: {}", cause));
}

void Spool::StartBackgroundDelivery() {
  thread_ = std::thread([this] { DeliverUntilStopped(); });
}

void Spool::DeliverUntilStopped() {
  absl::StatusCode reported = absl::StatusCode::kOk;
  while (!IsStopping()) {
    const absl::StatusOr<bool> emptied = Deliver(absl::InfiniteDuration());
    if (!emptied.ok() && emptied.status().code() != reported) report_(emptied.status());
    if (!emptied.ok() || *emptied) reported = emptied.status().code();
    MutexLock lock(mu_);
    last_pass_ = emptied.status();
    if (!stopping_) stop_.WaitFor(mu_, kPassInterval);
  }
  FlushBeforeClosing();
}

void Spool::FlushBeforeClosing() {
  {
    MutexLock lock(mu_);
    stopping_ = false;  // it would end the flush
  }
  const absl::Status status = Flush(timeout_).status();
  if (!writer_.HasOwnPending()) return;
  LogWarning("spool", "unflushed-spool", root_.string(),
             fmt::format("spooled tasks stay in {} until another client or `penstock spool flush` delivers them ({}); "
                         "call FlushSpool if the disk does not outlive the process",
                         root_.string(), ToStd(status.message())));
}

bool Spool::IsStopping() {
  MutexLock lock(mu_);
  return stopping_;
}

}  // namespace penstock::spool
