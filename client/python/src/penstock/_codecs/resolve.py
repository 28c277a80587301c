"""Finds the codec of an annotation."""

from __future__ import annotations

import collections
import dataclasses
import enum
import functools
import inspect
import sys
import types
import typing
from collections import abc
from typing import Any, TypeVar, get_args, get_origin

from penstock._codecs import constraints, containers, records, scalars, unions
from penstock._codecs.base import Codec, mismatch, reject
from penstock._codecs.plain import ANY

# The class that is decoded for each annotation.
_ARRAYS: dict[Any, type] = {
    **{kind: kind for kind in (list, tuple, set, frozenset, collections.deque)},
    **dict.fromkeys((abc.Sequence, abc.MutableSequence, abc.Iterable, abc.Collection), list),
    abc.Set: frozenset,
    abc.MutableSet: set,
}
_DICTIONARIES: dict[Any, type] = {
    **{kind: kind for kind in (dict, frozendict, collections.OrderedDict, collections.Counter)},
    **dict.fromkeys((abc.Mapping, abc.MutableMapping), dict),
}
_QUALIFIERS = ("Final", "Required", "NotRequired", "ReadOnly")

registered: dict[type, Codec] = {}


def register_codec[T](type: type[T], *, encode: abc.Callable[[T], Any], decode: abc.Callable[[Any], T]) -> None:
    """Makes a class usable in arguments, results and checkpoints.

    `encode` returns a JSON value, and `decode` restores the object from it. Call this in producers and workers, before
    the tasks that use the class are defined.
    """
    if not inspect.isclass(type) or type in (str, int, float, bool, list, dict, object):
        raise TypeError(f"register_codec: expected a class that JSON does not have, got {type!r}")
    registered[type] = _Custom(type, encode, decode)
    _cached.cache_clear()


class _Custom(Codec):
    needs_type = True

    def __init__(self, kind: type, write: abc.Callable[[Any], Any], read: abc.Callable[[Any], Any]) -> None:
        self._kind = kind
        self._write = write
        self._read = read

    def matches(self, value: Any) -> bool:
        return isinstance(value, self._kind)

    def encode(self, value: Any, place: str) -> Any:
        if not self.matches(value):
            mismatch(value, place, f"a {self._kind.__name__}")
        return self._apply(self._write, value, place)

    def decode(self, value: Any, place: str) -> Any:
        return self._apply(self._read, value, place)

    def _apply(self, function: abc.Callable[[Any], Any], value: Any, place: str) -> Any:
        try:
            return function(value)
        except (ValueError, TypeError, LookupError, ArithmeticError, AttributeError) as error:
            reject(place, f"the codec of {self._kind.__name__} raised {error!r}")


class _Alias(Codec):
    """`type X = ...` is resolved at first use, because it may refer to itself."""

    def __init__(self, alias: Any, arguments: tuple[Any, ...]) -> None:
        self._alias = alias
        self._variables = dict(zip(alias.__type_params__, arguments, strict=False))

    @functools.cached_property
    def _target(self) -> Codec:
        holder = types.SimpleNamespace(__annotations__={"value": self._alias.__value__})
        names = getattr(sys.modules.get(self._alias.__module__), "__dict__", {})
        own = {each.__name__: each for each in (self._alias, *self._alias.__type_params__)}
        try:
            value = typing.get_type_hints(holder, names, own, include_extras=True)["value"]
        except NameError as error:
            raise TypeError(f"cannot read the alias {self._alias.__name__}: {error}") from None
        return codec_for(records.substitute(value, self._variables))

    def matches(self, value: Any) -> bool:
        return self._target.matches(value)

    def encode(self, value: Any, place: str) -> Any:
        return self._target.encode(value, place)

    def decode(self, value: Any, place: str) -> Any:
        return self._target.decode(value, place)


def codec_for(annotation: Any) -> Codec:
    """Raises TypeError if the annotation is not supported."""
    try:
        hash(annotation)
    except TypeError:
        return _make(annotation)
    # `A | B` equals `B | A`, but they decode differently.
    return _cached(annotation, "" if isinstance(annotation, type) else repr(annotation))


def needs_type(wanted: Any) -> bool:
    """Whether values of a result type, which is a codec or is read directly, change if they are read as Any."""
    return wanted.needs_type if isinstance(wanted, Codec) else wanted not in (Any, str, bytes)


def codec_or_any(annotation: Any) -> Codec:
    """For annotations that need not be supported, such as return types."""
    try:
        return codec_for(annotation)
    except TypeError:
        return ANY


@functools.lru_cache(4096)
def _cached(annotation: Any, spelling: str) -> Codec:
    return _make(annotation)


def _make(annotation: Any) -> Codec:
    if annotation is Any or annotation is object:
        return ANY
    if annotation is None:
        return codec_for(type(None))
    if isinstance(annotation, TypeVar):
        return codec_or_any(annotation.__bound__ or Any)
    if isinstance(annotation, typing.NewType):
        return codec_for(annotation.__supertype__)
    kind, arguments = get_origin(annotation) or annotation, get_args(annotation)
    if type(kind).__name__ == "TypeAliasType":
        return _Alias(kind, arguments)
    if kind is typing.Annotated or (arguments and getattr(kind, "_name", None) in _QUALIFIERS):
        return constraints.constrain(codec_for(arguments[0]), arguments[1:])
    if kind is typing.Union:
        members = [member for member in arguments if member is not type(None)]
        inner = codec_for(members[0]) if len(members) == 1 else unions.OneOf(members, codec_for)
        return unions.Nullable(inner) if type(None) in arguments else inner
    if kind is typing.Literal:
        return scalars.Choice(arguments)
    codec = _of_class(annotation, kind, arguments) if isinstance(kind, type) else None
    if codec is None:
        name = annotation.__qualname__ if isinstance(annotation, type) else repr(annotation)
        raise TypeError(f"a payload cannot be read as {name}: use a dataclass, or call penstock.register_codec first")
    return codec


def _of_class(annotation: Any, kind: type, arguments: tuple[Any, ...]) -> Codec | None:
    if kind in registered:
        return registered[kind]
    if kind is tuple and arguments and arguments[-1] is not Ellipsis:
        return containers.FixedTuple([codec_for(argument) for argument in arguments])
    first, second, *_ = (*arguments, Any, Any)
    if kind in _ARRAYS:
        return containers.Array(kind, _ARRAYS[kind], codec_for(first))
    if kind in _DICTIONARIES:
        return containers.Dictionary(_DICTIONARIES[kind], codec_for(first), codec_for(second))
    if hasattr(kind, "__pydantic_validator__") or (
        hasattr(kind, "__get_pydantic_core_schema__") and "pydantic" in sys.modules
    ):
        from penstock._codecs.pydantic_types import Pydantic

        return Pydantic(annotation)
    if issubclass(kind, enum.Enum):  # which may also be a dataclass or a NamedTuple
        return scalars.scalar_codec(kind)
    if dataclasses.is_dataclass(kind):
        return records.Dataclass(annotation, codec_for)
    if hasattr(kind, "__required_keys__"):
        return records.TypedDictionary(annotation, codec_for)
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):
        return records.NamedTuple(annotation, codec_for)
    return scalars.scalar_codec(kind)
