"""Reports values that decode or encode without an error, but probably not as their sender meant."""

from __future__ import annotations

from collections.abc import Iterable
from contextvars import ContextVar

from penstock._warnings import warn_task

_DECADES = 20 * 365 * 86_400

dropped_fields: ContextVar[list[str] | None] = ContextVar("penstock.dropped_fields", default=None)
"""Set while a handler's payload is decoded."""


def note_dropped(owner: str, names: Iterable[str]) -> None:
    """`owner` is a class name. A path could contain the keys of a dict, which are data."""
    if (dropped := dropped_fields.get()) is not None:
        dropped.extend(f"{owner}.{name}" for name in names)


def check_seconds(value: object) -> None:
    """Python writes a timedelta as a float. Go writes an integer, usually of whole milliseconds."""
    if type(value) is int and (abs(value) >= _DECADES or (value % 1_000_000 == 0 and value % 86_400 != 0)):
        _warn(
            "implausible-duration",
            "a timedelta was read as seconds from a number that looks like the nanoseconds of Go's time.Duration; send "
            "duration.Seconds()",
        )


def warn_of_naive_datetime() -> None:
    _warn(
        "naive-datetime",
        "a datetime without a time zone is sent as a string, which JavaScript reads as local time and Go rejects; give "
        "it a time zone, or annotate it as a datetime",
    )


def _warn(code: str, message: str) -> None:
    from penstock._current import current_task  # which imports the codecs

    warn_task(code, current_task(), message)
