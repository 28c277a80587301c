"""Writes JSON. Values that no annotation describes are encoded according to their class."""

from __future__ import annotations

import contextlib
import dataclasses
import datetime
import enum
import json
import math
import re
import sys
from collections import OrderedDict, deque
from collections.abc import Callable, Iterable, Mapping
from typing import Any, NoReturn

from google.protobuf.message import Message

from penstock._codecs.base import reject
lazy from penstock._codecs import resolve
lazy from penstock._codecs.plain import is_plain

_MAX_DEPTH = 100
# How the json module writes a key that is not a str. Only such a key can collide with another.
_CONVERTED_KEY = re.compile(r'"(?:[-0-9][-+.0-9e]*|true|false|null)":')


def dumps(value: Any, place: str) -> bytes:
    try:
        text = _encode(value)
        if _CONVERTED_KEY.search(text):
            _check_keys(text)
        return text.encode()
    except TypeError, ValueError, RecursionError:
        pass  # The slower path converts dict keys, or finds the field to report.
    plain = to_plain(value, place)
    try:
        return _encode(plain).encode()
    except ValueError as error:
        reject(place, str(error))


def dumps_if_plain(value: Any) -> bytes | None:
    """Like `dumps`, but returns None if it may have to convert a value or a key."""
    try:
        text = _encode(value, _refuse)
        return None if _CONVERTED_KEY.search(text) and not is_plain(value) else text.encode()
    except TypeError, ValueError, RecursionError:
        return None


def _refuse(value: Any) -> NoReturn:
    raise TypeError


def to_plain(value: Any, place: str, *, sort: bool = False, parents: tuple[int, ...] = ()) -> Any:
    """Returns what a JSON parser would read.

    An OrderedDict keeps its class and order. With `sort`, the keys of every other dict are sorted.
    """
    if value is None or isinstance(value, bool):
        return value
    if isinstance(value, int):
        return int(value)
    if isinstance(value, float):
        return float(value) if math.isfinite(value) else reject(place, f"JSON has no {value}: use None or a str")
    if isinstance(value, str):
        try:
            return value.encode().decode()
        except UnicodeEncodeError:
            reject(place, "the string has an unpaired surrogate, which UTF-8 cannot encode")
    if id(value) in parents:
        reject(place, "it contains itself")
    if len(parents) > _MAX_DEPTH:
        reject(place, "it is nested too deeply")
    parents = (*parents, id(value))
    if isinstance(value, list | tuple):
        return [to_plain(item, f"{place}[{index}]", sort=sort, parents=parents) for index, item in enumerate(value)]
    if isinstance(value, dict):
        plain = {
            key_text(key, place): to_plain(item, f"{place}.{key}", sort=sort, parents=parents)
            for key, item in value.items()
        }
        if isinstance(value, OrderedDict):
            plain = OrderedDict(plain)
        elif sort:
            plain = dict(sorted(plain.items()))
        return plain if len(plain) == len(value) else reject(place, "two of its keys are the same string in JSON")
    return to_plain(_by_class(value, place), place, sort=sort, parents=parents)


def to_list(items: Iterable[Any]) -> list[Any]:
    """Sorts a set, whose order would otherwise vary between processes and change the cache key."""
    if not isinstance(items, set | frozenset):
        return list(items)
    return sorted(items) if set(map(type, items)) in ({int}, {str}) else sorted(items, key=_sort_key)


def _sort_key(item: Any) -> str:
    """The repr of a nested set, or one with an address, differs between equal values."""
    text = repr(item)
    if "frozenset(" in text or " at 0x" in text:
        with contextlib.suppress(TypeError):  # the item's codec decides whether it can be encoded
            return repr(to_plain(item, "", sort=True))
    return text


def key_text(key: Any, place: str) -> str:
    plain = to_plain(key, place)
    if isinstance(plain, list | dict):
        reject(place, f"its key {key!r:.60} must be a string or a number in JSON")
    return plain if isinstance(plain, str) else json.dumps(plain)


def _by_class(value: Any, place: str = "") -> Any:
    kind = type(value)
    for base in kind.__mro__ if resolve.registered else ():
        if base in resolve.registered:
            return resolve.registered[base].encode(value, place)
    if dataclasses.is_dataclass(kind):
        try:
            return resolve.codec_for(kind).encode(value, place)
        except TypeError, RecursionError:  # The receiver may use another class, so the annotations are not binding.
            return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, datetime.datetime) and value.utcoffset() is None:
        reject(
            place,
            "a datetime without a time zone is local time in JavaScript and invalid in Go; give it one, as in "
            "datetime.now(UTC), or annotate it as a datetime",
        )
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, set | frozenset | deque):
        return to_list(value)
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, getattr(sys.modules.get("django.utils.functional"), "Promise", ())) and hasattr(
        kind, "encode"
    ):
        return str(value)  # a lazy string, such as a translation
    if isinstance(value, bytes | bytearray | memoryview):
        reject(place, "bytes need a parameter or field that is annotated as bytes; otherwise send a Base64 str")
    if isinstance(value, Message):
        reject(place, "a Protobuf message must be the whole payload; otherwise use json_format.MessageToDict")
    try:
        codec = resolve.codec_for(kind) if kind is not object else None
    except TypeError:
        codec = None
    if codec is None:
        reject(place, f"{kind.__qualname__} has no JSON form; use a dataclass, or call penstock.register_codec")
    return codec.encode(value, place)


def _require_unique_keys(pairs: list[tuple[str, Any]]) -> None:
    if len(dict(pairs)) < len(pairs):
        raise ValueError("duplicate key")


_check_keys = json.JSONDecoder(object_pairs_hook=_require_unique_keys).raw_decode
_make_encoder = getattr(json.encoder, "c_make_encoder", None)


def _encode(value: Any, convert: Callable[[Any], Any] = _by_class) -> str:
    if _make_encoder is None:
        return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=convert)
    # What `json.dumps` does in CPython, without the setup that dominates for small payloads.
    encode = _make_encoder({}, convert, json.encoder.encode_basestring, None, ":", ",", False, False, False)
    return "".join(encode(value, 0))
