"""What happens to connections when the process is forked, as gunicorn and multiprocessing do.

gRPC does not survive a fork: its threads are missing in the child, and both processes would write to one socket. Its own
support of forks is off in some versions, and gives up while calls are under way in others. So all channels are closed
before a fork, and each process opens its own when it next needs one. Calls that were under way are made again by the
parent.
"""

from __future__ import annotations

import os
import threading
import time
import weakref
from pathlib import Path
from typing import TYPE_CHECKING

from penstock._clock import monotonic

if TYPE_CHECKING:
    from penstock._connection import Connection

# gRPC ends its threads a moment after its last channel is gone. If there are channels of others, they stay.
_THREADS_END = 0.2
_TASKS = Path("/proc/self/task")
_THREADS = ("event_engine", "grpc_", "default-exec", "resolver-exec", "lifeguard", "timer_manager")

connections: weakref.WeakSet[Connection] = weakref.WeakSet()
_forked: list[Connection] = []
# Two threads may fork at a time: the channels that one of them opens anew must not be there when the other does it.
_one = threading.Lock()


def _before() -> None:
    _one.acquire()
    _forked[:] = list(connections)
    earlier = _foreign_threads() if _forked else set()
    if sum(connection.before_fork() for connection in _forked):
        _wait_for_threads(earlier)


def _foreign_threads() -> set[Path]:
    """Those that Python did not start."""
    tasks = set(_TASKS.iterdir()) if _TASKS.is_dir() else set()
    return tasks - {_TASKS / str(thread.native_id) for thread in threading.enumerate()}


def _wait_for_threads(earlier: set[Path]) -> None:
    if not _TASKS.is_dir():  # no Linux
        time.sleep(0.05)
        return
    # gRPC's last act is a new thread, which has no name at first, and may begin just after a look.
    give_up = monotonic() + _THREADS_END
    quiet = 0
    while quiet < 3 and monotonic() < give_up:
        time.sleep(0.001)
        busy = _foreign_threads() - earlier or any(_name(task).startswith(_THREADS) for task in _TASKS.iterdir())
        quiet = 0 if busy else quiet + 1


def _name(task: Path) -> str:
    try:
        return (task / "comm").read_text()
    except OSError:  # it has just ended
        return ""


def _after_in_parent() -> None:
    forked = list(_forked)
    _forked.clear()
    _one.release()
    for connection in forked:
        connection.after_fork_in_parent()


def _after_in_child() -> None:
    global _one
    _one = threading.Lock()
    for connection in _forked:
        connection.after_fork_in_child()
    _forked.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before, after_in_parent=_after_in_parent, after_in_child=_after_in_child)
