"""Reports uses of the library that probably have an unintended effect. See docs/reference/warnings.md."""

from __future__ import annotations

import logging
import math
import os
import threading
from typing import TYPE_CHECKING

from penstock._clock import monotonic
from penstock._rpc import fork

if TYPE_CHECKING:
    from penstock._context import Context

_INTERVAL = 3_600.0
_ENTRIES_MAX = 1_024

ignored: set[str] = set()
"""Each entry is CODE or CODE:SUBJECT."""


class _RateLimit:
    def __init__(self) -> None:
        self.reset()
        fork.reset_in_child(self.reset)

    def reset(self) -> None:
        self._lock = threading.Lock()
        self._times: dict[tuple[str, str], float] = {}

    def admits(self, code: str, subject: str) -> bool:
        with self._lock:
            if (now := monotonic()) - self._times.get((code, subject), -math.inf) < _INTERVAL:
                return False
            self._times[code, subject] = now
            if len(self._times) > _ENTRIES_MAX:
                del self._times[next(iter(self._times))]
            return True


_by_subject, _by_task = _RateLimit(), _RateLimit()


def ignore_warning(code: str, subject: str | None = None) -> None:
    """Turns a warning off in this process, or only for one subject, such as a task type."""
    ignored.add(code if subject is None else f"{code}:{subject}")


def _is_ignored(code: str, subject: str) -> bool:
    entries = ignored.union(map(str.strip, os.environ.get("PENSTOCK_IGNORE_WARNINGS", "").split(",")))
    return code in entries or f"{code}:{subject}" in entries


def warn(code: str, subject: str, message: str, logger: str = "penstock") -> None:
    if not _is_ignored(code, subject) and _by_subject.admits(code, subject):
        logging.getLogger(logger).warning("%s [warning %s]", message, code)


def warn_task(code: str, context: Context | None, message: str) -> None:
    """The subject is the task's type. Every affected task also gets the line in its own log."""
    if context is None:
        warn(code, "", message)
    elif not _is_ignored(code, context.type):
        if _by_subject.admits(code, context.type):
            log = logging.getLogger("penstock.worker")
            log.warning("task=%s type=%s: %s [warning %s]", context.id, context.type, message, code)
        if _by_task.admits(code, context.id):
            context._reporter.log(context._run, f"{message} [warning {code}]")
