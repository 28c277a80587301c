"""Briefly holds back producers while the last files are delivered. Otherwise a busy spool would never be empty."""

from __future__ import annotations

import time
from pathlib import Path

from penstock._clock import monotonic, wall_time
from penstock._spool.directory import DISK_FULL

_MARKER = "drain.handover"
_LIFETIME = 1.0
_RETRY_AFTER = 10.0
_WRITE_GRACE = 0.05
_POLL_INTERVAL = 0.01


class Handover:
    """Belongs to one pass."""

    def __init__(self, directory: Path) -> None:
        self._marker = directory / _MARKER
        self._started = float("-inf")

    def hold_producers(self) -> None:
        """Also lets the writes in progress finish."""
        if monotonic() - self._started > _RETRY_AFTER:
            self._started = monotonic()
            try:
                self._marker.touch(0o600)
            except OSError as error:
                if error.errno not in DISK_FULL:  # a full disk holds producers back by itself
                    raise
        if monotonic() - self._started < _LIFETIME:
            time.sleep(_WRITE_GRACE)

    def end(self) -> None:
        self._marker.unlink(missing_ok=True)


def await_handover(directory: Path, deadline: float) -> None:
    while (left := deadline - monotonic()) > 0:
        try:
            if abs(wall_time() - (directory / _MARKER).stat().st_mtime) > _LIFETIME:
                return
        except FileNotFoundError:
            return
        time.sleep(min(_POLL_INTERVAL, left))
