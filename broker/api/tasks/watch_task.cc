#include <utility>

#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "broker/api/tasks/task_watch.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

// The task as it is, then as it becomes, until it is finished. A reader that is slower than the changes sees the newest
// (OutStream keeps it).
class WatchSource final : public OutStream::Source, public TaskWatch::Listener {
 public:
  explicit WatchSource(std::shared_ptr<OutStream> stream) : stream_(std::move(stream)) {}

  void OnTask(v1::Task task, bool finished) override {
    auto response = std::make_unique<v1::WatchTaskResponse>();
    *response->mutable_task() = std::move(task);
    stream_->Say(std::move(response), finished);
    watch->Next();  // an unread change would hold its result outside the memory budget
  }
  void OnWatchFailed(const absl::Status& status) override { stream_->End(status); }
  void OnEnd() override { watch->Leave(); }

  std::shared_ptr<TaskWatch> watch;  // constant once it has started

 private:
  const std::shared_ptr<OutStream> stream_;
};

}  // namespace

absl::Status WatchTask(Api& api, const v1::WatchTaskRequest& request, const std::shared_ptr<OutStream>& stream) {
  ASSIGN_OR_RETURN(const TaskId task, CheckTaskId(FieldPath("task_id"), request.task_id()));
  const auto source = std::make_shared<WatchSource>(stream);
  source->watch = std::make_shared<TaskWatch>(api.context, source, request.type());
  source->watch->Start(task, false);
  stream->Attach(source);
  return absl::OkStatus();
}

}  // namespace penstock::broker
