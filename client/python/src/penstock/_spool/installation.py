"""Remembers which installation a spool delivers to."""

from __future__ import annotations

import logging
from pathlib import Path

from penstock._warnings import warn

_log = logging.getLogger("penstock.spool")


class Installation:
    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._file = directory / "installation"
        self._seen = ""

    def read(self) -> str:
        try:
            return self._file.read_bytes().decode(errors="replace").strip()
        except FileNotFoundError:
            return ""

    def note(self, current: str) -> None:
        """An in-memory broker reports none. Never raises, because the broker has accepted the task."""
        if current in ("", self._seen):
            return
        self._seen = current
        try:
            if (previous := self.read()) not in ("", current):
                warn(
                    "changed-installation",
                    str(self._directory),
                    f"spool {self._directory} now delivers to another installation than before; give each installation "
                    "its own spool directory",
                    _log.name,
                )
            if previous != current:
                self._file.touch(0o600)
                self._file.write_bytes(current.encode())
        except OSError as error:
            _log.error("cannot update %s: %s", self._file, error)
