"""Strict parsing of a request in proto3 JSON form.

Protobuf's parser alone accepts some invalid input: it drops characters that are not Base64, reads an empty list as a
message and True as 1.0, and lets one spelling of a field overwrite the other.
"""

from __future__ import annotations

import re
import reprlib
from collections.abc import Mapping
from typing import Any

from google.protobuf import json_format
from google.protobuf.message_factory import GetMessageClass

from penstock._names import nearest
from penstock.errors import InvalidArgument

_BASE64 = re.compile(r"[A-Za-z0-9+/_-]*={0,2}")
_DURATION = re.compile(r"-?[0-9]+(\.[0-9]{1,9})?s")


def parse_request(descriptor: Any, request: object) -> Any:
    """Returns the message. Raises InvalidArgument, which names the invalid field."""
    checked = _check_message(descriptor, request, "")
    try:
        return json_format.ParseDict(checked, GetMessageClass(descriptor)())
    except (json_format.ParseError, OverflowError) as error:
        raise InvalidArgument(f"request: {error}", field="request") from None


def _expect(valid: object, expected: str, value: object, path: str) -> None:
    if not valid:
        raise InvalidArgument(f"{path}: expected {expected}, got {reprlib.repr(value)}", field=path)


def _check_message(descriptor: Any, value: Any, path: str) -> dict[str, Any]:
    _expect(isinstance(value, Mapping), "a dict", value, path or "request")
    fields = {field.json_name: field for field in descriptor.fields}
    checked: dict[str, Any] = {}
    for name, item in value.items():
        place = f"{path}.{name}" if path else str(name)
        field = fields.get(name) or descriptor.fields_by_name.get(str(name))
        if field is None:
            known = ", ".join(fields) or "no fields"
            near = nearest(str(name), list(descriptor.fields_by_name))
            hint = f"; did you mean {descriptor.fields_by_name[near].json_name!r}?" if near else ""
            raise InvalidArgument(f"{place}: unknown field; {descriptor.name} has {known}{hint}", field=place)
        if field.json_name in checked:
            raise InvalidArgument(f"{place}: duplicate field", field=place)
        checked[field.json_name] = None if item is None else _check_field(field, item, place)
    return checked


def _check_field(field: Any, value: Any, path: str) -> Any:
    if field.message_type is not None and field.message_type.GetOptions().map_entry:
        _expect(isinstance(value, Mapping), "a dict", value, path)
        entry = field.message_type.fields_by_name["value"]
        return {key: _check_value(entry, item, f"{path}.{key}") for key, item in value.items()}
    if field.is_repeated:
        _expect(isinstance(value, list | tuple), "a list", value, path)
        return [_check_value(field, item, f"{path}[{index}]") for index, item in enumerate(value)]
    return _check_value(field, value, path)


def _check_value(field: Any, value: Any, path: str) -> Any:
    message = field.message_type
    if message is not None:
        if message.file.package != "google.protobuf":
            return _check_message(message, value, path)
        if message.name == "Duration":
            _expect(isinstance(value, str) and _DURATION.fullmatch(value), "a duration such as '90s'", value, path)
    elif field.type == field.TYPE_BYTES:
        _expect(isinstance(value, str) and _BASE64.fullmatch(value), "a Base64 string", value, path)
    elif field.type == field.TYPE_STRING:
        _expect(isinstance(value, str), "a string", value, path)
    elif field.type == field.TYPE_ENUM:
        _expect(isinstance(value, str | int) and not isinstance(value, bool), "the name of an enum value", value, path)
    elif field.type != field.TYPE_BOOL:
        _expect(isinstance(value, str | int | float) and not isinstance(value, bool), "a number", value, path)
    return value
