// Asks why a task is not running, what is before it and when it may start; and hears of tasks as they finish.
//
//   explain_example 127.0.0.1:7420 [TASK]      without a task: one that only a worker with a GPU runs

#include <future>
#include <iostream>
#include <utility>

#include "client/client.h"

namespace {

int Fail(const absl::Status& status) {
  std::cerr << status.message() << std::endl;
  return 1;
}

void Print(const penstock::TaskExplanation& explanation) {
  for (const penstock::WaitReason& reason : explanation.reasons) std::cout << "  " << reason.text << std::endl;
  if (explanation.position) std::cout << "  tasks ahead: about " << explanation.position->expected << std::endl;
  if (explanation.starts_in) {
    std::cout << "  starts in about " << explanation.starts_in->expected << ", " << explanation.starts_in->high
              << " at most (90th percentile)" << std::endl;
  }
}

}  // namespace

int main(int argc, char** argv) {
  auto client = penstock::Client::Connect(argc > 1 ? argv[1] : "127.0.0.1:7420");
  if (!client.ok()) return Fail(client.status());

  penstock::TaskId task;
  if (argc > 2) {
    task = penstock::TaskId::Parse(argv[2]).value_or(penstock::TaskId());
  } else {
    const auto enqueued = (*client)->Enqueue("images", "image.resize", "cat.png", {.worker_labels = {{"gpu", "yes"}}});
    if (!enqueued.ok()) return Fail(enqueued.status());
    task = *enqueued;
  }
  const auto explanation = (*client)->ExplainTask(task);
  if (!explanation.ok()) return Fail(explanation.status());
  std::cout << "task " << task.ToString() << (explanation->position ? " is waiting" : " is not waiting") << std::endl;
  Print(*explanation);
  if (argc > 2) return 0;

  std::promise<void> listening;
  std::promise<penstock::FinishedTask> finished;
  const auto subscription = (*client)->Subscribe(
      "images", {.states = {penstock::TaskState::kCancelled}}, [&, listens = false, told = false](auto update) mutable {
        if (!std::exchange(listens, true)) return listening.set_value();  // now none is missed
        if (!update.ok() || update->tasks.empty() || std::exchange(told, true)) return;
        finished.set_value(update->tasks.front());
      });
  listening.get_future().wait();
  const auto cancelled = (*client)->CancelTask(task, "an example");
  if (!cancelled.ok()) return Fail(cancelled.status());
  auto told = finished.get_future();
  if (told.wait_for(std::chrono::seconds(5)) == std::future_status::ready) {
    std::cout << "task " << told.get().id.ToString() << " was cancelled" << std::endl;
  }
  return 0;
}
