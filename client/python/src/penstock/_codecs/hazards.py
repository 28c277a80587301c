"""Finds values that would decode without an error, but not as their sender meant."""

from __future__ import annotations

from collections.abc import Iterable
from contextvars import ContextVar
from typing import NamedTuple

from penstock._codecs.base import reject

_DURATION_MAX = 20 * 365 * 86_400


class Dropped(NamedTuple):
    name: str
    by_convention: bool
    """Pydantic and Protobuf define that unknown fields are dropped."""


dropped_fields: ContextVar[list[Dropped] | None] = ContextVar("penstock.dropped_fields", default=None)
"""Set while a handler's payload is decoded."""


def note_dropped(owner: str, names: Iterable[str], *, by_convention: bool = False) -> None:
    """`owner` is a class name. A path could contain the keys of a dict, which are data."""
    if (dropped := dropped_fields.get()) is not None:
        dropped.extend(Dropped(f"{owner}.{name}", by_convention) for name in names)


def check_seconds(value: object, place: str) -> None:
    """Python writes a timedelta as a float. Go writes a time.Duration as an integer of nanoseconds."""
    if type(value) is int and abs(value) > _DURATION_MAX:
        reject(place, "is more than 20 years, because a timedelta is read as seconds; in Go, send duration.Seconds()")
