"""The advisory lock that lets one process at a time deliver a spool."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

from penstock._clock import wall_time
from penstock._spool.directory import DISK_FULL

_STALE_AFTER = 15


class DrainLock:
    def __init__(self, directory: Path) -> None:
        self._path = directory / "drain.lock"
        self._owner: int | None = None  # a process id, so that a forked child leaves its parent's lock alone

    def acquire(self) -> bool:
        """Returns whether the caller may deliver."""
        if self._create():
            return True
        with contextlib.suppress(FileNotFoundError):
            if abs(wall_time() - self._path.stat().st_mtime) <= _STALE_AFTER:
                return False
            self._path.unlink()
        return self._create()

    def _create(self) -> bool:
        try:
            self._path.touch(0o600, exist_ok=False)
            self._owner = os.getpid()
        except FileExistsError:
            return False
        except OSError as error:
            if error.errno not in DISK_FULL:  # only delivery frees the space, so it continues without the lock
                raise
        return True

    def refresh(self) -> None:
        with contextlib.suppress(FileNotFoundError):
            os.utime(self._path)

    def release(self) -> None:
        owner, self._owner = self._owner, None
        if owner == os.getpid():
            self._path.unlink(missing_ok=True)
