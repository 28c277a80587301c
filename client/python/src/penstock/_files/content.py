"""Reads the content of any kind of source once, in order, and in parts of a given size."""

from __future__ import annotations

import inspect
import io
import os
import stat
from collections.abc import Iterator
from typing import Any

from penstock._files import reuse
from penstock._files.sources import Source
from penstock._modes.mode import Mode
from penstock.errors import FailedPrecondition

_BINARY = (bytes, bytearray, memoryview)
_END: Any = object()


class ContentReader:
    def __init__(self, source: Source, mode: Mode) -> None:
        self._source = source
        self._mode = mode
        self._input: Any = source.content
        self._is_reader = self._is_async = self._ended = False
        self._opened: io.FileIO | None = None
        self._version: tuple[int, int] | None = None
        self._progress = reuse.Progress(None)
        self._pieces: list[bytes | memoryview] = []
        self._buffered = 0
        self.size = 0
        """0 if it is unknown."""

    async def open(self) -> None:
        content = self._input
        if isinstance(content, _BINARY):
            self._pieces, self._ended = [memoryview(content).cast("B")], True
            self.size = self._buffered = len(self._pieces[0])
        elif isinstance(content, str | os.PathLike):
            # Closing a buffered file would wait for a thread that still reads it.
            self._input = self._opened = opened = await self._mode.run(io.FileIO, content)
            self._is_reader, self._version, self.size = True, _version(opened), _remaining_size(opened)
        elif hasattr(content, "chunks") and hasattr(content, "multiple_chunks"):
            # Django's File starts at the beginning, wherever a form's validation has left its position.
            self._input = content.chunks()
            self.size = await self._mode.run(getattr, content, "size", 0) or 0
        else:
            await self._open_stream(content)

    async def _open_stream(self, stream: Any) -> None:
        self._is_reader = hasattr(stream, "read")
        if self._is_reader:
            self._is_async, self.size = inspect.iscoroutinefunction(stream.read), _remaining_size(stream)
        elif not isinstance(stream, Iterator):
            self._is_async, self._input = True, aiter(stream)
        if self._is_async and not self._mode.is_async:
            self._source.refuse("is asynchronous; use AsyncClient, task.aenqueue or context.aattach")
        self._progress.start = await _position(stream)
        if self._input is stream:  # another async iterable may start again
            if (earlier := reuse.find(stream)) and earlier.has_stopped_at(self._progress.start):
                self._source.refuse("has already been read by an upload; call seek(0) first, or pass a new stream")
            reuse.remember(stream, self._progress)

    def close(self) -> None:
        """The caller's own reader stays open."""
        if self._opened is not None:
            self._opened.close()

    async def read(self, size: int) -> bytes:
        """Returns fewer bytes only at the end."""
        if self._is_async:
            while missing := self._missing(size):
                self._add(await (self._input.read(missing) if self._is_reader else anext(self._input, _END)))
        elif self._missing(size):
            await self._mode.run(self._fill, size)
        pieces, self._pieces = self._pieces, []
        self._buffered = excess = max(self._buffered - size, 0)
        if excess:
            last = memoryview(pieces[-1])
            pieces[-1], self._pieces = last[:-excess], [last[-excess:]]
        return b"".join(pieces)

    def _missing(self, size: int) -> int:
        return 0 if self._ended else max(size - self._buffered, 0)

    def _fill(self, size: int) -> None:
        while missing := self._missing(size):
            self._add(self._input.read(missing) if self._is_reader else next(self._input, _END))

    def _add(self, chunk: Any) -> None:
        if chunk is not _END and not isinstance(chunk, _BINARY):
            advice = "; use blocking I/O" if chunk is None else "; encode the text" if isinstance(chunk, str) else ""
            self._source.refuse(f"must supply bytes, got a {type(chunk).__name__}{advice}")
        if chunk is _END or (self._is_reader and not chunk):
            self._end()
        elif data := bytes(chunk):
            self._pieces.append(data)
            self._buffered += len(data)
            self._progress.size += len(data)

    def _end(self) -> None:
        self._ended = True
        if self._progress.start and not self._progress.size:
            self._source.refuse("is at its end, so the file would be empty; call seek(0) first, or pass a path")
        if self._opened is not None and _version(self._opened) != self._version:
            problem = f"{os.fspath(self._source.content)!r} changed while it was read; finish writing it first"
            raise FailedPrecondition(f"{self._source.field}: {problem}")


def _version(file: io.FileIO) -> tuple[int, int] | None:
    status = os.fstat(file.fileno())
    return (status.st_size, status.st_mtime_ns) if stat.S_ISREG(status.st_mode) else None


async def _position(stream: Any) -> int | None:
    owner: Any = stream if hasattr(stream, "tell") else getattr(stream, "file", None)  # such as Starlette's UploadFile
    try:
        position = owner.tell()
        return int(await position if inspect.isawaitable(position) else position)
    except AttributeError, NotImplementedError, OSError:  # it cannot seek
        return None


def _remaining_size(reader: Any) -> int:
    """It never seeks, because that would make a decompressing reader consume its input."""
    if isinstance(reader, io.BytesIO):
        with reader.getbuffer() as buffer:
            return max(buffer.nbytes - reader.tell(), 0)
    if isinstance(raw := getattr(reader, "raw", reader), io.FileIO) and (version := _version(raw)):
        return max(version[0] - int(reader.tell()), 0)
    return 0
