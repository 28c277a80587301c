// A service with a queue of its own that takes only so much. It fills the queue until it is refused, asks how long what
// waits will take, and lets parcels go on that an undeliverable one holds up. Then it deletes the queue.
//
//   queues_example 127.0.0.1:7420

#include <iostream>
#include <string>
#include <vector>

#include "client/client.h"
#include "common/status_details.h"
#include "worker/worker.h"

namespace {

constexpr char kQueue[] = "parcels";

int Fail(const absl::Status& status) {
  std::cerr << status.message() << std::endl;
  return 1;
}

// Makes the queue, or gives the one of that name these settings: starting twice does no harm.
absl::StatusOr<penstock::QueueInfo> Ensure(penstock::QueueClient& queues, const penstock::QueueSettings& wanted) {
  absl::StatusOr<penstock::QueueInfo> made = queues.Create(kQueue, wanted);
  return absl::IsAlreadyExists(made.status()) ? queues.Update(kQueue, wanted) : made;
}

// Parcels of ten customers, each customer's in order, until the queue is full.
absl::StatusOr<std::vector<penstock::TaskId>> Fill(penstock::Client& client) {
  std::vector<penstock::TaskId> parcels;
  while (true) {
    const auto parcel = client.Enqueue(kQueue, "parcel.send", parcels.size() == 7 ? "no address" : "a book",
                                       {.key = "customer-" + std::to_string(parcels.size() % 10)});
    if (penstock::LimitOf(parcel.status()) == "max_waiting") {
      std::cout << parcels.size() << " parcels are waiting, and the next is rejected: " << parcel.status().message()
                << std::endl;
      return parcels;
    }
    if (!parcel.ok()) return parcel.status();
    parcels.push_back(*parcel);
  }
}

penstock::Outcome Send(penstock::TaskContext& context, std::string_view parcel) {
  context.Log("packed " + std::string(parcel));
  if (parcel == "no address") return penstock::Outcome::Reject({"Undeliverable", "the parcel has no address", ""});
  context.WaitForCancel(absl::Milliseconds(100));
  return penstock::Outcome::Done();
}

}  // namespace

int main(int argc, char** argv) {
  penstock::ClientOptions options;
  if (argc > 1) options.broker = argv[1];
  options.when_unavailable = penstock::WhenUnavailable::kFailFast;  // kWait: an enqueue waits for room in a full queue
  auto client = penstock::Client::Connect(options);
  if (!client.ok()) return Fail(client.status());
  penstock::QueueClient& queues = (*client)->Queues();

  penstock::QueueSettings settings;
  settings.max_waiting = 40;
  settings.dead_retention = absl::Hours(24 * 7);
  settings.dead_key_policy = penstock::DeadKeyPolicy::kBlock;  // an undeliverable parcel holds up its customer's others
  if (const auto queue = Ensure(queues, settings); !queue.ok()) return Fail(queue.status());
  const absl::StatusOr<std::vector<penstock::TaskId>> parcels = Fill(**client);
  if (!parcels.ok()) return Fail(parcels.status());

  penstock::Worker worker({.broker = options.broker, .queues = {kQueue}, .concurrency = 4});
  worker.RegisterRaw("parcel.send", Send);
  if (const absl::Status started = worker.Start(); !started.ok()) return Fail(started);
  // Once one has run, the broker knows how long they take.
  for (size_t i = 0; i < parcels->size(); ++i) {
    if (i % 10 == 7) continue;
    if (const auto sent = (*client)->WaitTask((*parcels)[i], absl::Minutes(1)); !sent.ok()) return Fail(sent.status());
    if (i > 0) continue;
    const absl::StatusOr<penstock::QueueInfo> queue = queues.Get(kQueue);
    if (!queue.ok()) return Fail(queue.status());
    std::cout << queue->waiting() << " waiting, " << queue->running << " running";
    if (queue->drained_in) {
      std::cout << "; all will be sent in about " << queue->drained_in->expected << ", at most "
                << queue->drained_in->high;
    }
    std::cout << std::endl;
  }

  const absl::StatusOr<penstock::HeldKeyPage> held = queues.ListKeys(kQueue);
  if (!held.ok()) return Fail(held.status());
  for (const penstock::HeldKey& key : held->keys) {
    if (key.state != penstock::TaskState::kDead) continue;
    const auto holder = (*client)->GetTask(key.task);
    const auto log = (*client)->ListTaskLogLines(key.task);
    if (!holder.ok() || !log.ok()) return Fail(holder.ok() ? log.status() : holder.status());
    std::cout << key.waiting << " parcels of " << key.key
              << " are blocked by a dead task: " << holder->attempts.back().error_message << std::endl;
    for (const penstock::TaskLogLine& line : log->lines) std::cout << "  " << line.text << std::endl;
    if (const absl::Status released = queues.ReleaseKey(kQueue, key.key); !released.ok()) return Fail(released);
  }
  const auto last = (*client)->WaitTask((*parcels)[37], absl::Minutes(1));
  if (!last.ok()) return Fail(last.status());
  std::cout << "the last of those parcels " << (last->finished() ? "was sent" : "is still waiting") << std::endl;

  worker.Stop();
  const absl::Status deleted = queues.Delete(kQueue, /*force=*/true);
  return deleted.ok() ? 0 : Fail(deleted);
}
