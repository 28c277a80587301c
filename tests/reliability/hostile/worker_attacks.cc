// Workers that take, say and break off what they like.

#include <algorithm>
#include <chrono>
#include <memory>
#include <set>
#include <thread>

#include "absl/time/clock.h"
#include "common/mutex.h"
#include "fmt/format.h"
#include "penstock/v1/task_service.grpc.pb.h"
#include "penstock/v1/worker_service.grpc.pb.h"
#include "tests/reliability/hostile/attacks.h"

namespace penstock::hostile {
namespace {

v1::WorkRequest Hello(const std::string& queue, int concurrency = 1'000) {
  v1::WorkRequest request;
  v1::Hello* hello = request.mutable_hello();
  hello->set_worker_name("hostile");
  hello->add_queues(queue);
  hello->add_types()->set_type("hostile");
  hello->set_concurrency(concurrency);
  return request;
}

// Takes all that there is, renews its lease, and never finishes anything.
std::string Hoard(const Target& target) {
  auto channel = Dial(target);
  auto tasks = v1::TaskService::NewStub(channel);
  auto stub = v1::WorkerService::NewStub(channel);
  uint64_t held = 0;
  grpc::ClientContext context;
  auto stream = stub->Work(&context);
  stream->Write(Hello("hoard"));
  std::thread reader([&] {
    for (v1::WorkResponse response; stream->Read(&response);) held += static_cast<uint64_t>(response.deliveries_size());
  });
  v1::WorkRequest more;
  more.set_credit(10'000);
  while (!target.stop) {
    v1::EnqueueManyRequest request;
    for (int i = 0; i < 500; ++i) {
      request.add_tasks()->set_queue("hoard");
      request.mutable_tasks(i)->set_type("hostile");
      request.mutable_tasks(i)->set_payload(std::string(1'000, 'x'));
    }
    grpc::ClientContext call;
    v1::EnqueueManyResponse response;
    tasks->EnqueueMany(&call, request, &response);
    stream->Write(more);
  }
  context.TryCancel();
  reader.join();
  stream->Finish();
  return fmt::format("{} tasks held and not finished", held);
}

// Says as much as it can, all of it false, and reads nothing.
std::string FalseReports(const Target& target) {
  v1::WorkRequest report;
  report.set_credit(10'000);
  for (int i = 0; i < 500; ++i) {
    v1::TaskOutcome* outcome = report.add_outcomes();
    outcome->set_task_id("0000000002001");
    outcome->set_fencing_token(static_cast<uint64_t>(i) + 1);
    outcome->mutable_completed()->set_result(std::string(100, 'x'));
    report.add_starts()->set_task_id("0000000002001");
    v1::ProgressReport* progress = report.add_progress_reports();
    progress->set_task_id("0000000002001");
    progress->set_text(std::string(500, 'y'));
  }
  uint64_t frames = 0;
  while (!target.stop) {
    auto stub = v1::WorkerService::NewStub(Dial(target));
    grpc::ClientContext context;
    context.set_deadline(std::chrono::system_clock::now() + std::chrono::seconds(2));  // a write may be stuck
    auto stream = stub->Work(&context);
    bool open = stream->Write(Hello("q"));
    for (uint64_t number = 1; open && !target.stop; ++number) {
      report.set_frame_number(number);
      open = stream->Write(report);
      ++frames;
    }
    context.TryCancel();
    stream->Finish();
  }
  return fmt::format("{} frames of 500 false outcomes", frames);
}

std::string Reconnect(const Target& target) {
  std::atomic<uint64_t> sessions = 0;
  std::vector<std::thread> threads;
  for (int i = 0; i < 16; ++i) {
    threads.emplace_back([&] {
      while (!target.stop) {
        auto stub = v1::WorkerService::NewStub(Dial(target));
        grpc::ClientContext context;
        auto stream = stub->Work(&context);
        v1::WorkResponse response;
        if (stream->Write(Hello("q")) && stream->Read(&response)) ++sessions;
        context.TryCancel();
        stream->Finish();
      }
    });
  }
  for (std::thread& thread : threads) thread.join();
  return fmt::format("{} sessions opened and broken off", sessions.load());
}

// Workers, each with a task, that lose their broker again and again and all come back at once.
class Storm {
 public:
  explicit Storm(const Target& target) : target_(target), seen_(kWorkers, -1) {}

  absl::StatusOr<std::string> Run() {
    std::vector<std::thread> workers;
    for (size_t i = 0; i < kWorkers; ++i) workers.emplace_back([this, i] { Work(i); });
    EnqueueTasks();
    do {
      AwaitAll();
      absl::SleepFor(kLife);
      target_.restart([this] {
        MutexLock lock(mu_);
        ++life_;
      });
      AwaitAll();
    } while (!target_.stop);
    End();
    for (std::thread& worker : workers) worker.join();
    MutexLock lock(mu_);
    if (lost_ > 0) return absl::InternalError(fmt::format("{} sessions did not outlive a restart", lost_));
    return fmt::format("{} restarts, after each of which all {} sessions went on with their tasks", life_, kWorkers);
  }

 private:
  static constexpr size_t kWorkers = 500;
  static constexpr absl::Duration kLife = absl::Seconds(1);  // of a broker: others get something done, too

  void EnqueueTasks() {
    v1::EnqueueManyRequest request;
    for (size_t i = 0; i < kWorkers; ++i) {
      request.add_tasks()->set_queue("storm");
      request.mutable_tasks(static_cast<int>(i))->set_type("hostile");
    }
    grpc::ClientContext context;
    v1::EnqueueManyResponse response;
    v1::TaskService::NewStub(Dial(target_))->EnqueueMany(&context, request, &response);
  }

  // One session, over as many streams as it takes.
  void Work(size_t number) {
    const auto stub = v1::WorkerService::NewStub(Dial(target_));
    v1::WorkRequest first = Hello("storm", 1);
    first.mutable_hello()->mutable_lease()->set_seconds(3'600);
    first.set_credit(1);
    while (true) {
      grpc::ClientContext context;
      context.set_wait_for_ready(true);
      if (!Begin(&context)) return;
      const auto stream = stub->Work(&context);
      v1::WorkResponse response;
      stream->Write(first);
      while (stream->Read(&response)) {
        if (response.has_welcome()) {
          const v1::Welcome& welcome = response.welcome();
          if (first.hello().held_tasks_size() > 0)
            Resumed(number, welcome.resumed() && welcome.lost_task_ids().empty());
          first.mutable_hello()->set_session_id(welcome.session_id());
        }
        for (const v1::Delivery& delivery : response.deliveries()) {
          v1::HeldTask* held = first.mutable_hello()->add_held_tasks();
          held->set_task_id(delivery.task_id());
          held->set_fencing_token(delivery.fencing_token());
          held->set_started(true);
          first.clear_credit();
          Resumed(number, true);
        }
      }
      if (stream->Finish().error_code() == grpc::NOT_FOUND) {
        first.mutable_hello()->clear_session_id();
        Resumed(number, false);
      }
      Over(&context);
    }
  }

  // False: no more streams.
  bool Begin(grpc::ClientContext* context) {
    MutexLock lock(mu_);
    if (!ended_) open_.insert(context);
    return !ended_;
  }
  void Over(grpc::ClientContext* context) {
    MutexLock lock(mu_);
    open_.erase(context);
  }
  void End() {
    MutexLock lock(mu_);
    ended_ = true;
    for (grpc::ClientContext* context : open_) context->TryCancel();
  }

  // A worker has its task in this life of the broker, or has lost it.
  void Resumed(size_t number, bool well) {
    MutexLock lock(mu_);
    seen_[number] = life_;
    lost_ += well ? 0 : 1;
    changed_.SignalAll();
  }
  void AwaitAll() {
    MutexLock lock(mu_);
    while (std::count(seen_.begin(), seen_.end(), life_) < static_cast<ptrdiff_t>(kWorkers)) changed_.Wait(mu_);
  }

  const Target& target_;
  Mutex mu_;
  CondVar changed_;
  int life_ ABSL_GUARDED_BY(mu_) = 0;
  std::vector<int> seen_ ABSL_GUARDED_BY(mu_);  // the life in which each worker was last seen with its task
  int lost_ ABSL_GUARDED_BY(mu_) = 0;
  bool ended_ ABSL_GUARDED_BY(mu_) = false;
  std::set<grpc::ClientContext*> open_ ABSL_GUARDED_BY(mu_);
};

}  // namespace

std::vector<Attack> WorkerAttacks() {
  return {
      {"hoard", "a worker that takes everything and never finishes", Hoard},
      {"false_reports", "a worker that reports what is false as fast as it can and reads nothing", FalseReports},
      {"reconnect", "16 workers that open sessions and break them off", Reconnect},
      {"storm",
       "500 workers that all come back when the broker is restarted",
       [](const Target& target) { return Storm(target).Run(); },
       {"--sessions.reclaim-window", "1h"}},
  };
}

}  // namespace penstock::hostile
