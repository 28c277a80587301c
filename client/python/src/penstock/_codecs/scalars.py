"""Codecs of values that are one JSON string, number, boolean or null."""

from __future__ import annotations

import base64
import datetime
import enum
import ipaddress
import numbers
import pathlib
from collections.abc import Callable, Iterable
from typing import Any
lazy import decimal
lazy import fractions
lazy import uuid
lazy import zoneinfo

from penstock._clock import real_class
from penstock._codecs import hazards
from penstock._codecs.base import Codec, UnknownChoice, describe, mismatch, reject
from penstock._codecs.untyped import to_plain
from penstock.errors import PayloadError

_Convert = Callable[[Any], Any]
_INVALID = (ValueError, TypeError, ArithmeticError, LookupError)
_NUMBER = (int, float)
# Their codecs need none of the lazy imports.
_BUILT_IN_NUMBERS = (bool, *_NUMBER)


class Scalar(Codec):
    """`read` takes one of the `wire` classes. `read` and `write` raise one of _INVALID for a value that does not fit."""

    def __init__(self, kind: type, expected: str, wire: tuple[type, ...], read: _Convert, write: _Convert) -> None:
        self.native = kind if kind in wire else None
        self.needs_type = self.native is None
        self._kind = kind
        self._expected = expected
        self._wire = wire
        self._read = read
        self._write = write

    def matches(self, value: Any) -> bool:
        return isinstance(value, self._kind) and (type(value) is not bool or self._kind is bool)

    def encode(self, value: Any, place: str) -> Any:
        if self.matches(value):
            try:
                return self._write(value)
            except _INVALID as error:
                reject(place, f"cannot encode {describe(value)}: {error}")
        # Another class with the same JSON form, such as a str for a UUID, arrives as the annotated class.
        plain = to_plain(value, place)
        if type(plain) not in self._wire:
            mismatch(value, place, self._expected)
        received = self.decode(plain, place)
        if type(plain) in _NUMBER and self._write is _float and float(received) != plain:
            reject(place, f"{describe(value)} would be rounded to {received!r}")
        if not isinstance(value, str | numbers.Real) and self.native is None:  # such as a date for a datetime
            mismatch(value, place, self._expected)
        return plain

    def decode(self, value: Any, place: str) -> Any:
        if type(value) not in self._wire:
            mismatch(value, place, self._expected)
        try:
            return self._read(value)
        except _INVALID as error:
            reject(place, f"must be {self._expected}, got {describe(value)} ({error!s:.200})")


class _Duration(Scalar):
    def decode(self, value: Any, place: str) -> Any:
        hazards.check_seconds(value, place)
        return super().decode(value, place)


class _Flags(Scalar):
    def decode(self, value: Any, place: str) -> Any:
        try:
            return super().decode(value, place)
        except PayloadError as error:
            raise UnknownChoice(str(error), field=place) if type(value) is int else error from None


class Bytes(Codec):
    """Base64, as in Go and in proto3 JSON."""

    needs_type = True

    def __init__(self, kind: type) -> None:
        self._kind = kind

    def matches(self, value: Any) -> bool:
        return isinstance(value, bytes | bytearray | memoryview)

    def encode(self, value: Any, place: str) -> Any:
        return base64.b64encode(bytes(value)).decode() if self.matches(value) else mismatch(value, place, "bytes")

    def decode(self, value: Any, place: str) -> Any:
        try:
            return self._kind(b"" if value is None else base64.b64decode(value, validate=True))
        except TypeError, ValueError:
            mismatch(value, place, "a Base64 string")


class Choice(Codec):
    """An Enum or a Literal."""

    def __init__(self, choices: Iterable[Any]) -> None:
        pairs = [(to_plain(choice, repr(choice)), choice) for choice in choices]
        self._choices = {self._key(plain): choice for plain, choice in pairs}
        self._kinds = {type(choice) for _, choice in pairs}
        self._wire = {type(plain) for plain, _ in pairs}
        self.needs_type = self._kinds != self._wire
        self._expected = "one of " + ", ".join(repr(plain) for plain, _ in pairs)
        if len(self._choices) < len(pairs):
            raise TypeError(f"two choices have the same JSON form: {self._expected}")

    @staticmethod
    def _key(plain: Any) -> Any:
        return (repr(plain),) if isinstance(plain, bool | list | dict) else plain

    def matches(self, value: Any) -> bool:
        return type(value) in self._kinds

    def encode(self, value: Any, place: str) -> Any:
        plain = to_plain(value, place)
        received = self.decode(plain, place)
        return mismatch(value, place, self._expected) if isinstance(value, enum.Enum) and received != value else plain

    def decode(self, value: Any, place: str) -> Any:
        key = self._key(value)
        if key in self._choices:
            return self._choices[key]
        if type(value) in self._wire:
            raise UnknownChoice(f"{place}: must be {self._expected}, got {describe(value)}", field=place)
        return mismatch(value, place, self._expected)


