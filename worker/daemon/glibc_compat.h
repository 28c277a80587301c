#ifndef PENSTOCK_WORKER_DAEMON_GLIBC_COMPAT_H_
#define PENSTOCK_WORKER_DAEMON_GLIBC_COMPAT_H_

// What the glibc 2.28 sysroot of the preset `conda` lacks. The kernel must still be 5.11 or newer.

#include <sys/syscall.h>
#include <unistd.h>

#include <csignal>

#ifndef SYS_pidfd_open
#define SYS_pidfd_open 434
#endif

#if !__GLIBC_PREREQ(2, 34)
inline int close_range(unsigned first, unsigned last, int flags) {
  return static_cast<int>(syscall(SYS_close_range, first, last, flags));
}
#endif

#if !__GLIBC_PREREQ(2, 32)
extern "C" const char* const sys_sigabbrev[NSIG];
inline const char* sigabbrev_np(int signal) { return signal > 0 && signal < NSIG ? sys_sigabbrev[signal] : nullptr; }
#endif

#endif  // PENSTOCK_WORKER_DAEMON_GLIBC_COMPAT_H_
