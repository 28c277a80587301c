"""The main program of the template, which imports the application, forks children and reports their exit codes.

The template sends one message on the control socket when it is ready. A request consists of file descriptors: a status pipe,
a lifeline that the worker holds open, and the pipes of `child.serve`. On the status pipe, the child sends its process id and
its hazards, and the template later sends the exit code. A running child does not depend on the template.

SIGTERM and SIGINT stay blocked, because a draining worker may still need children.
"""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import traceback
import warnings
from collections import Counter
from dataclasses import dataclass
from multiprocessing.connection import Connection, wait

from penstock._handlers.references import resolve
from penstock._processes import child
from penstock._processes.child_setup import ChildSetup
from penstock._processes.preload.application import Application, python_threads
from penstock._processes.preload.descriptors import Descriptors
from penstock._processes.preload.temporary import TemporaryPaths

_REQUEST_DESCRIPTORS = 6

importing = False
"""This process is a template that is importing the application."""


@dataclass(frozen=True)
class Options:
    setup: ChildSetup
    handlers: list[child.HandlerReference]
    measure: bool
    force: bool
    generators: set[bytes]


def serve(control: socket.socket, options: Options) -> None:
    global importing
    os.setsid()
    control.set_inheritable(False)
    control.setblocking(True)
    child.kill_group_on_close(child.worker_process().sentinel)
    try:
        importing = True
        temporary = TemporaryPaths()
        with temporary.recording():
            options.setup.apply()
            for handler in options.handlers:
                for reference in (handler.function, *handler.middleware):
                    resolve(reference)
        importing = False
        # Python warns about any fork with threads. Here, each child checks them.
        warnings.filterwarnings("ignore", category=DeprecationWarning, module=r"penstock\._processes\.preload\.")
        _Template(control, options, temporary).run()
    except BaseException:
        traceback.print_exc()
    finally:
        child.flush_output()
        os.killpg(os.getpid(), signal.SIGKILL)  # includes programs that the imports have started


class _Template:
    def __init__(self, control: socket.socket, options: Options, temporary: TemporaryPaths) -> None:
        self._control = control
        self._options = options
        self._sentinel = child.worker_process().sentinel
        self._statuses: dict[int, Connection] = {}
        self._previous_handler = signal.signal(signal.SIGCHLD, lambda *_: None)
        self._application = Application(options.generators, temporary)
        self._wakeup = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self._previous_wakeup = signal.set_wakeup_fd(self._wakeup[1], warn_on_full_buffer=False)

    def run(self) -> None:
        """Returns when the worker has shut down the control socket and all children have exited."""
        self._control.send(b"r")
        sources = [self._wakeup[0], self._control.fileno()]
        while self._control.fileno() in sources or self._statuses:
            if self._wakeup[0] in wait(sources):
                os.read(self._wakeup[0], 4096)
                self._reap()
            elif fds := socket.recv_fds(self._control, 1, _REQUEST_DESCRIPTORS)[1]:
                self._fork(*map(Connection, fds))
            else:
                sources.pop()
        self._application.finish()

    def _reap(self) -> None:
        for pid in list(self._statuses):
            ended, code = os.waitpid(pid, os.WNOHANG)
            if ended:
                with self._statuses.pop(pid) as status, contextlib.suppress(BrokenPipeError):  # no longer needed
                    status.send(os.waitstatus_to_exitcode(code))

    def _fork(self, status: Connection, lifeline: Connection, *pipes: Connection) -> None:
        own = [each.fileno() for each in (status, lifeline, *pipes, *self._statuses.values())]
        descriptors = Descriptors([*own, *self._wakeup, self._control.fileno(), self._sentinel])
        threads = python_threads()
        child.flush_output()
        if pid := os.fork():
            self._statuses[pid] = status
            for pipe in (lifeline, *pipes):
                pipe.close()
            return
        code = 1
        try:
            self._detach(lifeline)
            if self._report(status, descriptors, threads):
                requests, reports, cancels, replies = pipes
                child.serve(requests, reports, cancels, replies, self._options.setup, self._options.measure)
                self._application.finish_child()
            code = 0
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(code)

    def _detach(self, lifeline: Connection) -> None:
        """Releases what belongs to the template."""
        os.setsid()
        signal.set_wakeup_fd(self._previous_wakeup)
        signal.signal(signal.SIGCHLD, self._previous_handler or signal.SIG_DFL)
        # An open pipe can signal only one process group, so each child needs its own.
        os.dup2(lifeline.fileno(), self._sentinel, inheritable=False)
        self._control.close()
        for pipe in (lifeline, *self._statuses.values()):
            pipe.close()
        for fd in self._wakeup:
            os.close(fd)
        self._application.enter_child()

    def _report(self, status: Connection, descriptors: Descriptors, threads: Counter[str]) -> bool:
        """Returns whether this child may run tasks. Every child checks, since the template's threads can connect later."""
        lost = [f"the thread {name!r}" for name in threads - python_threads()]
        found = {*self._application.hazards, *descriptors.unshare(), *lost}
        hazards = [] if self._options.force else sorted(found)
        with status:
            try:
                status.send((os.getpid(), hazards))
            except BrokenPipeError:  # the attempt was cancelled
                return False
        return not hazards
