"""Describes an exception and the objects that it refers to in JSON, for `error_restore`.

Scalars and lists stand for themselves. Every other value is an object with a `kind`.
"""

from __future__ import annotations

import base64
import contextlib
import datetime
import decimal
import enum
import json
import pathlib
import re
import types
import uuid
from collections import deque
from collections.abc import Iterable, Mapping
from typing import Any

from penstock._outcome import clean_middle
from penstock._workflows.http_body import copy_body

OMITTED = {"kind": "omitted"}
TEXT_TYPES: dict[str, Any] = {
    "datetime": datetime.datetime,
    "date": datetime.date,
    "time": datetime.time,
    "decimal": decimal.Decimal,
    "uuid": uuid.UUID,
    "path": pathlib.Path,
}
DESCRIPTORS = (types.MemberDescriptorType, types.GetSetDescriptorType)

_SECRET_HEADER = re.compile(r"(proxy-)?authorization|(set-)?cookie|(.*-)?api-?key|.*-(token|secret)", re.IGNORECASE)
_SECRET_FIELD = re.compile(r"(.*_)?(password|passwd|secret|secret_key|api_key|token|userinfo)", re.IGNORECASE)
# Attributes of responses and requests that lead to connections and their credentials.
_PLUMBING = re.compile(r"_?(auth|client|connection|cookies|credentials|extensions|pool|raw|session|stream)")
# The depth, and the share of the size limit for one string or collection. Each is tried until the state fits.
_LEVELS = ((16, 1), (12, 8), (8, 64), (5, 256), (2, 256))


class _TooLarge(Exception):
    pass


def class_name(cls: type) -> str:
    return f"{cls.__module__}:{cls.__qualname__}".removeprefix("builtins:").replace("__mp_main__:", "__main__:")


def message_of(error: BaseException) -> str:
    try:
        return str(error)
    except Exception:  # the application's __str__ is faulty
        return f"<unprintable {type(error).__qualname__}>"


def blank(cls: Any, *args: Any) -> Any:
    """Creates an instance without running any constructor that is written in Python."""
    native = cls
    while native.__module__ != "builtins":
        native = native.__base__
    return native.__new__(cls, *args)


