#include "worker/daemon/write_order.h"

#include <fcntl.h>
#include <sys/inotify.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <map>
#include <string>
#include <string_view>
#include <system_error>

#include "common/mutex.h"

namespace penstock {
namespace {

size_t SizeOrZero(const std::string& path) {
  std::error_code error;
  const uintmax_t size = std::filesystem::file_size(path, error);
  return error ? 0 : size;
}

bool WasModifiedAfter(const std::string& path, const std::string& other) {
  std::error_code error;  // a missing file has the earliest time
  return std::filesystem::last_write_time(path, error) > std::filesystem::last_write_time(other, error);
}

// The kernel refuses a read lease while any process has the file open for writing.
bool IsOpenForWriting(const std::string& path) {
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (fd < 0) return false;
  // A writer that opens the file during the lease raises a signal. SIGURG is ignored by default.
  const bool refused = fcntl(fd, F_SETSIG, SIGURG) == 0 && fcntl(fd, F_SETLEASE, F_RDLCK) != 0 && errno == EAGAIN;
  // Closing is not enough: a child process that is being started may hold a copy of the descriptor.
  fcntl(fd, F_SETLEASE, F_UNLCK);
  close(fd);
  return refused;
}

}  // namespace

// All runs share one inotify instance, because a user may only have 128. Thread-safe.
class WriteOrder::Events {
 public:
  static Events& Shared() {
    static auto* const events = new Events;
    return *events;
  }

  // Returns -1 if the path cannot be watched.
  int Watch(const std::string& path, History* history) {
    MutexLock lock(mu_);
    const int watch = inotify_add_watch(fd_, path.c_str(), IN_MODIFY | IN_MOVED_TO | IN_CLOSE_WRITE);
    if (watch >= 0) histories_[watch] = history;
    return watch;
  }

  void Unwatch(int watch) {
    MutexLock lock(mu_);
    if (histories_.erase(watch) > 0) inotify_rm_watch(fd_, watch);
  }

  History Read(const History& history) {
    MutexLock lock(mu_);
    char buffer[16 << 10];
    for (ssize_t got; (got = read(fd_, buffer, sizeof(buffer))) > 0;) {
      for (const char* next = buffer; next < buffer + got;) {
        inotify_event event;
        std::memcpy(&event, next, sizeof(event));
        next += sizeof(event);
        Record(event, event.len == 0 ? "" : next);
        next += event.len;
      }
    }
    return history;
  }

  // Keeps the writes that were recorded after `seen`.
  void ForgetErrors(const History& seen, History& history) {
    MutexLock lock(mu_);
    if (history.at_last_error == seen.at_last_error) history.at_first_error = history.at_last_error = std::nullopt;
  }

 private:
  void Record(const inotify_event& event, std::string_view name) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    if ((event.mask & IN_Q_OVERFLOW) != 0) {
      for (const auto& [watch, history] : histories_) history->incomplete = true;
    }
    const auto found = histories_.find(event.wd);
    if (found == histories_.end()) return;
    History& history = *found->second;
    if (name == RunFiles::kCheckpointName) history.checkpoint_complete = (event.mask & IN_MODIFY) == 0;
    if ((event.mask & (IN_MODIFY | IN_MOVED_TO)) == 0) return;
    if (name == RunFiles::kTasksName) {
      ++history.version;
    } else if (name == RunFiles::kCheckpointName) {
      history.at_checkpoint = history.version;
      ++history.checkpoint_writes;
    } else if (name.empty()) {
      history.at_first_error = history.at_first_error.value_or(history.version);
      history.at_last_error = history.version;
    }
  }

  const int fd_ = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
  Mutex mu_;
  std::map<int, History*> histories_ ABSL_GUARDED_BY(mu_);  // by watch descriptor
};

WriteOrder::WriteOrder(const RunFiles& files) : files_(files) {
  directory_watch_ = Events::Shared().Watch(files.folder(), &live_);
}

WriteOrder::~WriteOrder() {
  Events::Shared().Unwatch(directory_watch_);
  Events::Shared().Unwatch(errors_watch_);
}

void WriteOrder::WatchErrors(int pipe) {
  errors_watch_ = Events::Shared().Watch("/proc/self/fd/" + std::to_string(pipe), &live_);
}

void WriteOrder::Update() {
  const auto read_events = [this] {
    const std::optional<uint64_t> before = seen_.at_checkpoint;
    seen_ = Events::Shared().Read(live_);
    if (seen_.at_checkpoint != before) size_at_checkpoint_.reset();
    if (seen_.at_checkpoint == sized_version_) size_at_checkpoint_ = size_;
  };
  read_events();
  if (seen_.version == sized_version_) return;
  const uint64_t version = seen_.version;
  const size_t size = SizeOrZero(files_.tasks_path());
  read_events();
  if (seen_.version != version) return;
  size_ = size;
  sized_version_ = version;
  if (seen_.at_checkpoint == version) size_at_checkpoint_ = size;
}

void WriteOrder::ForgetErrors() {
  if (seen_.at_last_error) Events::Shared().ForgetErrors(seen_, live_);
}

bool WriteOrder::WasCheckpointFileWritten() const {
  // A write in place is visible before its event is queued, but its writer still has the file open.
  if (IsCheckpointFileComplete() && IsOpenForWriting(files_.checkpoint_path())) return true;
  // A rename is visible before its event is queued. It locks the directory until then, so a listing waits for the
  // event.
  std::error_code error;
  const std::filesystem::directory_iterator listing(files_.folder(), error);
  return Events::Shared().Read(live_).checkpoint_writes != seen_.checkpoint_writes;
}

std::optional<size_t> WriteOrder::SizeAtCheckpointFile() const {
  if (seen_.at_checkpoint && !seen_.incomplete) return size_at_checkpoint_;
  const size_t size = SizeOrZero(files_.tasks_path());
  if (size > 0 && WasModifiedAfter(files_.tasks_path(), files_.checkpoint_path())) return std::nullopt;
  return size;
}

// A line can be read before its event is queued, so an earlier size might lack follow-up tasks that precede the line.
std::optional<size_t> WriteOrder::SizeAtLine(bool is_last) const {
  if (directory_watch_ < 0 || seen_.incomplete) return SizeOrZero(files_.tasks_path());
  const uint64_t earliest = (is_last ? seen_.at_last_error : seen_.at_first_error).value_or(seen_.version);
  if (earliest != seen_.version || sized_version_ != seen_.version) return std::nullopt;
  return size_;
}

}  // namespace penstock
