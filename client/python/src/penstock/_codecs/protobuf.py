"""Reads Protobuf messages from their binary and JSON forms."""

from __future__ import annotations

import contextlib
import re
from typing import Any

from google.protobuf import json_format, unknown_fields
from google.protobuf.message import DecodeError, Message

from penstock._codecs import hazards
from penstock.errors import PayloadError

# json_format passes on the errors of values that have an unexpected JSON type.
_JSON_ERRORS = (json_format.ParseError, TypeError, ValueError, AttributeError, OverflowError)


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
    try:
        message = json_format.ParseDict(value, kind(), ignore_unknown_fields=True)
    except _JSON_ERRORS as error:
        raise mismatch(kind, what, error) from None
    hazards.note_dropped(kind.__name__, [unknown[1] if unknown else "(an enum value)"])
    return message
