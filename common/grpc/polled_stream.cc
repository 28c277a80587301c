#include "common/grpc/polled_stream.h"

#include <algorithm>
#include <atomic>
#include <system_error>
#include <utility>

#include "common/cgroup/limits.h"
#include "common/clock.h"
#include "common/grpc/route.h"
#include "grpc/grpc.h"
#include "grpcpp/generic/generic_stub.h"
#include "penstock/v1/admin_service.grpc.pb.h"

namespace penstock {
namespace {

// gRPC has one epoll set per process, and passes it between the threads of all queues. With many busy streams, that
// costs more thread switches than pausing saves.
constexpr int kMaxOwnQueues = 2;
std::atomic<int> g_own_queues = 0;

}  // namespace

// Runs beside the call, so that the owner's cancellation of that call ends both.
struct PolledStream::ProtocolCheck {
  ProtocolCheck(Way& its_way, grpc::ClientContext& its_call) : way(its_way), call(its_call) {}

  Way& way;
  grpc::ClientContext& call;
  bool call_finished = false;
  grpc::ClientContext context;
  v1::GetProtocolResponse response;
  grpc::Status status;
};

PolledStream::PolledStream(Mutex& mu, Handler& handler, Message& response, absl::Duration max_unattended)
    : mu_(mu), handler_(handler), response_(response), max_unattended_(max_unattended) {}

PolledStream::~PolledStream() { Shutdown(); }

grpc::CompletionQueue& PolledStream::SharedQueue() {
  static auto* const queue = new grpc::CompletionQueue;
  static Mutex mu;
  static int missing_threads = std::clamp(cgroup::ProcessLimits().cpus / 2, 2, 16);
  MutexLock lock(mu);
  for (; missing_threads > 0; --missing_threads) {
    std::thread([] {
      void* tag = nullptr;
      bool ok = false;
      while (queue->Next(&tag, &ok)) static_cast<Tag*>(tag)->stream->OnSharedEvent(tag, ok);
    }).detach();
  }
  return *queue;
}

grpc::CompletionQueue& PolledStream::ChooseQueue() {
  if (background_.joinable()) return queue_;
  shared_ = shared_ || g_own_queues >= kMaxOwnQueues;
  if (shared_) return SharedQueue();
  background_ = std::thread([this] { RunBackground(); });
  ++g_own_queues;
  return queue_;
}

void PolledStream::OnSharedEvent(void* tag, bool ok) {
  MutexLock lock(mu_);
  Record(tag, ok);
  if (std::exchange(polling_, true)) return;
  while (Dispatch()) {
  }
  if (void* const read = BeginRead()) call_->Read(&response_, read);
  StopPolling();
}

absl::Status PolledStream::Start(Way& way, const std::string& method, grpc::ClientContext& context) {
  // Otherwise gRPC shuts down with its last object, possibly on a detached thread while the process exits.
  [[maybe_unused]] static const bool initialized = (grpc_init(), true);
  grpc::CompletionQueue* queue = nullptr;
  try {
    queue = &ChooseQueue();
  } catch (const std::system_error& error) {
    return absl::UnavailableError(std::string("cannot start a thread: ") + error.what());
  }
  started_ = false;
  ended_ = false;
  call_ = grpc::TemplatedGenericStub<Message, Message>(way.channel().shared_from_this())
              .PrepareCall(&context, method, queue);
  call_->StartCall(Begin(Event::kStarted));
  call_->ReadInitialMetadata(Begin(Event::kMetadata));
  call_->Finish(&status_, Begin(Event::kFinished));
  if (way.protocol_checked()) return absl::OkStatus();
  check_ = std::make_unique<ProtocolCheck>(way, context);
  way.stub<v1::AdminService::Stub>()
      .AsyncGetProtocol(&check_->context, v1::GetProtocolRequest(), queue)
      ->Finish(&check_->response, &check_->status, Begin(Event::kChecked));
  return absl::OkStatus();
}

void PolledStream::OnChecked() {
  const std::unique_ptr<ProtocolCheck> check = std::move(check_);
  if (check->call_finished) return;
  check_status_ = check->way.OnProtocol(check->status, check->response.protocol());
  if (check_status_.ok()) return;
  ended_ = true;
  check->call.TryCancel();
}

void PolledStream::WriteFirstRequest() {
  if (!started_ || check_ != nullptr || first_request_ == nullptr) return;
  const Message& request = *std::exchange(first_request_, nullptr);
  ended_ ? handler_.OnWriteDone(false) : Write(request);
}

void PolledStream::Write(const Message& request) {
  if (started_ && check_ == nullptr) {
    call_->Write(request, Begin(Event::kWritten));
  } else {
    first_request_ = &request;
  }
}

void PolledStream::WritesDone() { call_->WritesDone(Begin(Event::kHalfClosed)); }

void* PolledStream::Begin(Event event) {
  if (event != Event::kWoken) ++operations_;
  Tag& tag = tags_[static_cast<size_t>(event)];
  tag = {this, event};
  return &tag;
}

void* PolledStream::BeginRead() { return writable() && !std::exchange(reading_, true) ? Begin(Event::kRead) : nullptr; }

void PolledStream::Record(void* tag, bool ok) {
  const Event event = static_cast<Tag*>(tag)->event;
  if (event != Event::kWoken) --operations_;
  switch (event) {
    case Event::kStarted:
      started_ = true;
      ended_ |= !ok;
      WriteFirstRequest();
      break;
    case Event::kChecked:
      OnChecked();
      WriteFirstRequest();
      break;
    case Event::kMetadata:
      if (ok) handler_.OnInitialMetadata();
      break;
    case Event::kRead:
      reading_ = false;
      received_ = ok;
      ended_ |= !ok;
      break;
    case Event::kWritten:
      handler_.OnWriteDone(ok);
      break;
    case Event::kHalfClosed:
      break;
    case Event::kFinished:
      ended_ = true;
      if (check_ == nullptr) break;
      check_->call_finished = true;
      check_->context.TryCancel();
      break;
    case Event::kWoken:
      waking_ = false;
      break;
  }
}

void PolledStream::AwaitEvent() {
  // The read starts as late as possible, so that a write can carry its window update.
  void* tag = BeginRead();
  bool ok = false;
  awaiting_ = true;
  mu_.Unlock();
  if (tag != nullptr) call_->Read(&response_, tag);
  queue_.Next(&tag, &ok);
  mu_.Lock();
  awaiting_ = false;
  Record(tag, ok);
}

void PolledStream::Wake() {
  if (!awaiting_ || std::exchange(waking_, true)) return;
  alarm_.Set(&queue_, gpr_time_0(GPR_CLOCK_MONOTONIC), Begin(Event::kWoken));
}

bool PolledStream::Dispatch() {
  if (std::exchange(received_, false)) {
    handler_.OnRead();
    return true;
  }
  if (!done()) return false;
  call_.reset();
  if (!check_status_.ok()) status_ = std::exchange(check_status_, {});
  Resume();
  handler_.OnDone(std::exchange(status_, {}));
  return true;
}

void PolledStream::Resume() {
  if (!std::exchange(paused_, false)) return;
  ++resumes_;
  Wake();
  caller_due_.SignalAll();
  background_due_.Signal();
}

void PolledStream::StopPolling() {
  polling_ = false;
  polled_at_ = ElapsedNow();
  caller_due_.SignalAll();
  if (std::exchange(parked_, false)) background_due_.Signal();
}

bool PolledStream::Poll() {
  if (!paused_) return false;
  const uint64_t resumes = resumes_;
  bool dispatched = false;
  ++callers_;
  while (polling_ && resumes_ == resumes) caller_due_.Wait(mu_);
  if (resumes_ == resumes) {
    polling_ = true;
    while (!received_ && !done() && resumes_ == resumes) AwaitEvent();
    dispatched = resumes_ == resumes && Dispatch();
    StopPolling();
  }
  --callers_;
  if (shutting_down_) caller_due_.SignalAll();
  return dispatched;
}

bool PolledStream::CatchUp() {
  // Less than a commit takes, so a busy caller would gain little from the system call.
  constexpr absl::Duration kJustPolled = absl::Microseconds(200);
  if (shared_ || awaiting_ || reading_ || ElapsedNow() - polled_at_ < kJustPolled) return false;
  void* tag = nullptr;
  bool ok = false;
  while (queue_.AsyncNext(&tag, &ok, gpr_time_0(GPR_CLOCK_MONOTONIC)) == grpc::CompletionQueue::GOT_EVENT) {
    Record(tag, ok);
  }
  return done() && !polling_ && Poll();
}

void PolledStream::RunBackground() {
  MutexLock lock(mu_);
  // A channel needs a polling thread to reconnect, so this one also polls between calls.
  while (!shutting_down_ || call_ != nullptr) {
    const absl::Duration pause_left = paused_ ? polled_at_ + max_unattended_ - ElapsedNow() : absl::ZeroDuration();
    if (pause_left > absl::ZeroDuration()) {
      background_due_.WaitFor(mu_, pause_left);
    } else if (polling_) {
      parked_ = true;
      background_due_.Wait(mu_);
    } else {
      Resume();
      polling_ = true;
      if (!Dispatch()) AwaitEvent();
      StopPolling();
    }
  }
}

void PolledStream::Shutdown() {
  {
    MutexLock lock(mu_);
    if (std::exchange(shutting_down_, true)) return;
    Resume();
    Wake();
  }
  if (background_.joinable()) {
    background_.join();
    --g_own_queues;
  }
  MutexLock lock(mu_);
  while (call_ != nullptr || polling_ || callers_ > 0) caller_due_.Wait(mu_);
  queue_.Shutdown();
  void* tag = nullptr;
  bool ok = false;
  while (queue_.Next(&tag, &ok)) {
  }
}

}  // namespace penstock