def capture(error: BaseException, size_max: int) -> bytes:
    for depth, share in _LEVELS:
        with contextlib.suppress(_TooLarge, RecursionError):
            writer = _Writer(size_max, size_max // share)
            state = {"python": writer.error(error, depth), "truncated": share > 1 or writer.truncated}
            if len(data := json.dumps(state, separators=(",", ":")).encode()) <= size_max:
                return data
    return b'{"truncated":true}'


class _Writer:
    def __init__(self, size_max: int, part_max: int) -> None:
        self._values_left = size_max // 8
        self._part_max = part_max
        self._path: list[Any] = []
        self._object_depth = 0
        self.truncated = False

    def error(self, error: Any, depth: int) -> dict[str, Any]:
        state = {"kind": "error", "classes": _classes(error), "text": clean_middle(message_of(error), self._part_max)}
        fields = _fields(error) | _reduced_fields(error)
        if isinstance(error, AttributeError):
            fields.pop("obj", None)  # any object at all, such as the settings
        parts = {"args": list(error.args), "cause": error.__cause__}
        if error.__context__ is not error.__cause__:
            parts["context"] = error.__context__
        if isinstance(error, BaseExceptionGroup):
            parts["args"] = [fields.pop("message"), list(fields.pop("exceptions"))]
        elif class_name(type(error)) == "pydantic_core._pydantic_core:ValidationError":
            parts["validation"] = [fields.pop("title", ""), error.errors()]
        elif "urllib.error:HTTPError" in state["classes"]:
            parts["body"] = copy_body(error)
            self.truncated |= parts["body"] is None
        written = {name: self._value(part, depth) for name, part in parts.items()}
        return {**state, **written, "fields": self._named(fields.items(), depth - 1)}

    def _value(self, value: Any, depth: int) -> Any:
        self._values_left -= 1
        if self._values_left < 0:
            raise _TooLarge
        if value is None or type(value) in (bool, int, float):
            return value
        if type(value) is str:
            return self._cut(value, 1)
        if depth <= 0 or any(value is each for each in self._path):
            return OMITTED
        self._path.append(value)
        try:
            return self._composite(value, depth - 1)
        except _TooLarge:
            raise
        except Exception:  # an object that cannot be inspected must not replace the step's error
            return OMITTED
        finally:
            self._path.pop()

    def _composite(self, value: Any, depth: int) -> Any:
        cls = type(value)  # isinstance would evaluate a lazy proxy
        if issubclass(cls, BaseException):
            return self.error(value, depth)
        if issubclass(cls, enum.Enum):
            return {"kind": "enum", "classes": [class_name(cls)], "value": self._value(value.value, 2)}
        if issubclass(cls, bytes | bytearray):
            return {"kind": "bytes", "value": base64.b64encode(self._cut(value, 1)).decode()}
        if issubclass(cls, datetime.timedelta):
            return {"kind": "timedelta", "value": [value.days, value.seconds, value.microseconds]}
        for kind, base in TEXT_TYPES.items():
            if issubclass(cls, base):
                return {"kind": kind, "value": str(value)}
        if issubclass(cls, list | deque):
            return self._items(value, depth)
        if callable(value) or issubclass(cls, types.ModuleType | types.TracebackType | types.FrameType):
            return OMITTED
        return self._object(value, depth)

    def _object(self, value: Any, depth: int) -> Any:
        cls, state = type(value), dict[str, Any]()
        if issubclass(cls, dict) or (issubclass(cls, Mapping) and not hasattr(value, "__dict__")):
            state = {"kind": "dict", "value": self._named(self._cut(list(value.items()), 16), depth)}
        for base in (tuple, set, frozenset):
            if issubclass(cls, base):
                state = {"kind": base.__name__, "value": self._items(value, depth)}
        for scalar in (str, int, float):
            if issubclass(cls, scalar):
                state = {"kind": scalar.__name__, "value": self._value(scalar(value), depth)}
        if cls.__module__ in ("builtins", "collections"):
            return state or OMITTED
        self._object_depth += 1
        try:
            fields = self._named((each for each in _fields(value).items() if not _is_plumbing(*each)), depth)
        finally:
            self._object_depth -= 1
        return {"kind": "object", **state, "classes": [class_name(cls)], "fields": fields}

    def _items(self, values: Iterable[Any], depth: int) -> list[Any]:
        items = self._cut(list(values), 16)
        if isinstance(values, tuple) and len(items) in (2, 3):  # perhaps a header
            items[-1] = self._redact(items[0], items[-1])
        return [self._value(item, depth) for item in items]

    def _named(self, pairs: Iterable[tuple[Any, Any]], depth: int) -> list[list[Any]]:
        written = ([self._value(key, depth), self._value(self._redact(key, value), depth)] for key, value in pairs)
        return [pair for pair in written if OMITTED not in pair]

    def _redact(self, key: Any, value: Any) -> Any:
        name = key.decode("latin-1") if type(key) is bytes else key
        if not issubclass(type(name), str) or type(value) not in (str, bytes) or not value:
            return value
        # In the error's own data, a key such as "password" more likely names an invalid field.
        if _SECRET_HEADER.fullmatch(name) or (self._object_depth and _SECRET_FIELD.fullmatch(name)):
            return "[redacted]" if type(value) is str else b"[redacted]"
        return value

    def _cut(self, sequence: Any, item_size: int) -> Any:
        self.truncated |= len(sequence) * item_size > self._part_max
        return sequence[: self._part_max // item_size]


def _is_plumbing(name: str, value: Any) -> bool:
    return type(value) not in (type(None), bool, int, str, bytes) and bool(_PLUMBING.fullmatch(name))


def _classes(error: BaseException) -> list[str]:
    return [class_name(cls) for cls in type(error).__mro__[:-1]]


def _fields(value: Any) -> dict[str, Any]:
    """Instance attributes, slots and native attributes such as `errno`."""
    fields = {}
    for cls in type(value).__mro__:
        for name, member in vars(cls).items():
            if type(member) in DESCRIPTORS and cls not in (BaseException, object, int, float):
                with contextlib.suppress(Exception):  # it is unset
                    fields[name] = member.__get__(value)
                if name == "__weakref__" or (cls.__module__ == "builtins" and fields.get(name) is None):
                    fields.pop(name, None)
    fields.pop("__dict__", None)
    return fields | dict(getattr(value, "__dict__", {}))


def _reduced_fields(error: BaseException) -> dict[str, Any]:
    """Errors such as psycopg's convert native handles to plain data for pickling, and change themselves in doing so."""
    if isinstance(type(error).__reduce__, types.FunctionType) and not hasattr(type(error), "__del__"):
        with contextlib.suppress(Exception):  # it offers no such state
            clone = blank(type(error))
            vars(clone).update(vars(error))
            return {name: value for name, value in clone.__reduce__()[2].items() if name in vars(error)}
    return {}
