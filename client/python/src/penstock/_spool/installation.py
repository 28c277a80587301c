"""Remembers which installation a spool delivers to."""

from __future__ import annotations

import logging
from collections.abc import Callable
from pathlib import Path

_log = logging.getLogger("penstock.spool")


class Installation:
    def __init__(self, directory: Path) -> None:
        self._file = directory / "installation"
        self._seen = ""

    def read(self) -> str:
        try:
            return self._file.read_bytes().decode(errors="replace").strip()
        except FileNotFoundError:
            return ""

    def note(self, current: str, has_pending: Callable[[], bool]) -> None:
        """An in-memory broker reports none. Never raises, because the broker has accepted the task."""
        if current in ("", self._seen):
            return
        try:
            if (previous := self.read()) not in ("", current) and has_pending():
                return  # the files belong to the previous installation, and the current one refuses them
            self._seen = current
            if previous != current:
                self._file.touch(0o600)
                self._file.write_bytes(current.encode())
        except OSError as error:
            _log.error("cannot update %s: %s", self._file, error)
