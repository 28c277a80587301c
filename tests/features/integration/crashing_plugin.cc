// A plug-in whose handlers hold their tasks, and one of whose handlers ends the whole worker. It has a thread from the
// moment that it is loaded.

#include <sys/syscall.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <future>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

#include "worker/plugin_cpp.h"

namespace {

using penstock::plugin::Outcome;
using penstock::plugin::Registry;
using penstock::plugin::Task;

// Until somebody opens the named pipe for writing.
void AwaitWriter(std::string_view pipe) { std::ifstream reader{std::string(pipe)}; }

pid_t StartThread() {
  std::promise<pid_t> id;
  std::future<pid_t> started = id.get_future();
  std::thread([id = std::move(id)]() mutable {
    id.set_value(static_cast<pid_t>(syscall(SYS_gettid)));
    while (true) pause();
  }).detach();
  return started.get();
}
const pid_t kThread = StartThread();

void Register(Registry& registry) {
  registry.Handle("thread", [](Task&) {
    const bool lives = access(("/proc/self/task/" + std::to_string(kThread)).c_str(), F_OK) == 0;
    return Outcome::Done(lives ? "lives" : "is gone");
  });
  registry.Handle("hold", [](Task& task) {
    if (task.attempt() == 1) AwaitWriter(task.payload());
    return Outcome::Done(std::to_string(task.attempt()));
  });
  // First it follows a null pointer, then it aborts.
  registry.Handle("crash", [](Task& task) -> Outcome {
    AwaitWriter(task.payload());
    // Volatile, both: or a compiler may leave the write out, or the rest.
    volatile int* volatile nowhere = nullptr;
    if (task.attempt() == 1) *nowhere = 1;
    std::abort();
  });
}

}  // namespace

PENSTOCK_PLUGIN("crashing", "1.0", Register)
