#include "tests/support/fake_worker_service.h"

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <utility>

#include "common/clock.h"
#include "grpcpp/security/server_credentials.h"
#include "grpcpp/server_builder.h"
#include "grpcpp/server_context.h"
#include "gtest/gtest.h"

namespace penstock::testing {
namespace {

// Longer than the busiest machine takes.
constexpr absl::Duration kPatience = absl::Minutes(3);

}  // namespace

FakeWorkerService::FakeWorkerService() {
  grpc::ServerBuilder builder;
  builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port_);
  builder.RegisterService(this);
  builder.RegisterService(&protocol);
  server_ = builder.BuildAndStart();
}

FakeWorkerService::~FakeWorkerService() { server_->Shutdown(std::chrono::system_clock::now()); }

void FakeWorkerService::Await(absl::Duration begin) {
  const absl::Duration left = begin + kPatience - ElapsedNow();
  if (left <= absl::ZeroDuration()) {
    const ::testing::TestInfo* test = ::testing::UnitTest::GetInstance()->current_test_info();
    std::fprintf(stderr, "%s.%s waits for its worker in vain\n", test->test_suite_name(), test->name());
    std::abort();
  }
  changed_.WaitFor(mu_, left);
}

v1::WorkRequest FakeWorkerService::Next() {
  return NextThat([](const v1::WorkRequest&) { return true; });
}

v1::WorkRequest FakeWorkerService::NextThat(const std::function<bool(const v1::WorkRequest&)>& fits) {
  const absl::Duration begin = ElapsedNow();
  MutexLock lock(mu_);
  while (true) {
    while (requests_.empty()) Await(begin);
    v1::WorkRequest request = std::move(requests_.front());
    requests_.pop_front();
    if (fits(request)) return request;
  }
}

v1::Hello FakeWorkerService::Welcome(const v1::Welcome& welcome) {
  v1::WorkRequest request = NextThat([](const v1::WorkRequest& r) { return r.has_hello(); });
  v1::WorkResponse response;
  *response.mutable_welcome() = welcome;
  Send(response);
  return std::move(*request.mutable_hello());
}

void FakeWorkerService::Send(const v1::WorkResponse& response) {
  MutexLock lock(mu_);
  if (stream_ != nullptr) stream_->Write(response);
}

void FakeWorkerService::Deliver(TaskId task, uint64_t token, const std::string& type, const std::string& payload,
                                int run_timeout_seconds) {
  v1::WorkResponse response;
  v1::Delivery* delivery = response.add_deliveries();
  delivery->set_task_id(task.ToString());
  delivery->set_fencing_token(token);
  delivery->set_attempt(1);
  delivery->set_max_attempts(20);
  delivery->mutable_spec()->set_queue("q");
  delivery->mutable_spec()->set_type(type);
  delivery->mutable_spec()->set_payload(payload);
  delivery->mutable_run_timeout()->set_seconds(run_timeout_seconds);
  Send(response);
}

void FakeWorkerService::Cut() {
  const absl::Duration begin = ElapsedNow();
  MutexLock lock(mu_);
  if (context_ != nullptr) context_->TryCancel();
  // The worker's next stream may come before this thread has seen the end of the last.
  const uint64_t cut = streams_;
  while (context_ != nullptr && streams_ == cut) Await(begin);
}

bool FakeWorkerService::said_goodbye() {
  MutexLock lock(mu_);
  return said_goodbye_;
}

void FakeWorkerService::RefuseNext(const grpc::Status& status) {
  MutexLock lock(mu_);
  refusal_ = status;
}

grpc::Status FakeWorkerService::Work(grpc::ServerContext* context,
                                     grpc::ServerReaderWriter<v1::WorkResponse, v1::WorkRequest>* stream) {
  v1::WorkRequest request;
  if (!stream->Read(&request)) return grpc::Status::OK;
  uint64_t mine;
  {
    MutexLock lock(mu_);
    if (refusal_) return *std::exchange(refusal_, std::nullopt);
    mine = ++streams_;
    context_ = context;
    stream_ = stream;
  }
  bool goodbye;
  do {
    goodbye = request.goodbye();
    MutexLock lock(mu_);
    if (streams_ != mine) return grpc::Status::OK;
    requests_.push_back(std::move(request));
    changed_.SignalAll();
    request = v1::WorkRequest();
  } while (!goodbye && stream->Read(&request));
  MutexLock lock(mu_);
  if (streams_ != mine) return grpc::Status::OK;
  context_ = nullptr;
  stream_ = nullptr;
  said_goodbye_ = goodbye;
  changed_.SignalAll();
  return grpc::Status::OK;
}

std::function<bool(const v1::WorkRequest&)> HasOutcomeOf(TaskId task) {
  return [id = task.ToString()](const v1::WorkRequest& request) {
    for (const v1::TaskOutcome& outcome : request.outcomes()) {
      if (outcome.task_id() == id) return true;
    }
    return false;
  };
}

}  // namespace penstock::testing
