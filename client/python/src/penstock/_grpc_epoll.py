"""Gives a forked child its own copy of gRPC's epoll instance.

Old versions of grpcio keep the instance after their last channel is closed. Its events carry pointers, so processes that
share it miss their own events and crash on those of the others.
"""

from __future__ import annotations

import ctypes
import os
import re
import select
import struct
from pathlib import Path

_DESCRIPTORS = Path("/proc/self/fd")
_ENTRY = re.compile(r"tfd: +(\d+) events: +(\w+) data: +(\w+) .* ino:(\w+)")
_EPOLL_CTL_ADD = 1


def unshare() -> None:
    for fd in map(int, os.listdir(_DESCRIPTORS) if _DESCRIPTORS.is_dir() else ()):
        if _target(fd) != "anon_inode:[eventpoll]":
            continue
        entries = _own_entries(fd)
        for wakeup, _, data in entries:
            if _target(wakeup) == "anon_inode:[eventfd]" and _is_static_in_grpc(data):
                _replace(fd, wakeup, entries)


def _target(fd: int) -> str:
    try:
        return os.readlink(_DESCRIPTORS / str(fd))
    except FileNotFoundError:
        return ""


def _own_entries(epoll: int) -> list[tuple[int, int, int]]:
    """Returns the descriptor, events and data of each entry whose file is open in this process."""
    return [
        (int(fd), int(events, 16), int(data, 16))
        for fd, events, data, inode in _ENTRY.findall(Path(f"/proc/self/fdinfo/{epoll}").read_text())
        if _target(int(fd)) and os.fstat(int(fd)).st_ino == int(inode, 16)
    ]


def _is_static_in_grpc(address: int) -> bool:
    info = (ctypes.c_char_p * 4)()  # Dl_info, which starts with the library's path
    ctypes.CDLL(None).dladdr(ctypes.c_void_p(address), info)
    return b"grpc" in os.path.basename(info[0] or b"")


def _replace(fd: int, wakeup: int, entries: list[tuple[int, int, int]]) -> None:
    libc = ctypes.CDLL(None, use_errno=True)
    layout = "=IQ" if os.uname().machine == "x86_64" else "@IQ"  # struct epoll_event
    with select.epoll() as epoll, open(os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC), "rb", 0) as counter:
        os.dup2(counter.fileno(), wakeup, inheritable=False)
        for each, events, data in entries:
            if libc.epoll_ctl(epoll.fileno(), _EPOLL_CTL_ADD, each, struct.pack(layout, events, data)):
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        os.dup2(epoll.fileno(), fd, inheritable=False)
