"""Between the API's messages and Python's values, led by the messages' descriptors and the dataclasses' annotations.

Enumerations are their last words in small letters: TASK_STATE_COMPLETED is "completed". Absent is None.
"""

from __future__ import annotations

import dataclasses
import datetime
import functools
import typing
from collections.abc import Callable, Hashable, Mapping
from typing import Any, Union, get_args, get_origin

from google.protobuf.descriptor import EnumDescriptor, FieldDescriptor

from penstock._names import check_names
from penstock._times import set_duration, set_timestamp, to_datetime, to_timedelta
from penstock.errors import InvalidArgument


@functools.cache
def enum_words(enum: EnumDescriptor) -> dict[int, str]:
    names = [value.name for value in enum.values]
    prefix = names[0].removesuffix("UNSPECIFIED")
    return {value.number: value.name.removeprefix(prefix).lower() for value in enum.values}


def enum_number(enum: EnumDescriptor, word: Any, label: str) -> int:
    words = {text: number for number, text in enum_words(enum).items() if number != 0}
    if word not in words:
        raise InvalidArgument(f"{label}: must be one of {', '.join(words)}, got {word!r}", field=label)
    return words[word]


def is_map(field: FieldDescriptor) -> bool:
    return field.message_type is not None and field.message_type.GetOptions().map_entry


def assign(message: Any, name: str, value: Any, label: str = "") -> None:
    """Sets a field. InvalidArgument names it by `label`, its name by default."""
    label = label or name
    field = message.DESCRIPTOR.fields_by_name[name]
    try:
        if is_map(field):
            target = getattr(message, name)
            for key, item in value.items():
                target[key] = item
        elif field.is_repeated:
            if isinstance(value, str):
                raise TypeError(f"must be a list, not one str: [{value!r}]")
            if field.enum_type is not None:
                value = [enum_number(field.enum_type, word, label) for word in value]
            elif field.type == FieldDescriptor.TYPE_STRING:
                value = [_require_string(item) for item in value]
            getattr(message, name).extend(value)
        elif field.enum_type is not None:
            setattr(message, name, enum_number(field.enum_type, value, label))
        elif field.message_type is None:
            setattr(message, name, value)
        elif field.message_type.full_name == "google.protobuf.Duration":
            set_duration(getattr(message, name), value, label)
        elif field.message_type.full_name == "google.protobuf.Timestamp":
            set_timestamp(getattr(message, name), value, label)
        else:
            if not hasattr(value, "keys"):
                raise TypeError(f"must be a dict of settings, not {value!r}; pass {{}} for the defaults")
            part = getattr(message, name)
            part.SetInParent()
            check_names(value.keys(), list(field.message_type.fields_by_name), "it")
            for key, item in value.items():
                if item is not None:
                    assign(part, key, item, f"{label}.{key}")
    except (TypeError, ValueError, AttributeError) as error:
        if isinstance(error, InvalidArgument):
            raise
        raise InvalidArgument(f"{label}: {error}", field=label) from None


def _require_string(item: object) -> str | bytes:
    if not isinstance(item, str | bytes):
        raise TypeError(f"must be a list of str, but contains {item!r}")
    return item


def read[T](made: type[T], message: Any) -> T:
    """A dataclass or TypedDict with the fields of the same names. Metadata `source` names another one, "spec.queue"."""
    return typing.cast(T, _reader(typing.cast(Hashable, made))(message))


@functools.cache
def _reader(made: Hashable) -> Callable[[Any], Any]:
    made_: Any = made
    hints = typing.get_type_hints(made_)
    whole = dataclasses.is_dataclass(made_)
    if whole:
        sources = {field.name: field.metadata.get("source", field.name) for field in dataclasses.fields(made_)}
    else:
        sources = {name: name for name in hints}
    parts = [(name, source.split("."), _value_reader(hints[name])) for name, source in sources.items() if source]

    def read_message(message: Any) -> Any:
        values = {}
        for name, path, value_reader in parts:
            owner = message
            for step in path[:-1]:
                owner = getattr(owner, step)
            values[name] = value_reader(owner, path[-1])
        if not whole:
            return {name: value for name, value in values.items() if value is not None}
        return made_(**values)

    return read_message


def _value_reader(hint: Any) -> Callable[[Any, str], Any]:
    """Takes the message that has the field, and its name."""
    optional = False
    if get_origin(hint) is Union:
        members = [member for member in get_args(hint) if member is not type(None)]
        optional = len(members) < len(get_args(hint))
        hint = members[0]
    origin = get_origin(hint)
    if origin is list:
        item = get_args(hint)[0]
        one = _reader(typing.cast(Hashable, item)) if dataclasses.is_dataclass(item) else _item_reader(item)
        return lambda owner, name: [one(each) for each in _items(owner, name)]
    if origin in (dict, Mapping):
        return lambda owner, name: dict(getattr(owner, name))
    if hint is datetime.datetime:
        return lambda owner, name: to_datetime(getattr(owner, name)) if owner.HasField(name) else None
    if hint is datetime.timedelta:
        if optional:
            return lambda owner, name: to_timedelta(getattr(owner, name)) if owner.HasField(name) else None
        return lambda owner, name: to_timedelta(getattr(owner, name))
    if dataclasses.is_dataclass(hint) or typing.is_typeddict(hint):
        inner = _reader(typing.cast(Hashable, hint))
        if optional:
            return lambda owner, name: inner(getattr(owner, name)) if owner.HasField(name) else None
        return lambda owner, name: inner(getattr(owner, name))
    return functools.partial(_scalar, optional)


def _scalar(optional: bool, owner: Any, name: str) -> Any:
    value = getattr(owner, name)
    field = owner.DESCRIPTOR.fields_by_name[name]
    if field.message_type is not None:  # a duration, for which we also take numbers
        return to_timedelta(value) if owner.HasField(name) else None
    if field.enum_type is not None:
        return enum_words(field.enum_type).get(value, str(value)) if value or not optional else None
    if optional and field.has_presence and not owner.HasField(name):
        return None
    return value


def _items(owner: Any, name: str) -> Any:
    field = owner.DESCRIPTOR.fields_by_name[name]
    values = getattr(owner, name)
    if field.enum_type is None:
        return values
    words = enum_words(field.enum_type)
    return [words.get(value, str(value)) for value in values]


def _item_reader(item: Any) -> Callable[[Any], Any]:
    return to_datetime if item is datetime.datetime else lambda value: value
