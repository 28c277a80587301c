"""Codecs of lists, sets, tuples and dicts. Go writes an empty slice or map as null, so null decodes as empty."""

from __future__ import annotations

import json
from collections import OrderedDict
from collections.abc import Iterable, Mapping
from typing import Any

from penstock._codecs.base import Codec, mismatch, parts_of, reject, require_same
from penstock._codecs.plain import ANY, is_plain, require_string_key
from penstock._codecs.untyped import key_text, to_list, to_plain
from penstock.errors import PayloadError


def _need_no_conversion(values: Iterable[Any], codec: Codec) -> bool:
    return codec is ANY or (codec.native is not None and set(map(type, values)) <= {codec.native})


class Array(Codec):
    def __init__(self, annotated: type, concrete: type, item: Codec) -> None:
        self.needs_type = item.needs_type or concrete not in (list, tuple)
        self._annotated = annotated
        self._concrete = concrete
        self._item = item

    def matches(self, value: Any) -> bool:
        return isinstance(value, self._annotated)

    def encode(self, value: Any, place: str) -> Any:
        if type(value) is not list:
            if isinstance(value, str | bytes | bytearray | Mapping) or not isinstance(value, Iterable):
                mismatch(value, place, "an array")
            value = to_list(value)
        if not (is_plain(value) if self._item is ANY else _need_no_conversion(value, self._item)):
            value = [self._item.encode(item, f"{place}[{index}]") for index, item in enumerate(value)]
        if self._concrete in (set, frozenset):
            plain = value if self._item.native in (str, int) else to_plain(value, place)
            if len(self.decode(plain, place)) < len(value):
                reject(place, "two of its items are equal, and a set would keep only one")
        return value

    def decode(self, value: Any, place: str) -> Any:
        if not isinstance(value, list):
            return self._concrete() if value is None else mismatch(value, place, "an array")
        if not _need_no_conversion(value, self._item):
            value = [self._item.decode(item, f"{place}[{index}]") for index, item in enumerate(value)]
        try:
            return value if self._concrete is list else self._concrete(value)
        except TypeError as error:
            reject(place, f"{error}; annotate the items of the set")


class FixedTuple(Codec):
    def __init__(self, items: list[Codec]) -> None:
        self.needs_type = any(item.needs_type for item in items)
        self._items = items

    def matches(self, value: Any) -> bool:
        return isinstance(value, tuple)

    def _check_length(self, value: Any, place: str) -> None:
        if not isinstance(value, list | tuple) or len(value) != len(self._items):
            mismatch(value, place, f"an array of {len(self._items)}")

    def encode(self, value: Any, place: str) -> Any:
        self._check_length(value, place)
        return [codec.encode(value[index], f"{place}[{index}]") for index, codec in enumerate(self._items)]

    def decode(self, value: Any, place: str) -> Any:
        self._check_length(value, place)
        return tuple(codec.decode(value[index], f"{place}[{index}]") for index, codec in enumerate(self._items))


class Dictionary(Codec):
    def __init__(self, concrete: type, key: Codec, item: Codec) -> None:
        self.needs_type = item.needs_type or concrete is not dict or not (key is ANY or key.native is str)
        self._is_untyped = key is ANY or item is ANY
        self._concrete = concrete
        self._key = key
        self._item = item

    def matches(self, value: Any) -> bool:
        return isinstance(value, Mapping)

    def _is_plain(self, value: Mapping[Any, Any]) -> bool:
        plain_keys = self._key is ANY or (self._key.native is str and _need_no_conversion(value, self._key))
        return plain_keys and _need_no_conversion(value.values(), self._item)

    def encode(self, value: Any, place: str) -> Any:
        if type(value) is not dict and not isinstance(value, Mapping):
            plain = to_plain(value, place)
            if self._item is ANY and isinstance(plain, dict):
                ANY.encode(parts_of(value), place)
            value = plain if isinstance(plain, dict) else mismatch(value, place, "an object")
        if self._is_plain(value) and (not self._is_untyped or is_plain(value)):
            return value
        encoded = {
            self._encode_key(key, place): self._item.encode(item, f"{place}.{key}") for key, item in value.items()
        }
        if isinstance(value, OrderedDict):  # a cached task keeps its order
            encoded = OrderedDict(encoded)
        return encoded if len(encoded) == len(value) else reject(place, "two of its keys are the same string in JSON")

    def _encode_key(self, key: Any, place: str) -> str:
        if type(key) is self._key.native and type(key) in (str, int):
            return str(key)
        if self._key is ANY:
            require_string_key(key, place)
            return str(key)
        typed = self._key.matches(key)
        text = key_text(self._key.encode(key, place) if typed else key, place)
        received = self._decode_key(text, place)
        if typed:
            require_same(key, received, place, "JSON keys are strings, so use one type of key")
        return text

    def decode(self, value: Any, place: str) -> Any:
        if not isinstance(value, dict):
            return self._concrete() if value is None else mismatch(value, place, "an object")
        if not self._is_plain(value):
            value = {
                self._decode_key(key, place): self._item.decode(item, f"{place}.{key}") for key, item in value.items()
            }
        return value if self._concrete is dict else self._concrete(value)

    def _decode_key(self, text: str, place: str) -> Any:
        try:
            return self._key.decode(text, place)
        except PayloadError as error:
            try:
                parsed = int(text) if text.lstrip("-").isdigit() else json.loads(text)
            except ValueError:
                raise error from None
        return self._key.decode(parsed, place)
