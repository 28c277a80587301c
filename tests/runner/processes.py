"""Starts, times and stops the child processes of a run.

Children stay in the runner's process group and session: Ctrl-C must reach them, and Linux compares nice values only
within a session.
"""

import contextlib
import os
import re
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from timing import Span

_OUTPUT_LOCK = threading.Lock()


class StoppedError(Exception):
    """The run was stopped, so the command has no result."""


def say(text: str) -> None:
    """Prints whole lines from any thread."""
    with _OUTPUT_LOCK:
        print(text.removesuffix("\n"), flush=True)


class Processes:
    def __init__(self) -> None:
        self.spans: list[Span] = []
        self._lock = threading.Lock()
        self._stoppable: set[int] = set()
        self._stopped = False

    def run(
        self,
        phase: str,
        command: Sequence[str | Path],
        on_line: Callable[[str], None] | None = None,
        stoppable: bool = True,
        **options: Any,
    ) -> int:
        """Returns the exit code. The output goes to `on_line`, if given. `options` are those of Popen."""
        if on_line:
            options.update(stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        start = time.monotonic()
        with self._lock:
            if self._stopped:
                raise StoppedError
            process = subprocess.Popen(command, errors="replace", **options)
            if stoppable:
                self._stoppable.add(process.pid)
        with process:
            if on_line and process.stdout:
                for line in process.stdout:
                    on_line(line)
            _, status, usage = os.wait4(process.pid, 0)
            process.returncode = code = os.waitstatus_to_exitcode(status)
        with self._lock:
            self._stoppable.discard(process.pid)
            self.spans.append(Span(start, time.monotonic(), usage.ru_utime + usage.ru_stime, phase))
            if self._stopped:
                raise StoppedError
        return code

    def stop(self) -> None:
        with self._lock:
            self._stopped = True
            for pid in self._stoppable:
                _terminate_tree(pid)


def _terminate_tree(pid: int) -> None:
    with contextlib.suppress(ProcessLookupError, PermissionError):
        # Suspended first, so that it starts no more children.
        os.kill(pid, signal.SIGSTOP)
        for child in _children(pid):
            _terminate_tree(child)
        # The first process of a PID namespace ignores SIGTERM by default.
        os.kill(pid, signal.SIGKILL if _is_namespace_init(pid) else signal.SIGTERM)
        os.kill(pid, signal.SIGCONT)


def _is_namespace_init(pid: int) -> bool:
    try:
        return re.search(rb"\nNSpid:.*\t1\n", Path(f"/proc/{pid}/status").read_bytes()) is not None
    except OSError:  # The process has exited, or is hidden.
        return False


def _children(parent: int) -> list[int]:
    children = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):  # The process has exited, or is hidden.
            if b"\nPPid:\t%d\n" % parent in Path("/proc", pid, "status").read_bytes():
                children.append(int(pid))
    return children
