#include "broker/rpc/streams.h"

#include <utility>

#include "broker/api/backup_calls.h"
#include "broker/api/fields.h"
#include "broker/api/task_watch.h"
#include "broker/rpc/message_bytes.h"
#include "common/status.h"
#include "common/status_grpc.h"

namespace penstock::broker {
namespace {

// The task as it is, then as it becomes, until it is finished. A reader that is slower than the changes sees the newest
// (TaskWatch keeps it).
class WatchStream final : public OutStream, public TaskWatch::Listener {
 public:
  using OutStream::OutStream;

  void OnTask(v1::Task task, bool finished) override {
    v1::WatchTaskResponse response;
    *response.mutable_task() = std::move(task);
    Say(response, finished);
  }
  void OnWatchFailed(const absl::Status& status) override { End(status); }

  std::shared_ptr<TaskWatch> watch;  // constant from Begin on

 private:
  void OnWritten() override { watch->Next(); }
  void OnEnd() override { watch->Leave(); }
};

}  // namespace

void OutStream::Begin() {
  self_ = shared_from_this();
  calls_.Add(self_);
}

void OutStream::Say(const google::protobuf::Message& message, bool last) {
  grpc::ByteBuffer bytes;
  WriteResponse(message, &bytes);
  {
    MutexLock lock(mu_);
    if (end_) return;
    next_.emplace().Swap(&bytes);
    if (last) end_ = absl::OkStatus();
  }
  Go();
}

void OutStream::End(const absl::Status& status) {
  {
    MutexLock lock(mu_);
    if (!end_) end_ = status;
  }
  Go();
}

void OutStream::OnWriteDone(bool ok) {
  {
    MutexLock lock(mu_);
    writing_ = false;
    if (!ok && (!end_ || end_->ok())) end_ = absl::CancelledError("the caller is gone");
  }
  Go();
  OnWritten();
}

void OutStream::Go() {
  bool write = false;
  grpc::Status end;
  {
    MutexLock lock(mu_);
    if (writing_ || finished_) return;
    if (next_ && (!end_ || end_->ok())) {
      write = writing_ = true;
      response_.Swap(&*next_);
      next_.reset();
    } else if (end_) {
      finished_ = true;
      end = ToGrpc(*end_);
    } else {
      return;
    }
  }
  // Nobody else does either before the write is done.
  if (write) return StartWrite(&response_);
  OnEnd();
  Finish(end);
}

void OutStream::OnDone() {
  calls_.Remove(this);
  self_.reset();  // may destroy this
}

// Progress as fast as the caller reads it, then the backup, which goes on without the caller.
absl::StatusOr<OutStream*> StartBackup(Api& api, const v1::CreateBackupRequest& request) {
  RETURN_IF_ERROR(CheckBackupCall(api.backups, request));
  const auto stream = std::make_shared<OutStream>(api.context.calls);
  stream->Begin();
  api.backups->Create(
      request.folder(), request.label(), static_cast<uint32_t>(request.keep()),
      [stream](uint64_t copied_bytes, bool verifying) {
        v1::CreateBackupResponse response;
        response.mutable_progress()->set_copied_bytes(copied_bytes);
        response.mutable_progress()->set_verifying(verifying);
        stream->Say(response);
      },
      [stream](const absl::StatusOr<v1::CreateBackupResponse>& made) {
        if (!made.ok()) return stream->End(made.status());
        stream->Say(*made, /*last=*/true);
      });
  return stream.get();
}

absl::StatusOr<OutStream*> StartWatch(Api& api, const v1::WatchTaskRequest& request) {
  ASSIGN_OR_RETURN(const TaskId task, CheckTaskId(FieldPath("task_id"), request.task_id()));
  const auto stream = std::make_shared<WatchStream>(api.context.calls);
  stream->watch = std::make_shared<TaskWatch>(api.context, stream);
  stream->Begin();
  stream->watch->Start(task, false);
  return stream.get();
}

}  // namespace penstock::broker
