"""The interface of a codec, and the errors that all codecs raise."""

from __future__ import annotations

import dataclasses
import datetime
import enum
from collections.abc import Callable
from typing import Any, NoReturn

from penstock.errors import PayloadError, _hidden


class Codec:
    """`place` is the path of the value, such as `payload.items[2]`."""

    native: type | None = None
    """Values of exactly this class are their own JSON form, so callers may skip both methods."""
    needs_type = False
    """Whether a reader without this codec is known to get values of another type."""

    def matches(self, value: Any) -> bool:
        """Whether the value has the annotated class. A union uses this to choose among its members."""
        return True

    def encode(self, value: Any, place: str) -> Any:
        """Returns the input for `untyped.dumps`. Raises PayloadError if `decode` would not restore the value."""
        return value

    def decode(self, value: Any, place: str) -> Any:
        """Converts parsed JSON. Raises PayloadError."""
        return value


Resolver = Callable[[Any], Codec]


@_hidden
class UnknownChoice(PayloadError):
    """A value that an Enum or a Literal lacks. A newer version of the code may have it."""


def reject(place: str, problem: str) -> NoReturn:
    raise PayloadError(f"{place}: {problem}", field=place) from None


def mismatch(value: Any, place: str, expected: str) -> NoReturn:
    reject(place, f"must be {expected}, got {describe(value)}")


def describe(value: Any) -> str:
    try:
        return "null" if value is None else f"{type(value).__name__} {value!r:.60}"
    except ValueError:  # it contains an integer with more digits than Python prints
        return type(value).__name__


def equal(first: Any, second: Any) -> bool:
    """Like ==, but NumPy arrays compare as a whole. A container of arrays is unequal, so its items are compared."""
    try:
        result = first == second
    except ValueError:
        return False
    return result is True or (hasattr(result, "all") and bool(result.all()))


def require_same(sent: Any, received: Any, place: str, remedy: str) -> None:
    """Raises a PayloadError that names the innermost field that differs."""
    if type(sent) is type(received):
        if equal(sent, received):
            return
        before, after = parts_of(sent), parts_of(received)
        if before is not None and after is not None and before.keys() == after.keys():
            for key, part in before.items():
                step = f"[{key}]" if isinstance(sent, list | tuple) else f".{key}"
                require_same(part, after[key], place + step, remedy)
            return
        by_identity = not any("__eq__" in vars(base) for base in type(sent).__mro__[:-1])
        if (by_identity and not isinstance(sent, enum.Enum)) or repr(sent) == repr(received) == "Decimal('NaN')":
            return
    if hasattr(sent, "get_secret_value"):
        reject(place, "a secret would arrive masked; pass a reference to it, or add a serializer that reveals it")
    if isinstance(sent, datetime.datetime) and isinstance(received, datetime.datetime):
        # During a daylight saving time change, the same instant in two time zones compares as unequal.
        same = sent.isoformat() == received.isoformat()
    else:
        same = equal(sent, received)
    if not same:
        reject(place, f"{describe(sent)} would arrive as {describe(received)}; {remedy}")


def parts_of(value: Any) -> dict[Any, Any] | None:
    if isinstance(value, dict):
        return value
    if isinstance(value, list | tuple):
        return dict(enumerate(value))
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}
    if hasattr(type(value), "model_fields"):
        return {name: getattr(value, name, None) for name in type(value).model_fields} | (value.model_extra or {})
    return None
