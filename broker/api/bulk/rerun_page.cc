#include "broker/api/bulk/rerun_page.h"

#include <atomic>
#include <cstddef>
#include <utility>
#include <variant>

#include "broker/api/open_calls.h"
#include "broker/api/tasks/rerun.h"
#include "broker/api/ticket_table.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

constexpr size_t kRerunBytesPerCommand = 1 << 20;

// Asks the core for all tasks, reads them from one snapshot, and enqueues them. Its steps share ownership.
class PageRerun final : public std::enable_shared_from_this<PageRerun> {
 public:
  PageRerun(std::shared_ptr<TaskSource> source, const ApiLimits& limits, RerunPage page,
            std::function<void(std::vector<absl::Status>)> done)
      : source_(std::move(source)), limits_(limits), page_(std::move(page)), done_(std::move(done)) {}

  void Start() {
    for (size_t i = 0; i < page_.tasks.size(); ++i) {
      source_->Ask(GetTaskCommand{{}, page_.tasks[i].id}, kSmallCommandBytes,
                   [self = shared_from_this(), i](Reply reply) { self->OnSnapshot(i, std::move(reply)); });
    }
  }

 private:
  void OnSnapshot(size_t index, Reply reply) {
    auto* found = std::get_if<TaskReply>(&reply.value);
    snapshots_[index] = found != nullptr ? absl::StatusOr<TaskSnapshot>(std::move(found->snapshot)) : reply.status;
    if (--awaited_ > 0) return;
    const absl::Status refused = source_->Read([self = shared_from_this()](std::unique_ptr<TaskReader> reader) {
      if (reader == nullptr) return self->done_({StoppingError()});
      self->Enqueue(std::move(reader));
    });
    if (!refused.ok()) done_({refused});
  }

  absl::StatusOr<Sized<EnqueueCommand>> Prepare(size_t index, TaskReader& reader) const {
    RETURN_IF_ERROR(snapshots_[index].status());
    v1::Task task;
    RETURN_IF_ERROR(reader.Read(*snapshots_[index], {.payload = true}, &task));
    RETURN_IF_ERROR(CheckRerunPermission(page_.grant, task));
    return ToRerun(std::move(task), limits_);
  }

  void Enqueue(std::unique_ptr<TaskReader> reader) {
    std::optional<EnqueueCommand> first;
    size_t bytes = 0;
    for (size_t i = 0; i < page_.tasks.size() && bytes < kRerunBytesPerCommand; ++i) {
      absl::StatusOr<Sized<EnqueueCommand>> sized = Prepare(i, *reader);
      outcomes_.push_back(sized.status());
      if (absl::IsNotFound(sized.status()) || absl::IsFailedPrecondition(sized.status())) continue;
      if (!sized.ok()) break;
      sized->command.request_id = page_.tasks[i].request;
      bytes += sized->bytes;
      (first ? first->following.emplace_back() : first.emplace()) = std::move(sized->command);
    }
    reader.reset();
    if (!first) return done_(std::move(outcomes_));
    source_->Ask(*std::move(first), bytes,
                 [self = shared_from_this()](const Reply& reply) { self->OnEnqueued(reply); });
  }

  void OnEnqueued(const Reply& reply) {
    const auto* enqueued = std::get_if<EnqueueReply>(&reply.value);
    const size_t answered = enqueued != nullptr ? enqueued->results.size() : 1;
    std::vector<absl::Status> outcomes;
    size_t index = 0;
    for (absl::Status& prepared : outcomes_) {
      if (prepared.ok() && index == answered) break;
      outcomes.push_back(prepared.ok() ? RerunTaskOf(reply, index++).status() : std::move(prepared));
      if (enqueued == nullptr && index == answered) break;
    }
    done_(std::move(outcomes));
  }

  const std::shared_ptr<TaskSource> source_;
  const ApiLimits& limits_;
  const RerunPage page_;
  const std::function<void(std::vector<absl::Status>)> done_;
  std::vector<absl::StatusOr<TaskSnapshot>> snapshots_ = std::vector<absl::StatusOr<TaskSnapshot>>(page_.tasks.size());
  std::atomic<size_t> awaited_ = page_.tasks.size();
  std::vector<absl::Status> outcomes_;  // of reading the tasks
};

}  // namespace

void RerunTasks(std::shared_ptr<TaskSource> source, const ApiLimits& limits, RerunPage page,
                std::function<void(std::vector<absl::Status>)> done) {
  std::make_shared<PageRerun>(std::move(source), limits, std::move(page), std::move(done))->Start();
}

}  // namespace penstock::broker
