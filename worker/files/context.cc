// The methods of TaskContext for files.

#include <memory>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "client/files/local.h"
#include "client/files/spec.h"
#include "client/files/transfer.h"
#include "common/status.h"
#include "worker/files/transport.h"
#include "worker/run_state.h"
#include "worker/steps/body.h"

namespace penstock {
namespace worker_files {
namespace {

// The transfers of one run. They end when the run is cancelled.
class RunTransport final : public file_transfer::Transport {
 public:
  RunTransport(TaskContext& context, TaskContext::Shared* run, TaskContext::Sink& sink)
      : context_(context), run_(run), sink_(sink) {}
  ~RunTransport() override {
    if (!counted_) return;
    MutexLock lock(run_->mu);
    if (--run_->attaching == 0) run_->changed.SignalAll();
  }

  // Call it first. A copy of a context may outlive its task and its sink.
  absl::Status Open(bool attaches) {
    if (run_ == nullptr) return absl::UnimplementedError("this context has no worker; use TestContext");
    {
      MutexLock lock(run_->mu);
      if (run_->ended) return worker_output::RunEndedError();
      if (run_->reason == CancelReason::kLeaseLost) return LostLeaseError();
      counted_ = attaches;
      if (counted_) ++run_->attaching;
    }
    broker_ = sink_.file_transport();
    if (broker_ == nullptr) return absl::UnimplementedError("files need a connection to a broker");
    stop_ = context_.stop_token();
    return absl::OkStatus();
  }

  absl::StatusOr<v1::UploadFileResponse> Upload(const v1::UploadFileRequest& request) override {
    return Explain(broker_->UploadFile(request, stop_));
  }
  absl::StatusOr<v1::ReadFileResponse> Read(const v1::ReadFileRequest& request) override {
    return Explain(broker_->ReadFile(request, stop_));
  }
  absl::Status Abort(const v1::AbortUploadRequest& request) override { return broker_->AbortUpload(request); }
  absl::Status CheckCancelled() override { return context_.Check(); }
  absl::Status Attach(const v1::AttachFileRequest& request) { return Explain(broker_->AttachFile(request, stop_)); }

 private:
  static absl::Status LostLeaseError() { return absl::CancelledError("the task's lease was lost"); }

  template <class Response>
  absl::StatusOr<Response> Explain(absl::StatusOr<Response> response) {
    if (!response.ok()) return Explain(response.status());
    return response;
  }
  // Notices a lost lease, and reports a call that a cancellation has interrupted as that cancellation.
  absl::Status Explain(const absl::Status& status) {
    if (absl::IsAborted(status)) {
      sink_.OnLeaseLost(context_.id(), context_.fencing_token());
      CancelRun(run_, CancelReason::kLeaseLost);
      return LostLeaseError();
    }
    const bool interrupted = absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status);
    return interrupted && context_.cancelled() ? context_.Check() : status;
  }

  TaskContext& context_;
  TaskContext::Shared* const run_;
  TaskContext::Sink& sink_;
  worker_files::Transport* broker_ = nullptr;
  std::stop_token stop_;
  bool counted_ = false;  // in run_->attaching
};

// The step whose body attaches a file on the calling thread, or an empty string.
absl::StatusOr<std::string> AttachingStep(TaskContext::Shared& run, const steps::StopScope& scope) {
  steps::Journal* const journal = JournalOf(run);
  if (journal == nullptr) return std::string();
  MutexLock lock(journal->mu);
  const absl::StatusOr<steps::Body*> body = steps::FindEnqueuingBody(*journal, scope.body);
  if (body.ok()) return *body == nullptr ? std::string() : (*body)->step();
  if (scope.body != 0) return body.status();
  return absl::FailedPreconditionError(
      "the file may belong to a running step, whose replay would lose it; call context.WithStopToken(stop) in the "
      "body and attach through that context, or attach on the thread of the body or the handler");
}

absl::StatusOr<File> FindInput(const std::vector<File>& inputs, const std::string& name) {
  std::vector<std::string> names;
  for (const File& file : inputs) {
    if (file.name == name) return file;
    names.push_back(file.name);
  }
  return absl::NotFoundError("the task has no input file " + name +
                             "; its input files are: " + (names.empty() ? "none" : absl::StrJoin(names, ", ")));
}

}  // namespace
}  // namespace worker_files

absl::Status TaskContext::Download(const File& file, const FileSink& sink) {
  worker_files::RunTransport transport(*this, shared_.get(), sink_);
  RETURN_IF_ERROR(transport.Open(/*attaches=*/false));
  v1::ReadFileRequest request;
  request.set_task_id(task_.id.ToString());
  request.set_fencing_token(task_.fencing_token);
  request.set_name(file.name);
  request.set_file_id(file.file_id);
  return file_transfer::Download(transport, std::move(request), sink);
}

absl::Status TaskContext::DownloadTo(const File& file, const std::string& path) {
  return file_transfer::WriteToPath(path, [&](const FileSink& sink) { return Download(file, sink); });
}

absl::Status TaskContext::Download(const std::string& name, const FileSink& sink) {
  ASSIGN_OR_RETURN(const File file, worker_files::FindInput(task_.files, name));
  return Download(file, sink);
}

absl::Status TaskContext::DownloadTo(const std::string& name, const std::string& path) {
  ASSIGN_OR_RETURN(const File file, worker_files::FindInput(task_.files, name));
  return DownloadTo(file, path);
}

absl::StatusOr<File> TaskContext::Attach(const std::string& name, const FileSource& source) {
  worker_files::RunTransport transport(*this, shared_.get(), sink_);
  RETURN_IF_ERROR(transport.Open(/*attaches=*/true));
  v1::AttachFileRequest request;
  request.set_task_id(task_.id.ToString());
  request.set_fencing_token(task_.fencing_token);
  ASSIGN_OR_RETURN(*request.mutable_step(), worker_files::AttachingStep(*shared_, step_stop_));

  v1::UploadFileRequest header;
  header.set_queue(task_.queue);
  header.set_name(name);
  header.set_task_id(request.task_id());
  header.set_fencing_token(task_.fencing_token);
  ASSIGN_OR_RETURN(File file, file_transfer::Upload(transport, std::move(header), source));
  RETURN_IF_ERROR(file_transfer::FillFile("name", name, file, request.mutable_file()));
  // A checkpoint keeps the files that the broker has when it arrives, so this one must not overtake it.
  absl::Status attached = FlushCheckpoint(shared_, task_, sink_);
  if (attached.ok()) attached = transport.Attach(request);
  if (attached.ok()) return file;
  if (source.file() == nullptr) {
    v1::AbortUploadRequest abort_request;
    abort_request.set_queue(task_.queue);
    abort_request.set_file_id(file.file_id);
    transport.Abort(abort_request).IgnoreError();  // the upload also expires by itself
  }
  return attached;
}

}  // namespace penstock
