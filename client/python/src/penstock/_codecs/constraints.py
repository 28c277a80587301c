"""Checks the Pydantic constraints of an `Annotated` type, such as `PositiveInt`. They never change a value."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from typing import Annotated, Any

from penstock._codecs.base import Codec, reject
from penstock._codecs.untyped import to_plain

_NAMES = ("gt", "ge", "lt", "le", "min_length", "max_length", "pattern")


def reject_validators(metadata: Sequence[Any]) -> None:
    for kind in map(type, metadata):
        if kind.__module__ == "pydantic.functional_validators" and kind.__name__.endswith("Validator"):
            problem = f"an annotation's {kind.__name__} does not run outside a Pydantic model"
            raise TypeError(f"{problem}; make the value a field of a pydantic.BaseModel, or remove the validator")


def constrain(codec: Codec, metadata: Sequence[Any]) -> Codec:
    reject_validators(metadata)
    limits = {
        name: limit
        for item in metadata
        if type(item).__module__.startswith(("pydantic.", "annotated_types"))
        for part in getattr(item, "metadata", [item])  # a Field holds several constraints
        for name in _NAMES
        if (limit := getattr(part, name, None)) is not None
    }
    return _Constrained(codec, limits) if limits and "pydantic" in sys.modules else codec


class _Constrained(Codec):
    def __init__(self, inner: Codec, limits: dict[str, Any]) -> None:
        import pydantic

        self.needs_type = inner.needs_type
        self._inner = inner
        self._adapter: pydantic.TypeAdapter[Any] = pydantic.TypeAdapter(Annotated[Any, pydantic.Field(**limits)])
        self._invalid = pydantic.ValidationError

    def matches(self, value: Any) -> bool:
        return self._inner.matches(value)

    def encode(self, value: Any, place: str) -> Any:
        plain = to_plain(self._inner.encode(value, place), place)
        self.decode(plain, place)
        return plain

    def decode(self, value: Any, place: str) -> Any:
        decoded = self._inner.decode(value, place)
        try:
            if decoded is not None:
                self._adapter.validate_python(decoded)
        except self._invalid as error:
            reject(place, error.errors()[0]["msg"])
        except TypeError as error:  # such as a naive datetime and a bound with a time zone
            reject(place, str(error))
        return decoded
