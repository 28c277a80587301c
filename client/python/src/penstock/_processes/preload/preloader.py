"""The worker's side of the template: starts it, requests children, and replaces it if it fails."""

from __future__ import annotations

import contextlib
import logging
import math
import multiprocessing
import os
import signal
import socket
import threading
from collections.abc import Callable, Sequence
from multiprocessing.connection import Connection, wait

from penstock._clock import monotonic
from penstock._processes.preload import template
from penstock._processes.preload.forked import ForkedProcess
from penstock._warnings import warn
from penstock._worker import signals

_log = logging.getLogger("penstock.worker")
# How often a waiting attempt checks for its cancellation.
_POLL = 0.1
# If the imports take longer, children are spawned until the template is ready.
_IMPORT_WAIT = 60.0
_FORK_WAIT = 10.0
# How long children are spawned after a template has failed without forking any.
_RETRY_DELAY = 60.0
_EXIT_WAIT = 5.0


class Preloader:
    """Any thread may call it."""

    def __init__(self, options: template.Options) -> None:
        if template.importing:  # each template would start another one
            raise RuntimeError('the worker starts during an import; start it under `if __name__ == "__main__":`')
        self._options = options
        self._lock = threading.Lock()
        self._closed = False
        self._paused_until = -math.inf
        self._template = _Template(options)

    def fork(self, pipes: Sequence[Connection], cancelled: Callable[[], bool]) -> ForkedProcess | None:
        """Returns None after a cancellation, or if the child has to be spawned. The pipes must not be reused then."""

        def wanted() -> bool:
            return not self._closed and not cancelled()

        while wanted():
            if self._lock.acquire(timeout=_POLL):
                try:
                    return self._fork(pipes, wanted) if wanted() and monotonic() >= self._paused_until else None
                finally:
                    self._lock.release()
        return None

    def _fork(self, pipes: Sequence[Connection], wanted: Callable[[], bool]) -> ForkedProcess | None:
        try:
            if self._template.needs_restart():
                _log.warning("restarting the template process")
                self._template.kill()
                self._template = _Template(self._options)
            return self._template.fork(pipes, wanted) if self._template.await_ready(wanted) else None
        except _Unsafe as hazards:
            self._paused_until = math.inf
            self._template.ask_to_exit()
            _warn(
                "unsafe",
                f"importing the application leaves state that a fork would share or lose: {hazards}; create it on "
                "first use or in an on_start hook",
            )
        except (EOFError, OSError) as error:
            self._template.kill()
            if not self._template.has_forked:
                self._paused_until = monotonic() + _RETRY_DELAY
            _warn(
                "failed",
                f"the template process failed: {str(error) or 'it exited'}; it will be restarted. If it fails again, "
                "fix the error that it prints, or omit preload",
            )
        return None

    def close(self) -> None:
        """Call it after the children have ended."""
        self._closed = True
        with self._lock:
            self._template.close()


def _warn(subject: str, reason: str) -> None:
    warn("skipped-preload", subject, f"child processes are spawned instead of forked, because {reason}", _log)


class _Unsafe(Exception):
    pass


class _Template:
    def __init__(self, options: template.Options) -> None:
        self._control, theirs = socket.socketpair()
        self._control.setblocking(False)
        # Children inherit the name.
        self._process = multiprocessing.get_context("spawn").Process(
            target=template.serve, args=(theirs, options), name="penstock-handler", daemon=False
        )
        with theirs, signals.stop_blocked():
            self._process.start()
        self._import_deadline = monotonic() + _IMPORT_WAIT
        self._ready = False
        self._killed = False
        self._unanswered = 0.0  # accumulates across requests, whose attempts may all time out before _FORK_WAIT
        self.has_forked = False

    def needs_restart(self) -> bool:
        return self._killed or (self.has_forked and not self._process.is_alive())

    def await_ready(self, wanted: Callable[[], bool]) -> bool:
        while not self._ready and wanted():
            if wait([self._control], _POLL):
                if not self._control.recv(1):
                    raise EOFError("it exited while importing the application")
                self._ready = True
            elif monotonic() > self._import_deadline:
                _warn(
                    "slow",
                    f"the template process is still importing the application after {_IMPORT_WAIT:g} s; move slow "
                    "work to first use or to an on_start hook",
                )
                break
        return self._ready

    def fork(self, pipes: Sequence[Connection], wanted: Callable[[], bool]) -> ForkedProcess | None:
        with contextlib.ExitStack() as stack:
            status, their_status = map(stack.enter_context, multiprocessing.Pipe(duplex=False))
            their_lifeline, lifeline = map(stack.enter_context, multiprocessing.Pipe(duplex=False))
            with their_status, their_lifeline:
                fds = [each.fileno() for each in (their_status, their_lifeline, *pipes)]
                socket.send_fds(self._control, [b"f"], fds)
            while not status.poll(_POLL):
                self._unanswered += _POLL
                if self._unanswered >= _FORK_WAIT:
                    raise TimeoutError(f"it did not fork within {_FORK_WAIT:g} s")
                if not wanted():
                    return None
            self._unanswered = 0.0
            if isinstance(report := status.recv(), int):
                raise ChildProcessError(f"a new child exited with code {report}")
            pid, hazards = report
            if hazards:
                raise _Unsafe(", ".join(hazards))
            child = ForkedProcess(pid, status, lifeline)
            self.has_forked = True
            stack.pop_all()
            return child

    def ask_to_exit(self) -> None:
        self._control.shutdown(socket.SHUT_WR)

    def close(self) -> None:
        if not self._killed and (self._ready or wait([self._control], 0)):
            self.ask_to_exit()
            self._process.join(_EXIT_WAIT)
        self.kill()

    def kill(self) -> None:
        """Running children are not affected, because each has its own process group."""
        self._killed = True
        if self._process.is_alive() and self._process.pid is not None:
            self._process.kill()
            with contextlib.suppress(ProcessLookupError):  # a template that is still starting has no group
                os.killpg(self._process.pid, signal.SIGKILL)
            self._process.join()
        self._control.close()
