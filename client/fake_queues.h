#ifndef PENSTOCK_CLIENT_FAKE_QUEUES_H_
#define PENSTOCK_CLIENT_FAKE_QUEUES_H_

#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "client/queues.h"
#include "client/task_filter.h"
#include "common/mutex.h"

namespace penstock {

// The queues of a FakeClient (client/fake_client.h): their settings are remembered and change nothing; one that drains
// takes no tasks. Any thread.
class FakeQueues final : public QueueClient {
 public:
  // The fake's tasks that fit; and one of them is gone. Called without a lock held.
  using Find = std::function<absl::StatusOr<std::vector<TaskId>>(const TaskFilter&)>;
  using Forget = std::function<void(TaskId)>;
  FakeQueues(Find find, Forget forget) : find_(std::move(find)), forget_(std::move(forget)) {}

  // Before a task comes to the queue, which appears with its first one. FailedPrecondition: it drains.
  absl::Status Admit(const std::string& name);
  // From now on ListKeys has this key, until it is released.
  void Hold(const std::string& queue, const HeldKey& key);

  absl::StatusOr<QueueInfo> Create(const std::string& name, const QueueSettings& settings) override;
  absl::StatusOr<QueueInfo> Update(const std::string& name, const QueueSettings& settings) override;
  // Its counts are of the tasks that the fake has.
  absl::StatusOr<QueueInfo> Get(const std::string& name) override;
  absl::StatusOr<std::vector<QueueInfo>> List() override;
  absl::Status Pause(const std::string& name, const QueuePart& part, absl::Duration duration) override;
  absl::Status Drain(const std::string& name) override;
  absl::Status Resume(const std::string& name, const QueuePart& part) override;
  absl::StatusOr<uint64_t> Purge(const std::string& name) override;
  absl::Status Delete(const std::string& name, bool force) override;
  absl::StatusOr<HeldKeyPage> ListKeys(const std::string& queue, int page_size, const std::string& page_token) override;
  absl::Status ReleaseKey(const std::string& queue, const std::string& key) override;

 private:
  struct Kept {
    QueueInfo info;
    std::map<std::string, HeldKey> keys;
  };
  absl::StatusOr<Kept*> FindLocked(const std::string& name) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Those that are in one of the states; of all, if none is named.
  std::vector<TaskId> TasksOf(const std::string& name, std::vector<TaskState> states) const;
  void Count(QueueInfo* info) const;

  const Find find_;
  const Forget forget_;
  mutable Mutex mu_;  // the client's is taken before it, never after
  std::map<std::string, Kept> queues_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_FAKE_QUEUES_H_
