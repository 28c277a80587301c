#ifndef PENSTOCK_BROKER_WEB_SERVER_EVENT_LOOP_H_
#define PENSTOCK_BROKER_WEB_SERVER_EVENT_LOOP_H_

#include <cstdint>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "common/mutex.h"

namespace penstock::broker {

// What one thread waits for: descriptors, times, and work from other threads. All but Post is for that thread.
class EventLoop {
 public:
  using Timer = std::pair<absl::Duration, uint64_t>;

  EventLoop();
  ~EventLoop();
  // False: no descriptors were left for it.
  bool ok() const { return epoll_ >= 0 && wake_ >= 0; }

  // Any thread. False: the loop is closed, and `work` is dropped.
  bool Post(std::function<void()> work);
  Timer After(absl::Duration time, std::function<void()> work);
  // Safe for one that has fired, or is none.
  void Cancel(const Timer& timer) { timers_.erase(timer); }
  bool IsPending(const Timer& timer) const { return timers_.contains(timer); }
  // `events` as for epoll.
  void Watch(int fd, uint32_t events, std::function<void()> work);
  void Unwatch(int fd);

  // Waits until there is something to do, for `time` at most, and does it.
  void RunOnce(absl::Duration time);
  // Does what was posted, and takes no more.
  void Close();

 private:
  void RunPosted();

  const int epoll_;
  const int wake_;
  std::map<Timer, std::function<void()>> timers_;
  uint64_t last_timer_ = 0;
  std::map<int, std::function<void()>> watched_;

  Mutex mu_;
  std::vector<std::function<void()>> posted_ ABSL_GUARDED_BY(mu_);
  bool closed_ ABSL_GUARDED_BY(mu_) = false;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_SERVER_EVENT_LOOP_H_
