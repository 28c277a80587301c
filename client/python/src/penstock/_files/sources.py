"""Validates the option `files`, and the source of an attachment. It reads no content."""

from __future__ import annotations

import dataclasses
import io
import os
import re
import stat
from collections.abc import AsyncIterable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple, NoReturn

from penstock._files.models import File, Upload
from penstock._outcome import FileRejected
from penstock._proto import task_pb2 as pb
from penstock.errors import InvalidArgument

FILES_MAX = 1_000
_NAME = re.compile(r"(?!\.\.?\Z)[^/\\\x00-\x1f\x7f\ud800-\udfff]+")
_NAME_BYTES_MAX = 255
_CONTENT_TYPE = re.compile(r"[ -~]{0,128}")
_FIELDS = {"name": str, "content_type": str, "size": int, "sha256": str, "file_id": str}

ATTACH_FIRST = (
    "a child or follow-up task takes only a penstock.File; store the content with context.attach, in a durable handler "
    "inside a step, and pass the File that it returns"
)


class Source(NamedTuple):
    name: str
    content: Any
    content_type: str
    field: str
    """What errors call it."""

    def stored(self) -> File | None:
        """The file under this source's name, if it needs no upload."""
        if not isinstance(file := self.content, File):
            return None
        return dataclasses.replace(file, name=self.name, content_type=self.content_type or file.content_type)

    def refuse(self, problem: str) -> NoReturn:
        raise FileRejected(f"{self.field}: {problem}", field=self.field.partition("[")[0])


def parse_files(files: object) -> list[Source]:
    if not isinstance(files, Mapping):
        problem = f'must be a dict from names to sources, such as {{"a.csv": path}}, got a {type(files).__name__}'
        raise InvalidArgument(f"files: {problem}", field="files")
    if len(files) > FILES_MAX:
        raise InvalidArgument(f"files: must be at most {FILES_MAX:,}, got {len(files):,}", field="files")
    sources: dict[str, Source] = {}
    for name, content in files.items():
        source = parse_source(name, content, None, "files")
        # The form data of web frameworks can have several values per name, of which `items` may return only one.
        if name in sources or (hasattr(files, "getlist") and len(files.getlist(name)) > 1):
            source.refuse("has several files; give each its own name")
        sources[name] = source
    return list(sources.values())


def check_file_name(name: object, option: str) -> str:
    if not isinstance(name, str):
        raise FileRejected(f"{option}: a file's name must be a str, got a {type(name).__name__}", field=option)
    if not _NAME.fullmatch(name) or len(name.encode()) > _NAME_BYTES_MAX:
        rule = "must be 1 to 255 bytes of UTF-8 without control characters, / or \\, and neither . nor .."
        raise FileRejected(f"{option}: a file's name {rule}, got {name!r:.80}", field=option)
    return name


def parse_source(name: object, content: Any, content_type: str | None, option: str) -> Source:
    name = check_file_name(name, option)
    if isinstance(content, Upload):
        content, content_type = content.source, content_type or content.content_type
    field = f"{option}[{name!r}]"
    if isinstance(content, Mapping):
        content = to_file(content, field)
    if not isinstance(content_type or "", str) or not _CONTENT_TYPE.fullmatch(content_type or ""):
        problem = f"its content type must be at most 128 printable ASCII characters, got {content_type!r:.80}"
        raise FileRejected(f"{field}: {problem}", field=option)
    source = Source(name, content, content_type or "", field)
    if isinstance(content, io.TextIOBase):
        source.refuse('is open in text mode; open it with "rb"')
    if isinstance(content, io.IOBase) and content.closed:
        source.refuse("is closed; keep it open until the call returns, or pass its path")
    known = isinstance(content, File | str | os.PathLike | bytes | bytearray | memoryview | Iterator | AsyncIterable)
    if not known and not hasattr(content, "read"):
        kinds = "a path, bytes, a binary file object, an iterator of bytes or a penstock.File"
        source.refuse(f"must be {kinds}, got a {type(content).__name__}")
    return source


def to_file(value: object, field: str) -> File:
    if isinstance(value, File):
        return value
    fields: dict[str, Any] = {name: value.get(name) for name in _FIELDS} if isinstance(value, Mapping) else {}
    if all(isinstance(fields.get(name), kind) for name, kind in _FIELDS.items()) and 0 <= fields["size"] < 1 << 63:
        return File(**fields)
    problem = f"must be a penstock.File, or a dict with its fields {', '.join(_FIELDS)}"
    raise FileRejected(f"{field}: {problem}", field=field.partition("[")[0])


def check_paths(sources: Iterable[Source]) -> None:
    """Opens nothing, because a named pipe can be opened only once."""
    for source in sources:
        if not isinstance(path := source.content, str | os.PathLike):
            continue
        try:
            mode = os.stat(path).st_mode
        except (OSError, ValueError) as error:
            advice = "; a str is a path, so pass text as text.encode()" if isinstance(path, str) else ""
            source.refuse(f"cannot read {os.fspath(path)!r:.200}: {getattr(error, 'strerror', error)}{advice}")
        if stat.S_ISDIR(mode):
            source.refuse(f"{os.fspath(path)!r} is a directory; pass each of its files")
        if not os.access(path, os.R_OK):
            source.refuse(f"cannot read {os.fspath(path)!r}: Permission denied")


def require_stored(sources: Iterable[Source], advice: str) -> list[File]:
    """For a task that cannot upload."""
    return [source.stored() or source.refuse(advice) for source in sources]


def to_message(file: File) -> pb.TaskFile:
    return pb.TaskFile(**dataclasses.asdict(file))


def add_files(spec: pb.TaskSpec, files: Iterable[File]) -> None:
    spec.files.extend(map(to_message, files))


def with_files(spec: bytes, files: Iterable[File]) -> bytes:
    """Appends them to a serialized TaskSpec."""
    return spec + pb.TaskSpec(files=map(to_message, files)).SerializeToString()
