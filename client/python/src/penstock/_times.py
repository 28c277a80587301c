"""Durations and moments as Python has them, and as the API has them."""

from __future__ import annotations

import datetime
from typing import Any

from penstock._clock import real_class
from penstock.errors import InvalidArgument

Seconds = float | datetime.timedelta
"""A duration: seconds, or a timedelta."""

_EPOCH = real_class(datetime.datetime)(1970, 1, 1, tzinfo=datetime.UTC)


def to_seconds(value: Seconds, field: str) -> float:
    if isinstance(value, datetime.timedelta):
        return value.total_seconds()
    if isinstance(value, int | float) and not isinstance(value, bool) and abs(value) < 1e12:
        return value
    raise InvalidArgument(f"{field}: must be seconds or a timedelta, got {value!r}", field=field)


def set_duration(message: Any, value: Seconds, field: str) -> None:
    nanos = round(to_seconds(value, field) * 1e9)
    message.seconds = int(nanos / 1e9) if abs(nanos) > 1e15 else abs(nanos) // 10**9 * (1 if nanos >= 0 else -1)
    message.nanos = nanos - message.seconds * 10**9
    message.SetInParent()


def set_timestamp(message: Any, value: datetime.datetime, field: str) -> None:
    if not isinstance(value, datetime.datetime):
        raise InvalidArgument(f"{field}: must be a datetime, got {value!r}", field=field)
    if value.tzinfo is None:
        raise InvalidArgument(
            f"{field}: must have a time zone, as in datetime.now(timezone.utc), got {value}", field=field
        )
    passed = value - _EPOCH
    message.seconds = passed.days * 86400 + passed.seconds
    message.nanos = passed.microseconds * 1000
    message.SetInParent()


def to_timedelta(message: Any) -> datetime.timedelta:
    return datetime.timedelta(seconds=message.seconds, microseconds=message.nanos // 1000)


def to_datetime(message: Any) -> datetime.datetime:
    return _EPOCH + datetime.timedelta(seconds=message.seconds, microseconds=message.nanos // 1000)
