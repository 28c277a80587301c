"""Signal handlers that forked children do not inherit.

A child with the worker's SIGTERM handler would ignore `Process.terminate`, and leaving a `multiprocessing.Pool` would hang.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterable, Iterator
from typing import Any
lazy from multiprocessing import resource_tracker

STOP = (signal.SIGTERM, signal.SIGINT)

_replaced: dict[int, Any] = {}
_forking = threading.local()


@contextlib.contextmanager
def handled(numbers: Iterable[int], handler: Callable[[int], None]) -> Iterator[None]:
    """Has no effect outside the main thread, where Python allows no signal handlers."""
    numbers = list(numbers) if threading.current_thread() is threading.main_thread() else []
    for number in numbers:
        _replaced[number] = signal.signal(number, lambda received, _: handler(received))
    try:
        yield
    finally:
        _restore(numbers)


@contextlib.contextmanager
def stop_blocked() -> Iterator[None]:
    """A process that this thread spawns meanwhile receives no stop signal until it calls `unblock_stop`."""
    if sys.platform == "win32":
        yield
        return
    resource_tracker.ensure_running()  # starting it unblocks these signals
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, STOP)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def unblock_stop() -> None:
    if sys.platform != "win32":
        signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP)


def _restore(numbers: Iterable[int]) -> None:
    for number in _replaced.keys() & numbers:
        signal.signal(number, _replaced.pop(number) or signal.SIG_DFL)


def _before_fork() -> None:
    # Python would discard a signal that reaches the child before its handlers are restored.
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, list(_replaced))


def _after_fork() -> None:
    if hasattr(_forking, "mask"):  # another thread may have imported this module during the fork
        signal.pthread_sigmask(signal.SIG_SETMASK, _forking.mask)


def _after_fork_in_child() -> None:
    _restore(_replaced)
    _after_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=_after_fork, after_in_child=_after_fork_in_child)
