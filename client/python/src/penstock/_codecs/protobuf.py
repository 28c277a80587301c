"""Reads Protobuf messages from their binary and JSON forms."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator
from typing import Any

from google.protobuf import json_format, unknown_fields
from google.protobuf.message import DecodeError, Message

from penstock._codecs import hazards
from penstock._codecs.base import UnknownChoice
from penstock.errors import PayloadError

# json_format passes on the errors of values that have an unexpected JSON type.
_JSON_ERRORS = (json_format.ParseError, TypeError, ValueError, AttributeError, OverflowError)
_FREE_FORM = ("google.protobuf.Struct", "google.protobuf.Value")


def mismatch(kind: type[Message], what: str, detail: object) -> PayloadError:
    return PayloadError(f"{what} is not a {kind.DESCRIPTOR.full_name}: {detail}", field=what)


def from_binary(data: bytes, kind: type[Message]) -> Message | None:
    with contextlib.suppress(DecodeError):
        return kind.FromString(data)
    return None


def has_unknown_fields(message: Message) -> bool:
    return len(unknown_fields.UnknownFieldSet(message)) > 0


def from_json(value: Any, kind: type[Message], what: str) -> Message:
    """Reads parsed proto3 JSON. `null` is the empty message."""
    if value is None:
        return kind()
    # json_format would iterate over a string or an array as if it held field names.
    if not isinstance(value, dict) and isinstance(json_format.MessageToDict(kind()), dict):
        raise mismatch(kind, what, "expected a JSON object")
    try:
        return json_format.ParseDict(value, kind())
    except _JSON_ERRORS as strict:
        unknown = re.search(r'has no field named "(.*?)"', str(strict))
    enums = list(_unknown_enums(value, kind.DESCRIPTOR))
    if enums and hazards.dropped_fields.get() is None:  # only a handler's option can allow them
        raise UnknownChoice(f"{what}: unknown enum name in {kind.__name__}.{enums[0]}", field=what)
    hazards.note_dropped(kind.__name__, enums)
    try:
        message = json_format.ParseDict(value, kind(), ignore_unknown_fields=True)
    except _JSON_ERRORS as error:
        raise mismatch(kind, what, error) from None
    if unknown:
        hazards.note_dropped(kind.__name__, [unknown[1]], by_convention=True)
    return message


def _unknown_enums(value: Any, message: Any) -> Iterator[str]:
    """Yields `field=NAME` for each enum name that a lenient parser would replace with the default. `message` is a descriptor."""
    if not isinstance(value, dict) or message.full_name in _FREE_FORM:
        return
    fields = {name: field for field in message.fields for name in (field.name, field.json_name)}
    for name in sorted(value.keys() & fields.keys()):
        field, items = fields[name], value[name] if isinstance(value[name], list) else [value[name]]
        if field.message_type and field.message_type.GetOptions().map_entry and isinstance(value[name], dict):
            field, items = field.message_type.fields_by_name["value"], list(value[name].values())
        for item in items:
            if field.message_type is not None:
                yield from (f"{name}.{inner}" for inner in _unknown_enums(item, field.message_type))
            elif field.enum_type is not None and _is_name(item) and item not in field.enum_type.values_by_name:
                yield f"{name}={item}"


def _is_name(item: Any) -> bool:
    return isinstance(item, str) and not item.lstrip("-").isdecimal()