def _integer(number: float) -> int:
    if int(number) != number:
        raise ValueError("it has a fraction")
    return int(number)


def _float(number: Any) -> float:
    if abs(float(number) - number) > 0:
        raise ValueError("a 64-bit float would round it")
    return float(number)


def _write_date(value: datetime.date) -> str:
    if isinstance(value, datetime.datetime):
        raise ValueError("a date has no time of day; pass its date()")
    return value.isoformat()


def _write_time(value: datetime.time) -> str:
    if value.tzinfo is not None and value.utcoffset() is None:
        raise ValueError("its time zone has no fixed offset; pass the zone separately")
    return value.isoformat()


def _write_timedelta(value: datetime.timedelta) -> float:
    if datetime.timedelta(seconds=value.total_seconds()) != value:
        raise ValueError("it is too long to keep its microseconds")
    return value.total_seconds()


# In a tuple, where freezegun does not replace the classes.
_ISO_8601: tuple[tuple[type, str, _Convert], ...] = (
    (real_class(datetime.datetime), "a date and time such as 2026-01-31T12:00:00Z", lambda value: value.isoformat()),
    (real_class(datetime.date), "a date such as 2026-01-31", _write_date),
    (datetime.time, "a time such as 12:00:00", _write_time),
)


def scalar_codec(kind: Any) -> Codec | None:
    """Returns None if the class is not a scalar."""
    if kind is type(None):
        return Scalar(kind, "null", (kind,), lambda _: None, lambda _: None)
    if issubclass(kind, enum.Flag):
        return _Flags(kind, f"a combination of {kind.__name__} flags", (int,), kind, lambda value: value.value)
    if issubclass(kind, enum.Enum):
        return Choice(kind)
    if issubclass(kind, str):
        return Scalar(kind, "a string", (str,), kind, str.__str__)
    if issubclass(kind, bytes | bytearray):
        return Bytes(kind)
    if issubclass(kind, datetime.timedelta):
        return _Duration(kind, "a number of seconds", _NUMBER, lambda value: kind(seconds=value), _write_timedelta)
    for base, expected, write in _ISO_8601:
        if base in kind.__mro__:
            return Scalar(base, expected, (str,), kind.fromisoformat, write)
    if kind not in _BUILT_IN_NUMBERS and _is_written_as_string(kind):
        return Scalar(kind, f"a {kind.__name__}", (str,), kind, str)
    return _number_codec(kind)


def _is_written_as_string(kind: type) -> bool:
    addresses = (ipaddress.IPv4Address, ipaddress.IPv6Address, ipaddress.IPv4Network, ipaddress.IPv6Network)
    return issubclass(kind, (uuid.UUID, pathlib.PurePath, fractions.Fraction, zoneinfo.ZoneInfo, *addresses))


def _number_codec(kind: Any) -> Codec | None:
    numpy_name = kind.__name__ if kind.__module__ == "numpy" else None
    if kind.__module__ == "numbers" or numpy_name in ("timedelta64", "integer", "floating"):
        return None
    if kind is bool or numpy_name in ("bool", "bool_"):
        return Scalar(kind, "true or false", (bool,), kind, bool)
    make: _Convert = kind
    if kind not in _BUILT_IN_NUMBERS and issubclass(kind, decimal.Decimal):
        return Scalar(kind, "a decimal number", (str, *_NUMBER), lambda value: make(str(value)), str)
    if issubclass(kind, numbers.Integral):
        return Scalar(kind, "an integer", _NUMBER, lambda value: make(_integer(value)), int)
    if issubclass(kind, numbers.Real):
        return Scalar(kind, "a number", _NUMBER, make, _float)
    return None
