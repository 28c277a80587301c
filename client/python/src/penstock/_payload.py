"""Payloads and results: bytes as they are, Protobuf messages, and all else as JSON."""

from __future__ import annotations

import dataclasses
import datetime
import decimal
import enum
import json
import uuid
from collections.abc import Callable, Mapping
from typing import Any

from google.protobuf.message import DecodeError, Message

from penstock._typed import convert
from penstock.errors import PayloadError

JSON = "application/json"
PROTOBUF = "application/x-protobuf"
BYTES = "application/octet-stream"


def encode(value: Any, what: str = "payload") -> tuple[bytes, str]:
    """The bytes, and their content type."""
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value), BYTES
    if isinstance(value, Message):
        return value.SerializeToString(), PROTOBUF
    return encode_json(value, what), JSON


def encode_json(value: Any, what: str = "payload") -> bytes:
    try:
        return _encode(value).encode()
    except (TypeError, ValueError, RecursionError) as error:
        place, problem = _find_problem(value, what, ())
        raise PayloadError(f"{place}: {problem or error}", field=place) from None


def decode(data: bytes, content_type: str, wanted: Any = Any, what: str = "payload") -> Any:
    """The value as `wanted`, a type or annotation, says; for Any as the content type says."""
    if wanted is bytes:
        return data
    if isinstance(wanted, type) and issubclass(wanted, Message):
        try:
            return wanted.FromString(data)
        except DecodeError:
            raise PayloadError(f"{what} is not a {wanted.DESCRIPTOR.full_name}", field=what) from None
    if wanted is Any:
        if not data:
            return None
        if not _is_json(content_type):
            return data.decode(errors="replace") if content_type.startswith("text/") else data
    if not data:
        return convert(None, wanted, what)
    if wanted is str and not _is_json(content_type):
        try:
            return data.decode()
        except UnicodeDecodeError:
            raise PayloadError(f"{what} is not a text in UTF-8", field=what) from None
    value = decode_json(data, what)
    return value if wanted is Any else convert(value, wanted, what)


def _is_json(content_type: str) -> bool:
    return content_type == JSON or content_type.partition(";")[0].rstrip().endswith(("/json", "+json"))


_decode = json.JSONDecoder().raw_decode


def decode_json(data: bytes, what: str = "payload") -> Any:
    try:
        text = data.decode()
        try:
            value, end = _decode(text)
        except ValueError:
            end = -1
        # json.loads has more patience, with spaces around the value for instance, and takes three times as long.
        return value if end == len(text) else json.loads(text)
    except ValueError as error:
        raise PayloadError(f"{what} is not JSON: {error}", field=what) from None


def _plain(value: Any) -> Any:
    """What JSON has for a value that Python's encoder does not know."""
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, datetime.datetime | datetime.date | datetime.time):
        return value.isoformat()
    if isinstance(value, datetime.timedelta):
        return value.total_seconds()
    if isinstance(value, uuid.UUID | decimal.Decimal):
        return str(value)
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, set | frozenset):
        return list(value)
    if isinstance(value, Mapping):
        return dict(value)
    dump = getattr(value, "model_dump", None)  # a model of Pydantic
    if callable(dump) and not isinstance(value, type):
        return dump(mode="json")
    if isinstance(value, bytes | bytearray | memoryview):
        raise TypeError("bytes are no JSON: send them alone, or as a str of Base64")
    if isinstance(value, Message):
        raise TypeError(
            "a Protobuf message is no JSON: send it alone, or google.protobuf.json_format.MessageToDict(it)"
        )
    raise TypeError(f"{type(value).__qualname__} is no JSON: use dict, list, str, numbers, bool, None or a dataclass")


_encode: Callable[[Any], str] = json.JSONEncoder(
    ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_plain
).encode


def _find_problem(value: Any, place: str, above: tuple[int, ...]) -> tuple[str, str]:
    """The place of what cannot be written, and what is wrong with it. Only called when something is."""
    if id(value) in above:
        return place, "it contains itself"
    if len(above) > 100:
        return place, "it is nested too deeply"
    above = (*above, id(value))
    if isinstance(value, dict):
        for key, item in value.items():
            if not isinstance(key, str | int | float | None):
                return place, f"its key {key!r} must be a str, not {type(key).__qualname__}"
            found = _find_problem(item, f"{place}.{key}", above)
            if found[1]:
                return found
        return place, ""
    if isinstance(value, list | tuple):
        for index, item in enumerate(value):
            found = _find_problem(item, f"{place}[{index}]", above)
            if found[1]:
                return found
        return place, ""
    if isinstance(value, float) and (value != value or value in (float("inf"), float("-inf"))):
        return place, f"JSON has no {value}: use None or a str"
    if isinstance(value, str):
        try:
            value.encode()
        except UnicodeEncodeError:
            return place, "the text has half of a surrogate pair, which UTF-8 does not have"
    if value is None or isinstance(value, str | int | float):
        return place, ""
    try:
        plain = _plain(value)
    except TypeError as error:
        return place, str(error)
    return _find_problem(plain, place, above)
