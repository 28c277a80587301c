"""The API's messages, and how they look in cases: names in snake_case, durations in seconds, times in RFC 3339,
bytes in base64, enumerations as the last words of their names in small letters. What is not set is left out."""

import base64
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.duration_pb2 import Duration
from google.protobuf.message import Message
from google.protobuf.timestamp_pb2 import Timestamp

from kit.problem import BadCase

# Of google.protobuf's reflection, whose types differ from version to version.
Reflected = Any


class Api:
    """The services and messages of a folder of .proto files."""

    def __init__(self, folder: Path) -> None:
        self._pool: Reflected = descriptor_pool.DescriptorPool()
        with tempfile.NamedTemporaryFile() as out:
            files = sorted(str(path.relative_to(folder)) for path in folder.glob("penstock/v1/*.proto"))
            subprocess.run(
                ["protoc", f"--proto_path={folder}", "--include_imports", f"--descriptor_set_out={out.name}", *files],
                check=True,
            )
            known = descriptor_pb2.FileDescriptorSet.FromString(Path(out.name).read_bytes())
        for file in known.file:
            self._pool.Add(file)

    def method(self, name: str) -> tuple[str, type[Message], type[Message], bool]:
        """Of "TaskService.GetTask": its path, its request and response, and whether it answers with a stream."""
        service, _, method = name.partition(".")
        try:
            found = self._pool.FindServiceByName(f"penstock.v1.{service}").methods_by_name[method]
        except KeyError:
            raise BadCase(f"the API has no {name}") from None
        return (
            f"/penstock.v1.{service}/{method}",
            self._class(found.input_type),
            self._class(found.output_type),
            bool(found.server_streaming),
        )

    def _class(self, descriptor: Reflected) -> type[Message]:
        if hasattr(message_factory, "GetMessageClass"):  # from Protobuf 4.22 on
            made: type[Message] = message_factory.GetMessageClass(descriptor)
            return made
        factory: Any = message_factory.MessageFactory(self._pool)
        old: type[Message] = factory.GetPrototype(descriptor)
        return old


def enum_word(kind: Reflected, number: int) -> str:
    """DEAD_REASON_TIMED_OUT as timed_out."""
    if number not in kind.values_by_number:
        return str(number)
    return str(kind.values_by_number[number].name)[len(_prefix(kind)) :].lower()


def _prefix(kind: Reflected) -> str:
    """What the names of all values begin with: that of the first, without UNSPECIFIED."""
    return str(kind.values_by_number[0].name).removesuffix("UNSPECIFIED")


def to_plain(message: Reflected) -> Any:
    """A message as cases show it."""
    if message.DESCRIPTOR.full_name == "google.protobuf.Duration":
        return message.seconds + message.nanos / 1e9
    if message.DESCRIPTOR.full_name == "google.protobuf.Timestamp":
        return Timestamp(seconds=message.seconds, nanos=message.nanos).ToJsonString()
    plain: dict[str, Any] = {}
    for field, value in message.ListFields():
        if _is_map(field):
            item = field.message_type.fields_by_name["value"]
            plain[field.name] = {key: _plain(item, value[key]) for key in value}
        elif field.label == FieldDescriptor.LABEL_REPEATED:
            plain[field.name] = [_plain(field, item) for item in value]
        else:
            plain[field.name] = _plain(field, value)
    return plain


def _is_map(field: Reflected) -> bool:
    return field.message_type is not None and bool(field.message_type.GetOptions().map_entry)


def _plain(field: Reflected, value: Any) -> Any:
    if field.type == FieldDescriptor.TYPE_MESSAGE:
        return to_plain(value)
    if field.type == FieldDescriptor.TYPE_ENUM:
        return enum_word(field.enum_type, value)
    if field.type == FieldDescriptor.TYPE_BYTES:
        return base64.b64encode(value).decode()
    return value


def fill(message: Reflected, plain: Any) -> None:
    """The way back."""
    name = message.DESCRIPTOR.full_name
    if name == "google.protobuf.Duration":
        span = Duration()
        span.FromNanoseconds(round(plain * 1e9))
        message.MergeFromString(span.SerializeToString())
        return
    if name == "google.protobuf.Timestamp":
        time = Timestamp()
        time.FromJsonString(plain)
        message.MergeFromString(time.SerializeToString())
        return
    if name == "google.protobuf.FieldMask":
        message.paths.extend(plain)
        return
    message.SetInParent()
    for key, value in plain.items():
        field = message.DESCRIPTOR.fields_by_name.get(key)
        if field is None:
            raise BadCase(f"{name} has no field {key}")
        if _is_map(field):
            getattr(message, key).update(value)
        elif field.label == FieldDescriptor.LABEL_REPEATED:
            _fill_list(field, getattr(message, key), value)
        elif field.type == FieldDescriptor.TYPE_MESSAGE:
            fill(getattr(message, key), value)
        else:
            setattr(message, key, _value(field, value))


def _fill_list(field: Reflected, target: Any, items: list[Any]) -> None:
    for item in items:
        if field.type == FieldDescriptor.TYPE_MESSAGE:
            fill(target.add(), item)
        else:
            target.append(_value(field, item))


def _value(field: Reflected, value: Any) -> Any:
    if field.type == FieldDescriptor.TYPE_ENUM:
        return field.enum_type.values_by_name[_prefix(field.enum_type) + value.upper()].number
    if field.type == FieldDescriptor.TYPE_BYTES:
        return base64.b64decode(value)
    return value
