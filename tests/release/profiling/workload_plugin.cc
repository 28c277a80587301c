// Handlers to profile. Those that loop do so until the file named in their payload exists.

#include <poll.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <stdexcept>
#include <string>
#include <vector>

#include "worker/plugin_cpp.h"

namespace workload {
namespace {

using penstock::plugin::Outcome;
using penstock::plugin::Task;

template <int kRounds>
struct Burner {
  [[gnu::noinline]] bool operator()() const {
    for (volatile int i = 0; i < kRounds;) i = i + 1;
    return true;
  }
};

[[gnu::noinline]] bool BurnWithWrongUnwindTable() {
  asm volatile(".cfi_escape 0x0f, 0x01, 0x30");  // claims that the frame is at address 0
  for (volatile int i = 0; i < 1'000'000;) i = i + 1;
  return true;
}

// SA_RESTART restarts neither of these calls.
bool Sleep() { return Burner<100'000>()() && usleep(1) == 0 && poll(nullptr, 0, 1) == 0; }

[[gnu::noinline]] bool Throw() {
  try {
    throw std::runtime_error("expected");
  } catch (const std::runtime_error&) {
    return true;
  }
}

bool Fork() {
  const pid_t child = fork();
  if (child == 0) {
    execl("/bin/sh", "sh", "-c", "i=0; while [ $i -lt 20000 ]; do i=$((i+1)); done", nullptr);
    _exit(1);
  }
  int status = 0;
  return child > 0 && waitpid(child, &status, 0) == child && status == 0;
}

std::vector<void*> blocks;

// 256 MiB, in blocks far below the sampling interval.
[[gnu::noinline]] Outcome Allocate(Task&) {
  blocks.resize(16'384);
  for (void*& block : blocks) block = std::malloc(16'384);
  return Outcome::Done();
}

void Register(penstock::plugin::Registry& registry) {
  const auto loop = [&registry](const char* type, auto step) {
    registry.Handle(type, [step](Task& task) {
      const std::string stop_file(task.payload());
      while (!task.cancelled() && access(stop_file.c_str(), F_OK) != 0) {
        if (!step()) throw std::runtime_error("a system call or child process failed");
      }
      return Outcome::Done();
    });
  };
  loop("burn", Burner<1'000'000>());
  loop("wrong-unwind", BurnWithWrongUnwindTable);
  loop("sleep", Sleep);
  loop("throw", Throw);
  loop("fork", Fork);
  registry.Handle("allocate", Allocate);
  registry.Handle("free", [](Task&) {
    for (void* block : blocks) std::free(block);
    blocks.clear();
    return Outcome::Done();
  });
  registry.Handle("crash", [](Task&) {
    const rlimit no_core_dump = {0, 0};
    setrlimit(RLIMIT_CORE, &no_core_dump);
    volatile int* volatile null = nullptr;
    *null = 1;
    return Outcome::Done();
  });
}

}  // namespace
}  // namespace workload

PENSTOCK_PLUGIN("workload", "1.0", workload::Register)
