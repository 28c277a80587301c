#include "broker/web/server/event_loop.h"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "common/clock.h"

namespace penstock::broker {

EventLoop::EventLoop() : epoll_(epoll_create1(EPOLL_CLOEXEC)), wake_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  if (ok()) Watch(wake_, EPOLLIN, [this] { RunPosted(); });
}

EventLoop::~EventLoop() {
  if (epoll_ >= 0) close(epoll_);
  if (wake_ >= 0) close(wake_);
}

bool EventLoop::Post(std::function<void()> work) {
  {
    MutexLock lock(mu_);
    if (closed_) return false;
    posted_.push_back(std::move(work));
    if (posted_.size() > 1) return true;
  }
  // Outside the lock, or the loop would wake only to wait for it.
  eventfd_write(wake_, 1);
  return true;
}

EventLoop::Timer EventLoop::After(absl::Duration time, std::function<void()> work) {
  const Timer timer = {ElapsedNow() + time, ++last_timer_};
  timers_[timer] = std::move(work);
  return timer;
}

void EventLoop::Watch(int fd, uint32_t events, std::function<void()> work) {
  epoll_event event = {.events = events, .data = {.fd = fd}};
  epoll_ctl(epoll_, EPOLL_CTL_ADD, fd, &event);
  watched_[fd] = std::move(work);
}

void EventLoop::Unwatch(int fd) {
  if (watched_.erase(fd) > 0) epoll_ctl(epoll_, EPOLL_CTL_DEL, fd, nullptr);
}

void EventLoop::RunPosted() {
  std::vector<std::function<void()>> posted;
  {
    MutexLock lock(mu_);
    eventfd_t count = 0;
    eventfd_read(wake_, &count);
    posted.swap(posted_);
  }
  for (std::function<void()>& work : posted) std::exchange(work, nullptr)();  // frees its response at once
}

void EventLoop::RunOnce(absl::Duration time) {
  if (!timers_.empty()) time = std::min(time, timers_.begin()->first.first - ElapsedNow());
  time = absl::Ceil(std::clamp(time, absl::ZeroDuration(), absl::Hours(1)), absl::Milliseconds(1));
  epoll_event events[64];
  const int count = epoll_wait(epoll_, events, std::size(events), static_cast<int>(absl::ToInt64Milliseconds(time)));
  for (int i = 0; i < count; ++i) {
    const auto found = watched_.find(events[i].data.fd);
    // A copy, because the work may end its own watch.
    if (found != watched_.end()) std::function<void()>(found->second)();
  }
  const absl::Duration now = ElapsedNow();
  while (!timers_.empty() && timers_.begin()->first.first <= now) timers_.extract(timers_.begin()).mapped()();
}

void EventLoop::Close() {
  {
    MutexLock lock(mu_);
    closed_ = true;
  }
  RunPosted();
  timers_.clear();
}

}  // namespace penstock::broker
