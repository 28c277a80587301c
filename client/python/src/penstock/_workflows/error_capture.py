"""Describes an exception in JSON, for `error_restore`.

Only its class, message, causes, scalar attributes, and a response's status and body are stored. Any other object, such as a
request, may hold the worker's credentials. JSON scalars and lists stand for themselves, and other values have a `kind`.
"""

from __future__ import annotations

import base64
import contextlib
import datetime
import decimal
import enum
import json
import pathlib
import types
import uuid
from typing import Any

from penstock._clock import real_class
from penstock._outcome import clean_middle
from penstock._workflows.http_body import copy_body

OMITTED = {"kind": "omitted"}
TEXT_TYPES: dict[str, Any] = {
    "datetime": real_class(datetime.datetime),
    "date": real_class(datetime.date),
    "time": datetime.time,
    "decimal": decimal.Decimal,
    "uuid": uuid.UUID,
    "path": pathlib.Path,
}
DESCRIPTORS = (types.MemberDescriptorType, types.GetSetDescriptorType)

_DEPTH_MAX = 16
# The shares of the size limit for one value. Each is tried until the state fits.
_SHARES = (1, 8, 256)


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
    for share in _SHARES:
        writer = _Writer(size_max // share)
        with contextlib.suppress(RecursionError):
            state = {"python": writer.error(error), "truncated": writer.truncated}
            if len(data := json.dumps(state, separators=(",", ":")).encode()) <= size_max:
                return data
    return b'{"truncated":true}'


class _Writer:
    def __init__(self, part_max: int) -> None:
        self._part_max = part_max
        self._seen: set[int] = set()
        self.truncated = False

    def error(self, error: Any, depth: int = 0) -> Any:
        if error is None or id(error) in self._seen or depth > _DEPTH_MAX:
            return None
        self._seen.add(id(error))
        classes = [class_name(cls) for cls in type(error).__mro__[:-1]]
        text = clean_middle(message_of(error), self._part_max)
        state: dict[str, Any] = {"kind": "error", "classes": classes, "text": text}
        fields = _fields(error)
        if isinstance(error, BaseExceptionGroup):
            members = [self.error(each, depth + 1) for each in fields.pop("exceptions")]
            state["args"] = [fields.pop("message"), [each for each in members if each]]
        else:
            state["args"] = [self._attribute(each, depth) for each in error.args]
        if classes[0] == "pydantic_core._pydantic_core:ValidationError":
            details = [{**each, "input": None} for each in json.loads(error.json(include_input=False))]
            state["validation"] = [fields.pop("title", ""), self._json(details)]
        elif "urllib.error:HTTPError" in classes:
            body = copy_body(error)
            state["body"] = self._scalar(body)
            self.truncated |= body is None
            fields |= {"url": "", "filename": ""}  # the query may hold a key
        state["cause"] = self.error(error.__cause__, depth + 1)
        state["context"] = self.error(error.__context__, depth + 1)
        written = {name: self._scalar(value) for name, value in fields.items()}
        for name in ("response", "body"):
            if written.get(name) == OMITTED:
                with contextlib.suppress(Exception):  # an unreadable response must not replace the step's error
                    written[name] = self._response(fields[name])
        state["omitted"] = [name for name, value in written.items() if value == OMITTED and name[:1] != "_"]
        return {**state, "fields": [[name, value] for name, value in written.items() if value != OMITTED]}

    def _attribute(self, value: Any, depth: int) -> Any:
        return self.error(value, depth + 1) if issubclass(type(value), BaseException) else self._scalar(value)

    def _scalar(self, value: Any) -> Any:
        cls = type(value)  # isinstance would evaluate a lazy proxy
        if value is None or cls in (bool, int, float):
            return value
        if issubclass(cls, enum.Enum):
            return {"kind": "enum", "classes": [class_name(cls)], "value": self._scalar(value.value)}
        if issubclass(cls, str):
            return self._cut(str(value))
        if issubclass(cls, bytes | bytearray):
            return {"kind": "bytes", "value": base64.b64encode(self._cut(value)).decode()}
        if issubclass(cls, datetime.timedelta):
            return {"kind": "timedelta", "value": [value.days, value.seconds, value.microseconds]}
        kind = next((kind for kind, base in TEXT_TYPES.items() if issubclass(cls, base)), None)
        return {"kind": kind, "value": str(value)} if kind else OMITTED

    def _response(self, response: Any) -> Any:
        if type(response) is dict and "ResponseMetadata" in response:  # botocore, which includes the headers there
            status = response["ResponseMetadata"].get("HTTPStatusCode")
            return self._json(response | {"ResponseMetadata": {"HTTPStatusCode": status}})
        if type(response) in (dict, list):
            return self._json(response)
        status = getattr(response, "status_code", None) or response.status
        body = b""
        with contextlib.suppress(Exception):  # a stream that has not been read
            body = response.content if hasattr(response, "content") else response.data
        return {"kind": "response", "value": [int(status), self._scalar(body if type(body) is bytes else b"")]}

    def _json(self, value: Any) -> Any:
        if type(value) is list:
            return [self._json(item) for item in self._cut(value)]
        if type(value) is dict:
            pairs = self._cut(list(value.items()))
            return {"kind": "dict", "value": [[self._scalar(key), self._json(item)] for key, item in pairs]}
        return self._scalar(value)

    def _cut(self, sequence: Any) -> Any:
        self.truncated |= len(sequence) > self._part_max
        return sequence[: self._part_max]


def _fields(value: Any) -> dict[str, Any]:
    """Attributes, slots and native attributes such as `errno`."""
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
