"""What happens to connections when the process is forked, as gunicorn and multiprocessing do.

gRPC does not survive a fork: its threads are missing in the child, and both processes would write to one socket. Its own
support of forks is off in some versions, and gives up while calls are under way in others. So all channels are closed
before a fork, and each process opens its own when it next needs one. Calls that were under way are made again by the
parent.

A fork from C runs none of Python's hooks. Every entry point therefore calls `check`, which notices the new process id. That
is too late to close a channel: gRPC has closed its socket in the child, but still writes to that descriptor number. So in
uWSGI's master, which is known to fork this way, a channel is open only during a call.
"""

from __future__ import annotations

import contextlib
import os
import sys
import threading
import time
import weakref
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from penstock._clock import monotonic
from penstock.errors import FailedPrecondition

if TYPE_CHECKING:
    from penstock._rpc.connection import Connection

# gRPC ends its threads a moment after its last channel is gone. If there are channels of others, they stay.
_THREADS_END = 0.2
_TASKS = Path("/proc/self/task")
_THREADS = ("event_engine", "grpc_", "default-exec", "resolver-exec", "lifeguard", "timer_manager")
_ADVICE = "Start uWSGI with --lazy-apps or --py-call-uwsgi-fork-hooks; with other servers, connect only after the fork"

connections: weakref.WeakSet[Connection] = weakref.WeakSet()
_forked: list[Connection] = []
# Two threads may fork at a time: the channels that one of them opens anew must not be there when the other does it.
_one = threading.Lock()
_forking_thread: int | None = None  # the last one to acquire `_one`

_pid = os.getpid()
_resets: list[Callable[[], None]] = []
_recovery_locks: dict[int, threading.Lock] = {}  # by process id, because an inherited lock may be held
_grpc_is_broken = False
# Keeps the parent's channels and streams alive, because their finalizers would use its sockets.
_inherited: list[object] = []


def reset_in_child(reset: Callable[[], None]) -> None:
    """Registers a function that rebuilds per-process state after any fork. It must not call `check`."""
    _resets.append(reset)


def check() -> None:
    """Rebuilds all per-process state if this process was forked without Python's hooks."""
    if _pid == os.getpid():
        return
    with _recovery_locks.setdefault(os.getpid(), threading.Lock()):
        if _pid != os.getpid():
            _abandon_channels()
            _after_in_child()


def _abandon_channels() -> None:
    global _grpc_is_broken
    links = [link for connection in connections for link in connection.links() if not link.closed]
    if not links:
        return
    _inherited.extend(links)
    for link in links:
        link.inherited = True
    _grpc_is_broken |= os.environ.get("GRPC_ENABLE_FORK_SUPPORT", "").lower() in ("0", "false", "no")


def require_working_grpc() -> None:
    if _grpc_is_broken:
        raise FailedPrecondition(
            f"gRPC cannot recover, because this process was forked without Python's fork hooks while connected. {_ADVICE}"
        )


def in_uwsgi_master() -> bool:
    """Whether uWSGI may fork this process at any time. Also true while it loads the application without --master."""
    uwsgi = sys.modules.get("uwsgi")
    if uwsgi is None or not hasattr(uwsgi, "worker_id"):
        return False
    return not (uwsgi.worker_id() or uwsgi.mule_id() or getattr(uwsgi, "i_am_the_spooler", bool)())


@contextlib.contextmanager
def stopping_grpc() -> Iterator[None]:
    """The body closes channels. Afterwards, this waits for gRPC's threads to end."""
    earlier = _foreign_threads()
    yield
    _wait_for_threads(earlier)


def prepare_once() -> None:
    """For a fork during which this module may have been imported."""
    if _forking_thread != threading.get_ident():
        _before()


def _before() -> None:
    global _forking_thread
    check()
    _one.acquire()
    _forking_thread = threading.get_ident()
    _forked[:] = list(connections)
    earlier = _foreign_threads() if _forked else set()
    if sum(connection.before_fork() for connection in _forked):
        _wait_for_threads(earlier)


def _foreign_threads() -> set[Path]:
    """Those that Python did not start."""
    tasks = set(_TASKS.iterdir()) if _TASKS.is_dir() else set()
    return tasks - {_TASKS / str(thread.native_id) for thread in threading.enumerate()}


def native_thread_names() -> set[str]:
    return {_name(task).strip() for task in _foreign_threads()}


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
    if _forking_thread != threading.get_ident():  # another thread imported this module during the fork
        return
    forked = list(_forked)
    _forked.clear()
    _one.release()
    for connection in forked:
        connection.after_fork_in_parent()


def _after_in_child() -> None:
    global _one, _pid
    _one = threading.Lock()
    _forked.clear()
    for connection in list(connections):
        connection.after_fork_in_child()
    for reset in _resets:
        reset()
    _pid = os.getpid()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before, after_in_parent=_after_in_parent, after_in_child=_after_in_child)
