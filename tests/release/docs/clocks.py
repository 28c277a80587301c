#!/usr/bin/env python3
"""clocks.py SOURCE_FOLDER: the time is asked of common/clock.h and of nobody else.

A span that was measured on the clock that people set is wrong when they set it: a lease that lapses, a pause that lasts an
hour. So no source asks a library what time it is, but for tests, examples and the few files below, each with its reason."""
import pathlib
import re
import sys

FOLDERS = ("broker", "client", "common", "worker")
EXAMPLES = ("client/examples/", "worker/examples/")

ALLOWED = {
    "broker/rpc/guard/stall_detector.cc": "reads a thread's CPU time",
    "common/clock.cc": "the two clocks",
    "common/grpc/grpc_time.cc": "gRPC counts deadlines on a clock of its own",
    "common/mutex.h": "a condition's clock is told to pthread, and everything includes this file",
    "client/cli/bench/producer.h": "nanoseconds that travel in payloads, on the steady clock",
    "worker/plugin_cpp.h": "a type for users: the deadline, which is a moment",
}

ASKS = re.compile(
    r"absl::Now\b|GetCurrentTimeNanos|ToChronoTime\b|(?:system|steady|high_resolution|utc|file)_clock\b|\bgpr_now\b"
    r"|\b(?:clock_gettime|gettimeofday|timespec_get|ftime)\s*\(|(?<![\w.>])(?:std::)?time\s*\((?:nullptr|NULL|0|&\w+)\)"
    r"|pthread_cond_timedwait|std::condition_variable|NowMicros|NowNanos"
)

# What the rule is for, and what it must leave alone.
CAUGHT = ["x = absl::Now();", "std::chrono::system_clock::now()", "const time_t now = time(nullptr);", "std::time(0)",
          "context.set_deadline(absl::ToChronoTime(deadline))", "  clock_gettime(CLOCK_REALTIME, &now);"]
LEFT_ALONE = ["x = WallNow();", "ElapsedNow() - begin", "figures.commit_time(0)", "// not absl::Now()", "Mktime(nullptr)"]


def asks(text):
    """The lines that ask, with their numbers."""
    for number, line in enumerate(text.splitlines(), 1):
        if ASKS.search(re.sub(r"//.*", "", line)):
            yield number, line.strip()


def main():
    root = pathlib.Path(sys.argv[1]).resolve()
    wrong = [f"this test does not see: {line}" for line in CAUGHT if not list(asks(line))]
    wrong += [f"this test refuses: {line}" for line in LEFT_ALONE if list(asks(line))]
    looked_at = 0
    unused = set(ALLOWED)
    for path in sorted(path for folder in FOLDERS for path in (root / folder).rglob("*") if path.suffix in (".cc", ".h")):
        name = path.relative_to(root).as_posix()
        if name.startswith(EXAMPLES) or {"node_modules", "build"} & set(name.split("/")):
            continue
        looked_at += 1
        found = list(asks(path.read_text()))
        if found:
            unused.discard(name)
        if name not in ALLOWED:
            wrong += [f"{name}:{number}: {line}\n    take ElapsedNow() for a span, WallNow() for a moment that people read, "
                      "GrpcDeadline() for gRPC (common/clock.h, common/grpc/grpc_time.h)" for number, line in found]
    wrong += [f"{name} needs no exception" for name in sorted(unused)]
    print(f"{looked_at} files, {len(ALLOWED)} may ask")
    for what in wrong:
        print(what)
    sys.exit(1 if wrong or looked_at < 100 else 0)


main()
