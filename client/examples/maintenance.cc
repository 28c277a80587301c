// The mail provider is down for an hour: the service keeps its mails, and only them, back for that time at most, lets
// them go when the provider answers again, retries those that died, and closes the queue down in order.
//
//   maintenance_example 127.0.0.1:7420

#include <atomic>
#include <iostream>
#include <string>

#include "client/client.h"
#include "worker/worker.h"

namespace {

constexpr char kQueue[] = "letters";

int Fail(const absl::Status& status) {
  std::cerr << status.message() << std::endl;
  return 1;
}

}  // namespace

int main(int argc, char** argv) {
  const std::string broker = argc > 1 ? argv[1] : "127.0.0.1:7420";
  auto client = penstock::Client::Connect(broker);
  if (!client.ok()) return Fail(client.status());
  penstock::QueueClient& queues = (*client)->Queues();
  const auto died = (*client)->Enqueue(kQueue, "mail.send", "hello", {.max_attempts = 1});
  if (!died.ok()) return Fail(died.status());

  std::atomic<bool> provider_is_up = false;
  penstock::Worker worker({.broker = broker, .queues = {kQueue}});
  worker.RegisterRaw("mail.send", [&](penstock::TaskContext&, std::string_view) {
    return provider_is_up ? penstock::Outcome::Done() : penstock::Outcome::Retry({"Provider", "no answer", ""});
  });
  worker.RegisterRaw("letter.print",
                     [](penstock::TaskContext&, std::string_view) { return penstock::Outcome::Done(); });
  if (const absl::Status started = worker.Start(); !started.ok()) return Fail(started);
  if (const auto ended = (*client)->WaitTask(*died, absl::Minutes(1)); !ended.ok()) return Fail(ended.status());

  // Should this program die, the pause ends by itself.
  if (auto paused = queues.Pause(kQueue, {.type = "mail.send"}, absl::Hours(1)); !paused.ok()) return Fail(paused);
  const auto mail = (*client)->Enqueue(kQueue, "mail.send", "hello");
  const auto letter = (*client)->Enqueue(kQueue, "letter.print", "hello");
  if (!mail.ok() || !letter.ok()) return Fail(mail.ok() ? letter.status() : mail.status());
  const auto watch = (*client)->Watch(*mail, [](const absl::StatusOr<penstock::TaskInfo>& task) {
    if (task.ok()) std::cout << "the mail is " << penstock::ToString(task->state) << std::endl;
  });
  if (const auto printed = (*client)->WaitTask(*letter, absl::Minutes(1)); !printed.ok()) return Fail(printed.status());
  std::cout << "letters are still being printed" << std::endl;

  provider_is_up = true;
  if (auto resumed = queues.Resume(kQueue, {.type = "mail.send"}); !resumed.ok()) return Fail(resumed);
  penstock::BulkJobSpec spec;
  spec.action = penstock::BulkAction::kRetry;
  spec.filter.queue = kQueue;
  spec.filter.states = {penstock::TaskState::kDead};
  spec.rate = 100;  // a second: the provider has just come back
  auto job = (*client)->Bulk().Start(spec);
  if (job.ok()) job = (*client)->Bulk().Wait(job->id, absl::Minutes(1));
  if (!job.ok()) return Fail(job.status());
  std::cout << job->changed << " dead mail task redriven" << std::endl;
  for (const penstock::TaskId& task : {*mail, *died}) {
    if (const auto sent = (*client)->WaitTask(task, absl::Minutes(1)); !sent.ok()) return Fail(sent.status());
  }

  // What is there is run, nothing new is taken; what nobody would run is thrown away.
  if (auto drained = queues.Drain(kQueue); !drained.ok()) return Fail(drained);
  const auto late = (*client)->Enqueue(kQueue, "mail.send", "too late");
  std::cout << "then: " << late.status().message() << std::endl;
  const auto purged = queues.Purge(kQueue);
  if (!purged.ok()) return Fail(purged.status());
  worker.Stop();
  const absl::Status deleted = queues.Delete(kQueue, /*force=*/true);
  return deleted.ok() ? 0 : Fail(deleted);
}
