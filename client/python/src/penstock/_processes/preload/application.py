"""Makes the imported application's state safe to fork, and describes the hazards that remain."""

from __future__ import annotations

import atexit
import contextlib
import ctypes
import gc
import io
import logging
import multiprocessing.process
import os
import re
import threading
import time
import traceback
import weakref
from collections import Counter
from logging.handlers import TimedRotatingFileHandler
from typing import Any

from penstock._clock import monotonic
from penstock._processes.child import flush_output
from penstock._processes.preload.descriptors import has_output_file
from penstock._processes.preload.destructors import Destructors
from penstock._processes.preload.generators import Generators
from penstock._processes.preload.heap import instances_of
from penstock._processes.preload.temporary import TemporaryPaths
from penstock._producer import core
from penstock._rpc import fork
from penstock._worker import django_connections

# How long native threads may take to end after their library's fork hook has run.
_THREADS_WAIT = 5.0
# jemalloc, which PyArrow and others include, works without its background thread after a fork.
_OPTIONAL_THREADS = {"jemalloc_bg_thd"}
# The base of all file objects. Unlike io.IOBase it is not abstract, so subclass checks are fast.
_FILE = io.IOBase.__mro__[1]
_LIBC = ctypes.CDLL(None)


class Application:
    """Created in the template, after the imports."""

    def __init__(self, generators_in_worker: set[bytes], temporary: TemporaryPaths) -> None:
        gc.unfreeze()
        core.finish_all_sending()
        django_connections.close_for_fork()
        _close_log_files()
        _run_fork_hooks()
        gc.collect()
        self._generators = Generators(generators_in_worker)
        self._files = weakref.WeakSet(instances_of(_FILE))
        self._finalizers = instances_of(weakref.finalize)
        self._timed_logs = instances_of(TimedRotatingFileHandler)
        self._destructors = Destructors()
        self._temporary = temporary
        self.hazards = temporary.hazards()
        self.hazards += [f"the native thread {name!r}" for name in _lasting_native_threads()]
        gc.freeze()  # a collection in a child would otherwise copy most of the shared memory

    def enter_child(self) -> None:
        self._generators.reseed()
        vars(multiprocessing.process)["_children"].clear()  # a child would terminate them at its exit
        for finalizer in self._finalizers:
            finalizer.atexit = False  # other children still need the resource
        for handler in self._timed_logs:  # with the template's deadline, every new child would rotate the file again
            modified = time.time()
            with contextlib.suppress(FileNotFoundError):
                modified = os.path.getmtime(handler.baseFilename)
            handler.rolloverAt = handler.computeRollover(int(modified))

    def finish_child(self) -> None:
        """Exits the interpreter normally if native code still has an output file, which only its destructor closes."""
        self._temporary.protect()
        self.finish()
        if has_output_file():
            gc.unfreeze()
            ctypes.pythonapi.Py_Exit(0)

    def finish(self) -> None:
        """Does what Python does at exit, except destroying all objects, which costs far more than the fork.

        With NumPy, Django and FastAPI imported, a child costs 11 ms of CPU this way, 485 ms with a normal exit, and 918 ms
        if it is spawned.
        """
        threading._shutdown()  # type: ignore[attr-defined]
        atexit._run_exitfuncs()
        self._for_output_files("flush")  # a destructor may close the file under a wrapper
        self._destructors.run()
        flush_output()
        self._for_output_files("close")
        _LIBC.fflush(None)

    def _for_output_files(self, method: str) -> None:
        for file in sorted([*self._files, *instances_of(_FILE)], key=_layer):
            try:
                if _is_output_file(file):
                    getattr(file, method)()
            except Exception:
                traceback.print_exc()


def python_threads() -> Counter[str]:
    """Counts the application's background threads by name, without the numbers that change at a restart."""
    return Counter(
        re.sub(r"[-_]\d+", "", thread.name)
        for thread in threading.enumerate()
        if thread is not threading.current_thread() and not thread.name.startswith("penstock-")
    )


def _layer(file: object) -> int:
    """Sorts a wrapper before the file that it writes to."""
    if isinstance(file, io.TextIOBase):
        return 0
    if isinstance(file, io.FileIO):
        return 3
    return 2 if isinstance(file, io.BufferedWriter | io.BufferedRandom) and isinstance(file.raw, io.FileIO) else 1


def _is_output_file(file: Any) -> bool:
    try:
        return bool(not file.closed and file.writable() and file.fileno() > 2)
    except AttributeError, OSError, ValueError:  # detached, or in memory
        return False


def _close_log_files() -> None:
    """A handler reopens its file on demand, so a later child does not write to a file that has been rotated."""
    for handler in instances_of(logging.FileHandler):
        if handler.mode == "a" and (stream := handler.setStream(None)):
            stream.close()


def _run_fork_hooks() -> None:
    """Libraries such as OpenBLAS, and Penstock's clients, stop their threads at the first fork."""
    if (pid := os.fork()) == 0:
        os._exit(0)
    os.waitpid(pid, 0)


def _lasting_native_threads() -> set[str]:
    deadline = monotonic() + _THREADS_WAIT
    while (names := fork.native_thread_names() - _OPTIONAL_THREADS) and monotonic() < deadline:
        time.sleep(0.01)
    return names
