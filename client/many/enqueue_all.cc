#include "client/many/enqueue_all.h"

#include <algorithm>
#include <exception>
#include <optional>
#include <span>
#include <utility>

#include "client/callback_scope.h"
#include "client/files/uploads.h"
#include "client/task_spec.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::many_tasks {
namespace {

constexpr size_t kRequestTasksMax = 1'000;
constexpr size_t kRequestBytesMax = 1 << 20;
// Keeps uploads from expiring while later ones of the same request are sent.
constexpr uint64_t kRequestFileBytesMax = 64 << 20;
// What an upload adds to the description of a file: its ID, checksum and content type.
constexpr size_t kUploadedFieldBytes = 256;

// Whether fewer tasks could succeed where a request has failed with this status.
bool IsWorthSplitting(const absl::Status& status) {
  return !absl::IsUnavailable(status) && !absl::IsDeadlineExceeded(status) && !absl::IsUnauthenticated(status) &&
         !IsBrokerOlder(status);
}

// The state of one call.
class Enqueuer {
 public:
  Enqueuer(Client& client, enqueue_chain::Chain middleware, AtomicEnqueue enqueue)
      : middleware_(middleware), enqueue_(enqueue), uploads_(client) {}

  EnqueueAllResult Run(const TaskGenerator& next) {
    const absl::Status status = StoreAll(next);
    if (status.ok()) return std::move(result_);
    const size_t stored = result_.stored.size();
    uploads_.AbortFrom(stored + result_.unknown);
    const std::string rest = result_.unknown == 0 ? fmt::format("tasks[{}] failed", stored)
                                                  : fmt::format("the next {} may be stored", result_.unknown);
    result_.status =
        Annotate(status, fmt::format("{} {} stored; {}", stored, stored == 1 ? "task is" : "tasks are", rest));
    return std::move(result_);
  }

 private:
  absl::Status StoreAll(const TaskGenerator& next) {
    RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
    while (true) {
      std::optional<NewTask> task;
      v1::TaskSpec spec;
      uint64_t file_bytes = 0;
      const absl::Status read = ReadTask(next, &task, &spec, &file_bytes);
      if (!read.ok() || !task) {
        RETURN_IF_ERROR(StorePending());
        return read;
      }
      const size_t bytes = spec.ByteSizeLong() + kUploadedFieldBytes * spec.files_size();
      if (bytes_ + bytes > kRequestBytesMax) RETURN_IF_ERROR(StorePending());
      pending_.push_back(*std::move(task));
      bytes_ += bytes;
      file_bytes_ += file_bytes;
      if (pending_.size() == kRequestTasksMax || file_bytes_ >= kRequestFileBytesMax || uploads_.failed()) {
        RETURN_IF_ERROR(StorePending());
      }
    }
  }

  // Leaves `task` empty at the end. An exception becomes an error, because the caller must learn what is stored.
  absl::Status ReadTask(const TaskGenerator& next, std::optional<NewTask>* task, v1::TaskSpec* spec,
                        uint64_t* file_bytes) {
    try {
      ASSIGN_OR_RETURN(std::optional<NewTask> read, next());
      if (!read) return absl::OkStatus();
      RETURN_IF_ERROR(enqueue_chain::Apply(middleware_, *read));
      RETURN_IF_ERROR(file_transfer::FillSpecBeforeUpload(*read, spec));
      *file_bytes = uploads_.Start(*read);
      *task = std::move(read);
      return absl::OkStatus();
    } catch (const std::exception& error) {
      return absl::UnknownError(error.what());
    }
  }

  // Halves a rejected request until the first unacceptable task is alone.
  absl::Status StorePending() {
    absl::Status uploaded;
    size_t ready = 0;
    for (; ready < pending_.size(); ++ready) {
      uploaded = uploads_.Finish(pending_[ready]);
      if (!uploaded.ok()) break;
    }
    std::span<const NewTask> rest(pending_.data(), ready);
    size_t count = rest.size();
    while (!rest.empty()) {
      count = std::min(count, rest.size());
      const std::span<const NewTask> request = rest.first(count);
      const auto results = enqueue_(std::vector<NewTask>(request.begin(), request.end()));
      if (results.ok()) {
        result_.stored.insert(result_.stored.end(), results->begin(), results->end());
        rest = rest.subspan(count);
        continue;
      }
      if (file_transfer::IsOutcomeUnknown(results.status())) result_.unknown = count;
      if (count == 1 || result_.unknown != 0 || !IsWorthSplitting(results.status())) return results.status();
      count = (count + 1) / 2;
    }
    pending_.clear();
    bytes_ = 0;
    file_bytes_ = 0;
    return uploaded;
  }

  const enqueue_chain::Chain middleware_;
  const AtomicEnqueue enqueue_;
  file_transfer::Uploads uploads_;
  std::vector<NewTask> pending_;
  size_t bytes_ = 0;  // of pending_
  uint64_t file_bytes_ = 0;
  EnqueueAllResult result_;
};

}  // namespace

EnqueueAllResult EnqueueAll(Client& client, enqueue_chain::Chain middleware, const TaskGenerator& next,
                            AtomicEnqueue enqueue) {
  return Enqueuer(client, middleware, enqueue).Run(next);
}

}  // namespace penstock::many_tasks
