"""Finds annotations that cannot work, before a function with them runs."""

from __future__ import annotations

import abc
import dataclasses
import functools
import typing
from typing import Any, get_args, get_origin

from penstock._codecs import constraints, resolve


def check_validators(hint: Any, seen: tuple[type, ...] = ()) -> None:
    """Raises TypeError for a Pydantic validator outside a model, at any depth."""
    kind, arguments = get_origin(hint) or hint, get_args(hint)
    if kind is typing.Annotated:
        constraints.reject_validators(arguments[1:])
        arguments = arguments[:1]
    elif isinstance(kind, type):
        if kind in seen or kind in resolve.registered or hasattr(kind, "__pydantic_validator__"):
            return
        seen, arguments = (*seen, kind), (*arguments, *_fields(kind))
    for each in arguments:
        check_validators(each, seen)


def check_result(hint: Any) -> None:
    """Raises TypeError if no value with this annotation can come back unchanged."""
    if isinstance(hint, type):
        _check_class(hint)
    else:
        check_validators(hint)


@functools.lru_cache(1024)  # every new step checks its function
def _check_class(hint: type) -> None:
    check_validators(hint)
    if _has_secret(hint, ()):
        raise TypeError("a secret would arrive masked; return a reference to it, or add a serializer that reveals it")
    # A plain value may be an instance of an abstract class or a protocol.
    if not isinstance(hint, abc.ABCMeta):
        resolve.codec_for(hint)


def _has_secret(hint: Any, seen: tuple[type, ...]) -> bool:
    if not isinstance(hint, type) or hint in seen or hint in resolve.registered:
        return False
    if hint.__module__ == "pydantic.types":
        return hasattr(hint, "get_secret_value")
    if (decorators := getattr(hint, "__pydantic_decorators__", None)) is None:
        fields = _fields(hint) if dataclasses.is_dataclass(hint) else []
    elif (
        decorators.field_serializers
        or decorators.model_serializers
        or "json_encoders" in getattr(hint, "model_config", ())
    ):
        return False
    else:
        declared = getattr(hint, "model_fields", {}).values()
        fields = [field.annotation for field in declared if field.is_required() and not field.metadata]
    return any(_has_secret(each, (*seen, hint)) for each in fields)


def _fields(kind: type) -> list[Any]:
    """The annotations of a dataclass, TypedDict or NamedTuple."""
    if not (dataclasses.is_dataclass(kind) or hasattr(kind, "__required_keys__") or hasattr(kind, "_fields")):
        return []
    try:
        return list(typing.get_type_hints(kind, include_extras=True).values())
    except NameError:  # a class that is defined later; its codec checks it at first use
        return []
