"""Makes of parsed JSON what an annotation says: dataclasses, dates, enums and so on, nested as they may be."""

from __future__ import annotations

import collections.abc
import dataclasses
import datetime
import decimal
import enum
import functools
import inspect
import types
import typing
import uuid
from collections.abc import Callable
from typing import Any, Literal, Union, get_args, get_origin

from penstock.errors import PayloadError

# Takes a value and its place, which errors name.
Converter = Callable[[Any, str], Any]

_LISTS: dict[Any, Callable[[Any], Any]] = {
    list: list,
    set: set,
    frozenset: frozenset,
    collections.abc.Sequence: list,
    collections.abc.Iterable: list,
    collections.abc.Collection: list,
    collections.abc.Set: frozenset,
}
_MAPPINGS = (dict, collections.abc.Mapping, collections.abc.MutableMapping)


def convert(value: Any, wanted: Any, place: str) -> Any:
    """Raises PayloadError with the place of what does not fit."""
    return converter(wanted)(value, place)


def converter(wanted: Any) -> Converter:
    try:
        return _cached(wanted)
    except TypeError:  # an annotation that has no hash
        return _make(wanted)


def fail(value: Any, place: str, wanted: str) -> typing.NoReturn:
    shown = "null" if value is None else f"{type(value).__name__} {value!r:.60}"
    raise PayloadError(f"{place}: must be {wanted}, is {shown}", field=place)


@functools.cache
def _cached(wanted: Any) -> Converter:
    return _make(wanted)


def _make(wanted: Any) -> Converter:
    if wanted is Any or wanted is object or wanted is inspect.Parameter.empty or isinstance(wanted, typing.TypeVar):
        return lambda value, place: value
    if wanted is None or wanted is type(None):
        return _none
    if isinstance(wanted, typing.NewType):
        return converter(wanted.__supertype__)
    if type(wanted).__name__ == "TypeAliasType":  # `type X = ...`; looked at late, for it may refer to itself
        return lambda value, place: convert(value, wanted.__value__, place)
    origin, arguments = get_origin(wanted), get_args(wanted)
    if origin is typing.Annotated:
        return converter(arguments[0])
    if origin is Union or origin is types.UnionType:
        return _union(arguments)
    if origin is Literal:
        return _one_of(arguments, {value: value for value in arguments})
    base = origin or wanted
    if base in _LISTS:
        return _list(_LISTS[base], converter(arguments[0]) if arguments else None)
    if base is tuple:
        return _tuple(arguments)
    if base in _MAPPINGS:
        return _mapping(converter(arguments[0]), converter(arguments[1])) if arguments else _simple(dict, "an object")
    if isinstance(base, type):
        return _of_class(base)
    raise TypeError(f"a payload cannot be read as {wanted!r}")


def _of_class(wanted: type) -> Converter:
    if wanted in _SCALARS:
        return _SCALARS[wanted]
    if issubclass(wanted, enum.Enum):
        return _one_of([member.value for member in wanted], {member.value: member for member in wanted})
    if dataclasses.is_dataclass(wanted):
        fields = [field for field in dataclasses.fields(wanted) if field.init]
        required = {
            field.name
            for field in fields
            if field.default is dataclasses.MISSING and field.default_factory is dataclasses.MISSING
        }
        return _object(wanted, [field.name for field in fields], required)
    if typing.is_typeddict(wanted):
        return _object(wanted, list(wanted.__annotations__), wanted.__required_keys__)  # type: ignore[attr-defined]
    if issubclass(wanted, tuple) and hasattr(wanted, "_fields"):
        defaults = wanted._field_defaults  # type: ignore[attr-defined]
        return _object(wanted, list(wanted._fields), set(wanted._fields) - set(defaults))
    validate = getattr(wanted, "model_validate", None)  # a model of Pydantic
    if callable(validate):

        def model(value: Any, place: str) -> Any:
            try:
                return validate(value)
            except ValueError as error:
                raise PayloadError(f"{place}: {error}", field=place) from error

        return model
    raise TypeError(f"a payload cannot be read as {wanted.__qualname__}: use a dataclass or types of JSON")


def _none(value: Any, place: str) -> Any:
    return None if value is None else fail(value, place, "null")


def _simple(kind: type, name: str) -> Converter:
    def check(value: Any, place: str) -> Any:
        return value if isinstance(value, kind) else fail(value, place, name)

    return check


def _integer(value: Any, place: str) -> int:
    if type(value) is int:
        return value
    if isinstance(value, float) and value.is_integer():  # JSON has one kind of numbers
        return int(value)
    fail(value, place, "an integer")


def _number(value: Any, place: str) -> float:
    if isinstance(value, int | float) and not isinstance(value, bool):
        return float(value)
    fail(value, place, "a number")


