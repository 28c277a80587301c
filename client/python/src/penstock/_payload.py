"""Payloads and results: bytes as they are, Protobuf messages, and all else as JSON."""

from __future__ import annotations

import json
import sys
from typing import Any

from google.protobuf.message import Message

from penstock._codecs.base import Codec
from penstock._codecs.plain import MissingType, is_plain, suggest_type
from penstock._codecs.resolve import codec_for
from penstock._codecs.untyped import dumps, to_plain
from penstock.errors import DataLoss, PayloadError
lazy from penstock._codecs import protobuf

JSON = "application/json"
PROTOBUF = "application/x-protobuf"
BYTES = "application/octet-stream"
UNAVAILABLE = "application/vnd.penstock.unavailable"  # the task completed, but its result was lost
BINARY = (bytes, bytearray, memoryview, Message)
_PROTOBUF_SUFFIXES = ("protobuf", "+proto", "/proto")
_BINARY_SUFFIXES = (*_PROTOBUF_SUFFIXES, "msgpack", "cbor", "avro")


def encode(value: Any, what: str = "payload") -> tuple[bytes, str]:
    """The bytes, and their content type."""
    if type(value) is dict or not isinstance(value, BINARY):
        return dumps(value, what), JSON
    if isinstance(value, Message):  # cache keys and the fingerprints of maps are hashes of these bytes
        return value.SerializeToString(deterministic=True), PROTOBUF
    return bytes(value), BYTES


def encode_as(value: Any, wanted: Any, what: str, remedy: str) -> tuple[bytes, str]:
    """Like `encode`, for a value that is read as `wanted`. `remedy` says how to give the type, which replaces its {}."""
    if is_plain(value) or isinstance(value, BINARY):
        return encode(value, what)
    try:
        return dumps(codec_for(wanted).encode(value, what), what), JSON
    except MissingType as error:
        raise error.with_remedy(remedy.format(suggest_type(value))) from None


def encode_checkpoint(value: Any, wanted: Any) -> bytes:
    """`wanted` is the type with which the run has read its checkpoint."""
    return encode_as(value, wanted, "checkpoint", "call read_checkpoint({}) before you save it")[0]


def copy_json(value: Any, *, cached: bool) -> Any:
    """Returns a payload's JSON form. Parsing is faster, but a cache key depends on which dicts are ordered."""
    return to_plain(value, "payload") if cached else decode_json(dumps(value, "payload"))


def is_read_directly(wanted: Any) -> bool:
    """Whether `decode` needs the annotation itself. For any other, it also accepts the codec, which is faster."""
    return wanted in (Any, bytes, str) or (isinstance(wanted, type) and issubclass(wanted, Message))


def decode(data: bytes, content_type: str, wanted: Any = Any, what: str = "payload") -> Any:
    """The value as `wanted`, an annotation or its codec, says; for Any as the content type says."""
    if wanted is bytes:
        return data
    if isinstance(wanted, type) and issubclass(wanted, Message):
        return _decode_message(data, content_type, wanted, what)
    if wanted is Any:
        if not data:
            return None
        if _is_json(content_type):
            return decode_json(data, what)
        return data.decode(errors="replace") if content_type.startswith("text/") else data
    reject_binary_encoding(data, content_type, what)
    if wanted is str and (data or content_type.startswith("text/")) and not _is_json(content_type):
        try:
            return data.decode()
        except UnicodeDecodeError:
            raise PayloadError(f"{what} is not valid UTF-8", field=what) from None
    codec = wanted if isinstance(wanted, Codec) else codec_for(wanted)
    if content_type == BYTES and codec.matches(data) and not codec.matches([]):  # such as `bytes | None`
        return data
    return codec.decode(decode_json(data, what) if data else None, what)


def reject_binary_encoding(data: bytes, content_type: str, what: str) -> None:
    """The bytes of such an encoding may happen to be valid JSON or text."""
    if content_type != JSON and data and _media_type(content_type).endswith(_BINARY_SUFFIXES):
        raise PayloadError(f"{what} is {content_type}; expected JSON or text", field=what)


def _decode_message(data: bytes, content_type: str, kind: type[Message], what: str) -> Message:
    media_type = _media_type(content_type)
    declared = not data or media_type.endswith(_PROTOBUF_SUFFIXES)
    if not declared and media_type.endswith(_BINARY_SUFFIXES):
        raise protobuf.mismatch(kind, what, f"it is {content_type}")
    if _is_json(media_type) and _parses_as_json(data):
        return protobuf.from_json(decode_json(data), kind, what)
    message = protobuf.from_binary(data, kind)
    if message is not None and (declared or not protobuf.has_unknown_fields(message)):
        return message
    # Many JSON values and texts also parse as a message with only unknown fields.
    if message is None or _is_json(media_type) or media_type.startswith("text/") or _parses_as_json(data):
        raise protobuf.mismatch(kind, what, f"expected Protobuf, or valid JSON with the content type {JSON}")
    return message


def _parses_as_json(data: bytes) -> bool:
    try:
        decode_json(data)
    except PayloadError:
        return False
    return True


def _media_type(content_type: str) -> str:
    return content_type.partition(";")[0].strip().lower()


def decode_checkpoint(data: bytes, wanted: Any) -> Any:
    """A checkpoint has no content type, so it is read as `encode` writes the wanted type."""
    is_message = isinstance(wanted, type) and issubclass(wanted, Message)
    return decode(data, PROTOBUF if is_message else JSON, wanted, "checkpoint")


def decode_result(task_id: str, data: bytes, content_type: str, wanted: Any) -> Any:
    if content_type == UNAVAILABLE:
        raise DataLoss(f"task {task_id} completed, but its result is unavailable; see the task's log")
    return decode(data, content_type, wanted, "result")


def _is_json(content_type: str) -> bool:
    return content_type == JSON or _media_type(content_type).endswith(("/json", "+json"))


_decode = json.JSONDecoder().raw_decode


def _parse_integer(text: str) -> int:
    """`int` rejects long numbers because its time is quadratic. Halving them is not."""
    if len(text) <= sys.int_info.str_digits_check_threshold:
        return int(text)
    if text.startswith("-"):
        return -_parse_integer(text[1:])
    half = len(text) // 2
    return int(_parse_integer(text[:-half]) * 10**half + _parse_integer(text[-half:]))


def decode_json(data: bytes, what: str = "payload") -> Any:
    try:
        text = data.decode()
        try:
            value, end = _decode(text)
        except ValueError:
            end = -1
        # json.loads has more patience, with spaces around the value for instance, and takes three times as long.
        return value if end == len(text) else json.loads(text, parse_int=_parse_integer)
    except (ValueError, RecursionError) as error:
        raise PayloadError(f"{what} is not JSON: {error}", field=what) from None
