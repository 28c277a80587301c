#include "common/profiling/stack_sampler.h"

#include <dlfcn.h>
#include <setjmp.h>
#include <signal.h>
#include <unwind.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <utility>

namespace penstock::profiling {
namespace {

struct SampleSlot {
  enum State { kFree, kWriting, kFull };
  std::atomic<State> state = kFree;
  int64_t periods = 0;
  size_t depth = 0;
  std::array<uintptr_t, 128> frames = {};
};

// Signal handlers can neither allocate nor lock. These pages stay untouched until the first profile.
std::array<SampleSlot, 1'024> sample_slots;
std::atomic<size_t> next_sample_slot = 0;
std::atomic<int64_t> periods_without_stack = 0;

[[gnu::tls_model("initial-exec")]] thread_local sigjmp_buf* volatile unwind_recovery = nullptr;
struct sigaction previous_sigsegv, previous_sigbus;

_Unwind_Reason_Code AddFrame(_Unwind_Context* context, void* argument) {
  SampleSlot& slot = *static_cast<SampleSlot*>(argument);
  int interrupted = 0;
  const uintptr_t address = _Unwind_GetIPInfo(context, &interrupted);
  if (slot.depth == 0 && interrupted == 0) return _URC_NO_REASON;  // still within the signal handler
  if (address == 0 || slot.depth == slot.frames.size()) return _URC_END_OF_STACK;
  slot.frames[slot.depth++] = interrupted != 0 ? address : address - 1;
  return _URC_NO_REASON;
}

// The unwinder follows invalid pointers if assembly code has wrong unwind tables, or if an exception is just restoring
// registers. That must truncate the sample, not crash the process.
[[gnu::noinline]] void CaptureStack(SampleSlot* slot) {
  slot->depth = 0;
  sigjmp_buf recovery;
  // The return from the SIGPROF handler restores the signal mask.
  if (sigsetjmp(recovery, 0) == 0) {
    unwind_recovery = &recovery;
    _Unwind_Backtrace(AddFrame, slot);
  }
  unwind_recovery = nullptr;
}

void OnMemoryFault(int number, siginfo_t* info, void* context) {
  if (unwind_recovery != nullptr) siglongjmp(*unwind_recovery, 1);
  const struct sigaction& previous = number == SIGSEGV ? previous_sigsegv : previous_sigbus;
  if (previous.sa_handler == SIG_DFL || previous.sa_handler == SIG_IGN || (previous.sa_flags & SA_RESETHAND) != 0) {
    sigaction(number, &previous, nullptr);
    if (info->si_code <= 0) raise(number);  // a real fault repeats by itself
  } else if ((previous.sa_flags & SA_SIGINFO) != 0) {
    previous.sa_sigaction(number, info, context);
  } else {
    previous.sa_handler(number);
  }
}

void OnProfilingTimer(int, siginfo_t* info, void*) {
  if (info->si_code != SI_TIMER) return;
  const int64_t periods = int64_t{1} + info->si_overrun;
  SampleSlot& slot = sample_slots[next_sample_slot++ % sample_slots.size()];
  if (auto expected = SampleSlot::kFree; !slot.state.compare_exchange_strong(expected, SampleSlot::kWriting)) {
    periods_without_stack += periods;
    return;
  }
  const int saved_errno = errno;
  CaptureStack(&slot);
  slot.periods = periods;
  slot.state = SampleSlot::kFull;
  errno = saved_errno;
}

void SetSignalHandler(int number, void (*handler)(int, siginfo_t*, void*), struct sigaction* previous) {
  struct sigaction action = {};
  action.sa_sigaction = handler;
  action.sa_flags = SA_SIGINFO | SA_RESTART | SA_ONSTACK;  // plug-ins written in Go require SA_ONSTACK
  sigemptyset(&action.sa_mask);
  sigaddset(&action.sa_mask, SIGPROF);
  sigaction(number, &action, previous);
}

}  // namespace

absl::Status InstallStackSampler() {
  // Without this function, libgcc takes the dynamic loader's lock and can deadlock in a signal handler.
  if (dlsym(RTLD_DEFAULT, "_dl_find_object") == nullptr) {
    return absl::UnimplementedError("CPU profiles require glibc 2.35 or newer");
  }
  struct sigaction current = {};
  sigaction(SIGPROF, nullptr, &current);
  if (current.sa_sigaction == OnProfilingTimer) return absl::OkStatus();
  if (current.sa_handler != SIG_DFL && current.sa_handler != SIG_IGN) {
    return absl::FailedPreconditionError("another profiler in this process handles SIGPROF; run without it");
  }
  if (static bool initialized = false; !std::exchange(initialized, true)) {
    SampleSlot warm_up;  // the unwinder's first call is not async-signal-safe
    CaptureStack(&warm_up);
    SetSignalHandler(SIGSEGV, OnMemoryFault, &previous_sigsegv);
    SetSignalHandler(SIGBUS, OnMemoryFault, &previous_sigbus);
  }
  SetSignalHandler(SIGPROF, OnProfilingTimer, nullptr);
  return absl::OkStatus();
}

void DrainStackSamples(const std::function<void(const Stack& stack, int64_t periods)>& consume) {
  for (SampleSlot& slot : sample_slots) {
    if (slot.state != SampleSlot::kFull) continue;
    if (slot.depth == 0) {
      periods_without_stack += slot.periods;
    } else {
      consume(Stack(slot.frames.begin(), slot.frames.begin() + slot.depth), slot.periods);
    }
    slot.state = SampleSlot::kFree;
  }
  if (const int64_t periods = periods_without_stack.exchange(0); periods > 0) consume(Stack{0}, periods);
}

}  // namespace penstock::profiling
