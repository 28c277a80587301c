#include "client/files/uploads.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "client/callback_scope.h"
#include "client/files/local.h"
#include "client/files/transfer.h"
#include "client/task_spec.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::file_transfer {

bool HasFiles(const NewTask& task) {
  if (!task.options.files.empty()) return true;
  const auto has_files = [](const WorkflowStep& step) {
    const NewTask* const child = std::get_if<NewTask>(&step.action);
    return child != nullptr && HasFiles(*child);
  };
  return task.workflow != nullptr && std::ranges::any_of(task.workflow->steps, has_files);
}

absl::Status AsyncUploadError() {
  return InvalidField("files",
                      "an asynchronous enqueue cannot upload them; call Enqueue or EnqueueMany, or pass the File that "
                      "UploadFile returns");
}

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
  for (size_t i = 0; i < tasks.size(); ++i) {
    if (!NeedsUpload(tasks[i])) continue;
    v1::TaskSpec spec;
    RETURN_IF_ERROR(at_task(i, FillSpecBeforeUpload(tasks[i], &spec)));
  }
  absl::Cleanup undo = [this, first = started_tasks_] { AbortFrom(first); };  // a reader may also throw
  for (const NewTask& task : tasks) Start(task);
  for (size_t i = 0; i < tasks.size(); ++i) RETURN_IF_ERROR(at_task(i, Finish(tasks[i])));
  std::move(undo).Cancel();
  return absl::OkStatus();
}

uint64_t Uploads::Start(const NewTask& task) {
  constexpr size_t kInFlightMax = 16;
  const size_t number = started_tasks_++;
  uint64_t bytes = 0;
  for (const auto& [name, source] : task.options.files) {
    if (source.file() != nullptr) continue;
    if (entries_.size() >= kInFlightMax) Await(entries_.size() + 1 - kInFlightMax);
    if (failed_) break;
    Entry& entry = entries_.emplace_back();
    entry.task = number;
    entry.queue = task.queue;
    entry.name = name;
    const absl::StatusOr<uint64_t> size = Send(source, &entry);
    bytes += size.value_or(0);
    if (!size.ok()) entry.file = size.status();
    failed_ = !size.ok();
  }
  return bytes;
}

absl::StatusOr<uint64_t> Uploads::Send(const FileSource& source, Entry* entry) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  SourceReader reader(source);
  RETURN_IF_ERROR(reader.Open());
  std::string head;
  RETURN_IF_ERROR(reader.Read(kFirstPartBytes, &head));
  if (const uint64_t size = head.size(); size < kFirstPartBytes) {
    // If no thread can be started, the default policy uploads the file in Await.
    entry->in_flight =
        std::async([this, entry, whole = FileSource::Bytes(std::move(head)).WithContentType(source.content_type())] {
          return client_.UploadFile(entry->queue, entry->name, whole, keep_for_);
        });
    return size;
  }
  size_t position = 0;
  const auto read_all = [&](char* buffer, size_t size) -> absl::StatusOr<size_t> {
    if (position == head.size()) return reader.ReadSome(buffer, size);
    const size_t count = head.copy(buffer, size, position);
    position += count;
    return count;
  };
  const FileSource all = FileSource::Reader(read_all, reader.size_hint()).WithContentType(source.content_type());
  entry->file = client_.UploadFile(entry->queue, entry->name, all, keep_for_);
  RETURN_IF_ERROR(entry->file.status());
  return entry->file->size;
}

void Uploads::Await(size_t count) {
  for (; awaited_entries_ < count; ++awaited_entries_) {
    Entry& entry = entries_[awaited_entries_];
    if (entry.in_flight.valid()) entry.file = entry.in_flight.get();
    failed_ = failed_ || !entry.file.ok();
  }
}

absl::Status Uploads::Finish(NewTask& task) {
  const size_t number = finished_tasks_++;
  for (; finished_entries_ < entries_.size() && entries_[finished_entries_].task == number; ++finished_entries_) {
    Await(finished_entries_ + 1);
    const Entry& entry = entries_[finished_entries_];
    if (!entry.file.ok()) return Annotate(entry.file.status(), "cannot upload " + entry.name);
    task.options.files[entry.name] = *entry.file;
  }
  return absl::OkStatus();
}

void Uploads::AbortFrom(size_t task) {
  Await(entries_.size());
  for (const Entry& entry : entries_) {
    if (entry.task >= task && entry.file.ok() && !client_.AbortUpload(entry.queue, *entry.file).ok()) return;
  }
}

void Uploads::AbortIfRejected(const absl::Status& enqueued) {
  if (!enqueued.ok() && !entries_.empty() && !IsOutcomeUnknown(enqueued)) AbortFrom(0);
}

}  // namespace penstock::file_transfer
