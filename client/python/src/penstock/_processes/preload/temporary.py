"""Temporary files and directories that the import creates. Each spawned child would have its own."""

from __future__ import annotations

import contextlib
import os
import sys
import tempfile
from collections.abc import Iterator
from typing import Any


class _InUse(Exception):
    pass


class TemporaryPaths:
    def __init__(self) -> None:
        self._paths: set[str] = set()
        # multiprocessing has already imported the main script.
        self._incomplete = getattr(tempfile, "_name_sequence", None) is not None

    @contextlib.contextmanager
    def recording(self) -> Iterator[None]:
        """Wraps `sys.audit`, because an audit hook cannot be removed and would slow down handlers."""
        audit = sys.audit

        def record(event: str, /, *arguments: Any) -> None:
            if event in ("tempfile.mkdtemp", "tempfile.mkstemp"):
                self._paths.add(_normalize(arguments[0]))
            audit(event, *arguments)

        sys.audit = record
        try:
            yield
        finally:
            sys.audit = audit
            self._paths = set(filter(os.path.exists, self._paths))

    def hazards(self) -> list[str]:
        unknown = ["temporary files of the main script"] if self._incomplete else []
        return [*unknown, *(f"the temporary path {path}" for path in self._paths)]

    def protect(self) -> None:
        """For the exit of a forced child: ends an exit function that deletes one. The template runs it again later."""
        report = sys.unraisablehook

        def check(event: str, arguments: tuple[Any, ...]) -> None:
            if event in ("os.remove", "os.rmdir", "shutil.rmtree") and _normalize(arguments[0]) in self._paths:
                raise _InUse

        if self._paths:
            sys.unraisablehook = lambda error: None if error.exc_type is _InUse else report(error)
            sys.addaudithook(check)


def _normalize(path: Any) -> str:
    return os.path.abspath(os.fsdecode(path))
