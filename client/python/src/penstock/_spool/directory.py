"""The files of a spool."""

from __future__ import annotations

import concurrent.futures
import contextlib
import errno
import hashlib
import logging
import os
import re
import threading
from dataclasses import dataclass
from pathlib import Path

from google.protobuf.message import DecodeError

from penstock._clock import wall_time
from penstock._proto import task_service_pb2 as pb
from penstock._spool.installation import Installation
from penstock.errors import DataLoss, Error, FailedPrecondition, ResourceExhausted

_log = logging.getLogger("penstock.spool")

BLOCK_BYTES = 4096
DISK_FULL = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
_MAGIC = b"PSTKSPL1"
_HEADER_BYTES = 40
_NAME = re.compile(r"[0-9]{20}-[0-9a-f]{32}-[0-9]{1,10}\.task")
_ABANDONED_AFTER = 3600
_FILES_PER_REUSE = 100
_FILES_PER_THREAD = 128


@dataclass(frozen=True, kw_only=True, slots=True)
class SpoolStatus:
    """The contents of a spool directory, from all processes that share it."""

    pending: int
    pending_bytes: int
    """What counts towards `spool_max_bytes`."""
    failed: int
    """The corrupt and rejected files in `failed/`."""


class Directory:
    """Thread-safe. File operations raise OSError, which `translate` converts for callers."""

    def __init__(self, path: Path, max_bytes: int) -> None:
        self.path = path
        self.max_bytes = max_bytes
        self.installation = Installation(path)
        self._last_written = ""
        self._lock = threading.Lock()
        # A summary of the last listing and of this client's later writes.
        self._newest = ""
        self._bytes = 0
        self._reuses = 0

    def create(self) -> None:
        _make_directory(self.path / "tmp")
        _make_directory(self.path / "failed")
        if not os.access(self.path, os.R_OK | os.W_OK | os.X_OK):
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES))

    def translate(self, error: OSError) -> Error:
        if isinstance(error, Error):  # Unavailable and DeadlineExceeded are both
            return error
        kind = ResourceExhausted if error.errno in DISK_FULL else FailedPrecondition
        return kind(f"cannot use the spool {self.path}: {error}")

    def pending(self) -> list[str]:
        return _list(self.path)

    def deliverable(self) -> list[str]:
        """In order and without gaps: one listing can miss a new file and still include its successor."""
        newest = max(self.pending(), default="")
        return sorted(name for name in self.pending() if name <= newest)

    def status(self) -> SpoolStatus:
        names = self.pending()
        return SpoolStatus(pending=len(names), pending_bytes=_total(names), failed=len(_list(self.path / "failed")))

    def has_pending(self) -> bool:
        return self._newest_exists() or bool(self.pending())

    def own_pending(self) -> Path | None:
        """The last file that this client has written, if it is still there. Costs nothing once it is delivered."""
        if (name := self._last_written) and not os.path.exists(self.path / name):
            with self._lock:
                if self._last_written == name:
                    self._last_written = ""
        return self.path / name if (name := self._last_written) else None

    def note_installation(self, current: str) -> None:
        self.installation.note(current, self.has_pending)

    def _newest_exists(self) -> bool:
        newest = self._newest
        return bool(newest) and (self.path / newest).exists()

    def append(self, request: pb.EnqueueManyRequest) -> None:
        body = request.SerializeToString()
        data = _header(body) + body
        size = _rounded(len(data))
        with self._lock:
            self._check_room(size)
            sequence = max(int(wall_time() * 1e6), int(self._newest[:20] or 0) + 1)
            name = f"{sequence:020}-{request.request_id}-{len(data)}.task"
            temporary = self.path / "tmp" / name
            _make_directory(temporary.parent)  # a cleanup job may have removed the empty directory
            try:
                _write(temporary, data)
                temporary.rename(self.path / name)
            except BaseException:
                temporary.unlink(missing_ok=True)
                raise
            self._newest, self._bytes = name, self._bytes + size
            self._last_written = name
            _sync(self.path)

    def _check_room(self, size: int) -> None:
        if self._reuses > 0 and self._bytes + size <= self.max_bytes and self._newest_exists():
            self._reuses -= 1
            return
        names = self.pending()
        self._newest, self._bytes, self._reuses = max(names, default=""), _total(names), len(names) // _FILES_PER_REUSE
        if self._bytes + size > self.max_bytes:
            raise ResourceExhausted(
                f"the spool {self.path} is full at {self.max_bytes:,} bytes; flush it or raise spool_max_bytes",
                limit="spool_max_bytes",
            )

    def read(self, name: str) -> tuple[bytes, int]:
        """Returns the serialized request and its number of tasks. Raises DataLoss if the file is corrupt."""
        with open(f"{self.path}/{name}", "rb", buffering=0) as file:  # pathlib would double the cost
            data = file.readall()
        body = data[_HEADER_BYTES:]
        if data[:_HEADER_BYTES] != _header(body):
            raise DataLoss("the file is corrupt: its header or checksum is wrong")
        try:
            return body, len(pb.EnqueueManyRequest.FromString(body).tasks)
        except DecodeError:
            raise DataLoss("the file is corrupt: its request cannot be parsed") from None

    def remove(self, names: list[str]) -> None:
        """Uses several threads, because on some file systems each removal waits for the disk."""
        groups = [names[start : start + _FILES_PER_THREAD] for start in range(0, len(names), _FILES_PER_THREAD)]
        try:
            with concurrent.futures.ThreadPoolExecutor(len(groups), "penstock-spool") as pool:
                others = pool.map(self._unlink, groups[1:])
                self._unlink(groups[0])
                list(others)  # raises their errors
        except RuntimeError:  # no thread starts during shutdown
            self._unlink(names)
        _sync(self.path)

    def _unlink(self, names: list[str]) -> None:
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(f"{self.path}/{name}")

    def set_aside(self, name: str, reason: Error) -> None:
        failed = self.path / "failed"
        _make_directory(failed)  # an operator may have removed it with its contents
        try:
            (self.path / name).rename(failed / name)
        except FileNotFoundError:  # another process was first
            return
        _log.error("a spooled task was not delivered and is now in %s: %s: %s", failed / name, reason.code, reason)
        try:
            _write(failed / f"{name}.error", f"{reason.code}: {reason}\n".encode())
        except OSError as error:
            _log.error("cannot write %s.error: %s", failed / name, error)

    def remove_abandoned(self) -> None:
        for name in _list(self.path / "tmp"):
            file = self.path / "tmp" / name
            with contextlib.suppress(FileNotFoundError):  # its writer has renamed it
                if wall_time() - file.stat().st_mtime > _ABANDONED_AFTER:
                    file.unlink()


def size_of(name: str) -> int:
    return int(name.removesuffix(".task").rpartition("-")[2])


def _header(body: bytes) -> bytes:
    return _MAGIC + hashlib.sha256(body).digest()


def _list(path: Path) -> list[str]:
    try:
        return [name for name in os.listdir(path) if _NAME.fullmatch(name)]
    except FileNotFoundError:
        return []


def _rounded(size: int) -> int:
    return -(-size // BLOCK_BYTES) * BLOCK_BYTES


def _total(names: list[str]) -> int:
    return sum(_rounded(size_of(name)) for name in names)


def _make_directory(path: Path) -> None:
    if not path.is_dir():
        _make_directory(path.parent)
        path.mkdir(0o700, exist_ok=True)
        _sync(path.parent)


def _write(path: Path, data: bytes) -> None:
    # Unbuffered, because a forked child would flush an inherited buffer a second time.
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    try:
        while data:
            data = data[os.write(descriptor, data) :]
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _sync(directory: Path) -> None:
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
