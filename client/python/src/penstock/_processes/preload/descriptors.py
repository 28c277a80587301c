"""The file descriptors that a child inherits from the template."""

from __future__ import annotations

import contextlib
import fcntl
import os
import socket
import stat
from collections.abc import Iterable

_DIRECTORY = "/proc/self/fd"


class Descriptors:
    """Those that the application has open just before a fork."""

    def __init__(self, own: Iterable[int]) -> None:
        opened = {fd: identity for fd in map(int, os.listdir(_DIRECTORY)) if (identity := _identity(fd))}
        exempt = {opened.get(fd) for fd in (0, 1, 2, *own)}
        self._opened = {fd: identity for fd, identity in opened.items() if identity not in exempt}

    def unshare(self) -> list[str]:
        """Call it in the child. Describes the descriptors that are still shared and unsafe to use."""
        # A fork hook of the application may have closed or replaced some.
        inherited = [fd for fd, identity in self._opened.items() if _identity(fd) == identity]
        return [hazard for fd in inherited if (hazard := _unshare(fd))]


def has_output_file() -> bool:
    """Whether a regular file is open for writing, apart from the standard streams."""
    for fd in map(int, os.listdir(_DIRECTORY)):
        with contextlib.suppress(OSError):  # closed since the listing
            if fd > 2 and stat.S_ISREG(os.fstat(fd).st_mode) and fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_ACCMODE:
                return True
    return False


def _identity(fd: int) -> tuple[int, int] | None:
    try:
        status = os.fstat(fd)
    except OSError:
        return None
    return status.st_dev, status.st_ino


def _unshare(fd: int) -> str | None:
    mode = os.fstat(fd).st_mode
    if stat.S_ISCHR(mode) or stat.S_ISDIR(mode):
        return None
    if stat.S_ISFIFO(mode):
        return None if os.get_inheritable(fd) else "a pipe"  # the inheritable ones belong to multiprocessing
    if stat.S_ISSOCK(mode):
        return _describe_socket(fd)
    flags = fcntl.fcntl(fd, fcntl.F_GETFL)
    if stat.S_ISREG(mode) and (flags & os.O_APPEND or flags & os.O_ACCMODE == os.O_RDONLY):
        with contextlib.suppress(OSError):  # reported below
            _reopen(fd, flags)
            return None
    return f"the open file {os.readlink(f'{_DIRECTORY}/{fd}')}"


def _reopen(fd: int, flags: int) -> None:
    """Gives the descriptor its own offset and locks."""
    copy = os.open(f"{_DIRECTORY}/{fd}", flags & ~os.O_NOFOLLOW)
    try:
        os.lseek(copy, os.lseek(fd, 0, os.SEEK_CUR), os.SEEK_SET)
        os.dup2(copy, fd, os.get_inheritable(fd))
    finally:
        os.close(copy)


def _describe_socket(fd: int) -> str | None:
    blocking = os.get_blocking(fd)
    with socket.socket(fileno=os.dup(fd)) as copy:
        os.set_blocking(fd, blocking)  # the constructor applies socket.setdefaulttimeout()
        if copy.type == socket.SOCK_DGRAM:  # such as StatsD and syslog, whose messages cannot interleave
            return None
        try:
            peer = copy.getpeername()
        except OSError:
            peer = None
    if isinstance(peer, tuple):
        return f"a connection to {peer[0]}:{peer[1]}"
    return f"a connection to {peer}" if peer else "a socket"
