"""Reports uses of the library that probably have an unintended effect. See docs/reference/warnings.md."""

from __future__ import annotations

import logging
import math
import os

from penstock._clock import monotonic
from penstock._rpc import fork

_INTERVAL = 3_600.0

ignored: set[str] = set()
"""Each entry is CODE or CODE:SUBJECT."""

# It has no lock: at worst two threads log the same warning.
_logged_at: dict[tuple[str, str], float] = {}
fork.reset_in_child(_logged_at.clear)


def ignore_warning(code: str, subject: str | None = None) -> None:
    """Turns a warning off in this process, or only for one subject, such as a spool directory."""
    ignored.add(code if subject is None else f"{code}:{subject}")


def warn(code: str, subject: str, message: str, log: logging.Logger) -> None:
    entries = ignored.union(map(str.strip, os.environ.get("PENSTOCK_IGNORE_WARNINGS", "").split(",")))
    is_due = monotonic() - _logged_at.get((code, subject), -math.inf) >= _INTERVAL
    if is_due and entries.isdisjoint((code, f"{code}:{subject}")):
        _logged_at[code, subject] = monotonic()
        log.warning("%s [warning %s]", message, code)
