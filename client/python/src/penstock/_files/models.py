"""The public values of task files."""

from __future__ import annotations

import os
from collections.abc import AsyncIterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Protocol


@dataclass(frozen=True, kw_only=True, slots=True)
class File:
    """A file that the broker has stored. Passing it to another task copies no content."""

    name: str
    content_type: str
    size: int
    sha256: str
    file_id: str
    """Identifies the content. Whoever knows it can give the file to a task."""


class Readable(Protocol):
    """A binary file object, whose method may be asynchronous."""

    def read(self, size: int, /) -> Any: ...


class Writable(Protocol):
    """A binary file object, whose method may be asynchronous."""

    def write(self, data: bytes, /) -> Any: ...


StoredFile = File | Mapping[str, Any]
"""A `File`, or its JSON form."""

Content = (
    str | os.PathLike[str] | bytes | bytearray | memoryview | Readable | Iterator[bytes] | AsyncIterable[bytes]
) | StoredFile
"""A `str` is a path."""

Destination = str | os.PathLike[str] | Writable


@dataclass(frozen=True, slots=True)
class Upload:
    """A source with a content type. By default, the extension of the file's name determines it."""

    source: Content
    content_type: str | None = None


FileSource = Content | Upload


@dataclass(frozen=True, kw_only=True, slots=True)
class FileLink:
    """A signed URL that downloads one file."""

    url: str
    expire_time: datetime
