"""Codecs of unions. JSON has no type tags, so a value is accepted only if the decoder would choose its member."""

from __future__ import annotations

import dataclasses
import datetime
from typing import Annotated, Any, get_origin

from penstock._codecs import hazards
from penstock._codecs.base import Codec, Resolver, UnknownChoice, describe, reject, require_same
from penstock._codecs.untyped import to_plain
from penstock.errors import PayloadError

_AMBIGUOUS = "the union is ambiguous in JSON, so use one type, or classes with a Literal field that tells them apart"


class Nullable(Codec):
    def __init__(self, inner: Codec) -> None:
        self.native = inner.native
        self.needs_type = inner.needs_type
        self._inner = inner

    def matches(self, value: Any) -> bool:
        return value is None or self._inner.matches(value)

    def encode(self, value: Any, place: str) -> Any:
        if value is None:
            return None
        encoded = self._inner.encode(value, place)
        return reject(place, f"{describe(value)} would arrive as None; {_AMBIGUOUS}") if encoded is None else encoded

    def decode(self, value: Any, place: str) -> Any:
        return None if value is None else self._inner.decode(value, place)


class OneOf(Codec):
    def __init__(self, members: list[Any], resolve: Resolver) -> None:
        kinds = [member.__origin__ if get_origin(member) is Annotated else member for member in members]
        codecs = list(zip(kinds, map(resolve, members), strict=True))
        if datetime.date in kinds and datetime.datetime in kinds:  # a datetime would also accept a date
            codecs.insert(kinds.index(datetime.datetime), codecs[kinds.index(datetime.date)])
        self._fields = {codec: _field_names(get_origin(kind) or kind) for kind, codec in codecs}
        self.needs_type = any(codec.needs_type for codec in self._fields)
        self._several_records = sum(map(bool, self._fields.values())) > 1
        self._numbers = {
            kind: codec for kind, codec in codecs if kind in (int, float) and int in kinds and float in kinds
        }

    def matches(self, value: Any) -> bool:
        return any(codec.matches(value) for codec in self._fields)

    def encode(self, value: Any, place: str) -> Any:
        errors = []
        for codec in [codec for codec in self._fields if codec.matches(value)] or self._fields:
            try:
                plain = to_plain(codec.encode(value, place), place)
                chosen, received = self._choose(plain, place)
                if chosen is not codec:
                    if not chosen.matches(value):
                        reject(place, f"{describe(value)} would arrive as {describe(received)}; {_AMBIGUOUS}")
                    require_same(value, received, place, _AMBIGUOUS)
                return plain
            except PayloadError as error:
                errors.append(error)
        raise _deepest(errors)

    def decode(self, value: Any, place: str) -> Any:
        return self._choose(value, place)[1]

    def _choose(self, value: Any, place: str) -> tuple[Codec, Any]:
        codecs = list(self._fields)
        if type(value) in self._numbers:
            codecs.insert(0, self._numbers[type(value)])
        elif value is None:  # a list would also accept null
            codecs.sort(key=lambda codec: not codec.matches(None))
        elif self._several_records and isinstance(value, dict):
            # Unknown fields are ignored, so a class with fewer fields also fits, and would lose the others.
            keys = value.keys()
            codecs.sort(key=lambda codec: (len(keys - self._fields[codec]), keys != self._fields[codec]))
        errors = []
        dropped = hazards.dropped_fields.get()
        count = len(dropped or ())
        for codec in codecs:
            try:
                return codec, codec.decode(value, place)
            except PayloadError as error:
                if dropped:
                    del dropped[count:]
                errors.append(error)
        raise _deepest(errors)


def _deepest(errors: list[PayloadError]) -> PayloadError:
    return max(errors, key=lambda error: (len(error.field or ""), isinstance(error, UnknownChoice)))


def _field_names(kind: Any) -> set[str]:
    if dataclasses.is_dataclass(kind):
        return {field.name for field in dataclasses.fields(kind)}
    if hasattr(kind, "__required_keys__"):
        return set(kind.__required_keys__ | kind.__optional_keys__)
    return {field.alias or name for name, field in getattr(kind, "model_fields", {}).items()}
