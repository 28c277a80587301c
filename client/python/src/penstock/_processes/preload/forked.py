"""The worker's handle of a forked child. Only the exit code depends on the template, which is the child's parent."""

from __future__ import annotations

import contextlib
import os
import select
import signal
import threading
import time
from multiprocessing.connection import Connection

from penstock._clock import monotonic

_POLL = 0.02
_EXIT_CODE_WAIT = 2.0


class ForkedProcess:
    """Has the methods of `multiprocessing.Process` that the pool uses."""

    def __init__(self, pid: int, status: Connection, lifeline: Connection) -> None:
        self.pid = pid
        self._status = status
        self._status_fd = status.fileno()
        self._lifeline = lifeline
        self._lock = threading.Lock()
        # The open file keeps referring to this process if its id is reused.
        self._stat: int | None = os.open(f"/proc/{pid}/stat", os.O_RDONLY)

    def is_alive(self) -> bool:
        with self._lock:
            if self._stat is None:
                return False
            try:
                return os.pread(self._stat, 128, 0).rpartition(b") ")[2][:1] not in b"ZX"
            except ProcessLookupError, FileNotFoundError:
                return False

    def join(self, timeout: float) -> None:
        deadline = monotonic() + timeout
        reported = select.poll()
        reported.register(self._status_fd, select.POLLIN)
        while self.is_alive() and monotonic() < deadline:
            if reported.poll(_POLL * 1000) and self.is_alive():  # the template has died
                time.sleep(_POLL)

    def kill(self) -> None:
        if self.is_alive():
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, signal.SIGKILL)

    def take_exit_code(self) -> int | None:
        """Returns None if the template has died or hangs."""
        try:
            return int(self._status.recv()) if self._status.poll(_EXIT_CODE_WAIT) else None
        except EOFError:
            return None

    def close(self) -> None:
        with self._lock:
            if self._stat is not None:
                os.close(self._stat)
                self._stat = None
            self._status.close()
            self._lifeline.close()
