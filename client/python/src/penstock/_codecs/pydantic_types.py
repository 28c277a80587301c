"""The codec of Pydantic's models, dataclasses and field types. Imported only when an annotation has one."""

from __future__ import annotations

import contextlib
from typing import Any, get_origin

import pydantic
import pydantic_core

from penstock._codecs.base import Codec, UnknownChoice, equal, reject, require_same
from penstock._codecs.pydantic_hazards import compare
from penstock._codecs.pydantic_sets import sort_sets
from penstock._codecs.untyped import to_plain
from penstock._payload import decode_json
from penstock.errors import PayloadError

# Tried in order. The second omits computed fields; the third is for aliases that apply in one direction only.
_WRITE: tuple[dict[str, Any], ...] = (
    {"by_alias": True},
    {"by_alias": True, "round_trip": True},
    {"by_alias": False, "round_trip": True},
)
_UNKNOWN_CHOICES = ("enum", "literal_error", "union_tag_invalid")
_REMEDY = "annotate its exact type, and check the model's serializers, validators and excluded fields"


class Pydantic(Codec):
    """Validators and serializers can do anything, so every encoded value is decoded again and compared."""

    needs_type = True

    def __init__(self, annotation: Any) -> None:
        self._kind = get_origin(annotation) or annotation
        self._is_model = issubclass(self._kind, pydantic.BaseModel)
        self._adapter = pydantic.TypeAdapter(annotation)

    def matches(self, value: Any) -> bool:
        return isinstance(value, self._kind)

    def encode(self, value: Any, place: str) -> Any:
        if type(value) is not self._kind and not self.matches(
            value
        ):  # such as a str for EmailStr, or a dict for a model
            plain = to_plain(value, place)
            received = self.decode(plain, place)
            if isinstance(value, pydantic.BaseModel) and value != received:
                require_same(value, received, place, _REMEDY)
            return plain
        errors = []
        for options in _WRITE:
            try:
                data = self._adapter.dump_json(value, warnings=False, **options)
            except ValueError as error:
                reject(place, str(error))
            try:
                received = self._validate(data, place)
                if not (self._is_model and _same_model(value, received)):
                    require_same(value, received, place, _REMEDY)
                return self._with_sorted_sets(value, data, received)
            except PayloadError as error:
                errors.append(error)
        raise errors[-1]

    def _with_sorted_sets(self, value: Any, data: bytes, received: Any) -> Any:
        plain = decode_json(data)
        if b"[" not in data or not sort_sets(value, plain):
            return plain
        with contextlib.suppress(PayloadError):  # a custom serializer may give the order a meaning
            if equal(received, self._validate(pydantic_core.to_json(plain), "")):
                return plain
        return decode_json(data)

    def decode(self, value: Any, place: str) -> Any:
        # Strict models accept a date as a string only from JSON text.
        try:
            data = pydantic_core.to_json(value)
        except ValueError as error:
            reject(place, str(error))
        received = self._validate(data, place)
        compare(value, received, place)
        return received

    def _validate(self, data: bytes, place: str) -> Any:
        try:
            return self._adapter.validate_json(data, by_name=True)
        except pydantic.ValidationError as error:
            first = error.errors()[0]
            path = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in first["loc"])
            if first["type"] in _UNKNOWN_CHOICES:
                raise UnknownChoice(f"{place}{path}: {first['msg']}", field=place + path) from None
            reject(place + path, first["msg"])


def _same_model(sent: Any, received: Any) -> bool:
    """A faster test than BaseModel.__eq__."""
    return type(sent) is type(received) and equal(
        (vars(sent), sent.model_extra), (vars(received), received.model_extra)
    )