def _from_text(make: Callable[[str], Any], name: str) -> Converter:
    def read(value: Any, place: str) -> Any:
        if isinstance(value, str):
            try:
                return make(value)
            except (ValueError, ArithmeticError):
                pass
        return fail(value, place, name)

    return read


def _decimal(value: Any, place: str) -> decimal.Decimal:
    if isinstance(value, str | int | float) and not isinstance(value, bool):
        try:
            return decimal.Decimal(str(value))
        except ArithmeticError:
            pass
    fail(value, place, "a decimal number")


def _timedelta(value: Any, place: str) -> datetime.timedelta:
    return datetime.timedelta(seconds=_number(value, place))


def _field_names(wanted: Any) -> set[str]:
    if dataclasses.is_dataclass(wanted):
        return {field.name for field in dataclasses.fields(wanted)}
    return set(wanted.__annotations__ if typing.is_typeddict(wanted) else getattr(wanted, "model_fields", ()))


def _union(members: tuple[Any, ...]) -> Converter:
    choices = [(converter(member), _field_names(member)) for member in members if member is not type(None)]
    several_objects = sum(1 for _, names in choices if names) > 1

    def read(value: Any, place: str) -> Any:
        if value is None and type(None) in members:
            return None
        errors = []
        ordered = choices
        if several_objects and isinstance(value, dict):
            # Unknown fields are ignored, so a class with fewer fields fits as well, and would lose the others.
            ordered = sorted(choices, key=lambda choice: len(value.keys() - choice[1]))
        for each, _ in ordered:
            try:
                return each(value, place)
            except PayloadError as error:
                errors.append(error)
        if errors:
            # The one that came farthest says most.
            raise max(errors, key=lambda error: len(error.field or ""))
        return fail(value, place, "null")

    return read


def _one_of(values: Any, found: dict[Any, Any]) -> Converter:
    names = "one of " + ", ".join(repr(value) for value in values)

    def read(value: Any, place: str) -> Any:
        if isinstance(value, str | int | float | None) and value in found:
            return found[value]
        return fail(value, place, names)

    return read


def _list(make: Callable[[Any], Any], item: Converter | None) -> Converter:
    def read(value: Any, place: str) -> Any:
        if not isinstance(value, list):
            fail(value, place, "an array")
        if item is not None:
            value = [item(each, f"{place}[{index}]") for index, each in enumerate(value)]
        return value if make is list else make(value)

    return read


def _tuple(arguments: tuple[Any, ...]) -> Converter:
    if not arguments:
        return _list(tuple, None)
    if len(arguments) == 2 and arguments[1] is Ellipsis:
        return _list(tuple, converter(arguments[0]))
    converters = [converter(argument) for argument in arguments]

    def read(value: Any, place: str) -> Any:
        if not isinstance(value, list) or len(value) != len(converters):
            fail(value, place, f"an array of {len(converters)}")
        return tuple(
            each(item, f"{place}[{index}]") for index, (each, item) in enumerate(zip(converters, value, strict=True))
        )

    return read


def _mapping(key: Converter, item: Converter) -> Converter:
    def read_key(text: str, place: str) -> Any:
        try:
            return key(text, place)
        except PayloadError:
            # JSON has only texts for keys.
            return key(int(text) if text.lstrip("-").isdigit() else text, place)

    def read(value: Any, place: str) -> Any:
        if not isinstance(value, dict):
            fail(value, place, "an object")
        return {read_key(name, place): item(each, f"{place}.{name}") for name, each in value.items()}

    return read


def _object(made: Any, names: list[str], required: typing.AbstractSet[str]) -> Converter:
    converters: dict[str, Converter] = {}

    def read(value: Any, place: str) -> Any:
        if not isinstance(value, dict):
            fail(value, place, f"an object for {made.__name__}")
        if not converters:  # late, for a class may refer to itself
            hints = typing.get_type_hints(made)
            converters.update({name: converter(hints.get(name, Any)) for name in names})
        for name in required:
            if name not in value:
                raise PayloadError(f"{place}.{name}: is missing", field=f"{place}.{name}")
        # A field that this version does not know yet does no harm.
        return made(
            **{name: each(value[name], f"{place}.{name}") for name, each in converters.items() if name in value}
        )

    return read


_SCALARS: dict[type, Converter] = {
    str: _simple(str, "a text"),
    int: _integer,
    float: _number,
    bool: _simple(bool, "true or false"),
    datetime.datetime: _from_text(datetime.datetime.fromisoformat, "a date and time such as 2026-01-31T12:00:00Z"),
    datetime.date: _from_text(datetime.date.fromisoformat, "a date such as 2026-01-31"),
    datetime.time: _from_text(datetime.time.fromisoformat, "a time such as 12:00:00"),
    datetime.timedelta: _timedelta,
    uuid.UUID: _from_text(uuid.UUID, "a UUID"),
    decimal.Decimal: _decimal,
}
