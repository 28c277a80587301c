#include "client/files/uploads.h"

#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "client/files/local.h"
#include "client/task_spec.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::file_transfer {

absl::Status FillSpecBeforeUpload(NewTask task, v1::TaskSpec* spec) {
  for (auto& [name, source] : task.options.files) {
    RETURN_IF_ERROR(CheckReadable(source));
    if (source.file() == nullptr) source = FileSource(File()).WithContentType(source.content_type());
  }
  return FillTaskSpec(std::move(task), spec);
}

bool IsOutcomeUnknown(const absl::Status& status) {
  // These are the words of EnqueueStream, whose codes do not tell.
  const auto says = [&status](const char* words) { return absl::StrContains(status.message(), words); };
  if (says("the outcome is unknown")) return true;
  if (says("nothing was sent") || says("no connection to the broker")) return false;
  return absl::IsDeadlineExceeded(status) || absl::IsUnavailable(status) || absl::IsCancelled(status) ||
         absl::IsUnknown(status) || absl::IsInternal(status);
}

absl::Status Uploads::Add(std::span<NewTask> tasks) {
  const auto at_task = [&tasks](size_t i, const absl::Status& status) {
    return status.ok() || tasks.size() == 1 ? status : Annotate(status, fmt::format("tasks[{}]", i));
  };
  const size_t first = std::exchange(tasks_, tasks_ + tasks.size());
  for (size_t i = 0; i < tasks.size(); ++i) {
    if (!NeedsUpload(tasks[i])) continue;
    v1::TaskSpec spec;
    RETURN_IF_ERROR(at_task(i, FillSpecBeforeUpload(tasks[i], &spec)));
  }
  absl::Cleanup undo = [this, first] { AbortFrom(first); };  // a reader may also throw
  for (size_t i = 0; i < tasks.size(); ++i) RETURN_IF_ERROR(at_task(i, UploadFilesOf(tasks[i], first + i)));
  std::move(undo).Cancel();
  return absl::OkStatus();
}

absl::Status Uploads::UploadFilesOf(NewTask& task, size_t number) {
  for (auto& [name, source] : task.options.files) {
    if (source.file() != nullptr) continue;
    absl::StatusOr<File> file = client_.UploadFile(task.queue, name, source, keep_for_);
    if (!file.ok()) return Annotate(file.status(), "cannot upload " + name);
    uploaded_.push_back({number, task.queue, *file});
    source = *std::move(file);
  }
  return absl::OkStatus();
}

void Uploads::AbortFrom(size_t task) {
  for (bool reachable = true; !uploaded_.empty() && uploaded_.back().task >= task; uploaded_.pop_back()) {
    reachable = reachable && client_.AbortUpload(uploaded_.back().queue, uploaded_.back().file).ok();
  }
}

void Uploads::AbortIfRejected(const absl::Status& enqueued) {
  if (!enqueued.ok() && !uploaded_.empty() && !IsOutcomeUnknown(enqueued)) AbortFrom(0);
}

}  // namespace penstock::file_transfer
