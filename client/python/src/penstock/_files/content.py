"""Reads the content of any kind of source once, in order, and in pieces of a given size."""

from __future__ import annotations

import contextlib
import inspect
import io
import os
import stat
from collections.abc import AsyncIterable, Iterator
from typing import Any, BinaryIO

from penstock._files.sources import Source
from penstock._modes.mode import Mode

_BINARY = (bytes, bytearray, memoryview)
_END: Any = object()


class ContentReader:
    def __init__(self, source: Source, mode: Mode) -> None:
        self._source = source
        self._mode = mode
        self._input: Any = source.content
        self._opened: BinaryIO | None = None
        self._rest = memoryview(b"")
        self._is_new = True
        self._ended = False
        self.size = 0
        """0 if it is unknown."""

    async def open(self) -> None:
        content = self._input
        if isinstance(content, _BINARY):
            self._rest, self._ended = memoryview(content).cast("B"), True
            self.size = len(self._rest)
        elif isinstance(content, str | os.PathLike):
            self._input = self._opened = await self._mode.run(open, content, "rb")
            self.size = _remaining_size(self._input)
        elif hasattr(content, "chunks") and hasattr(content, "multiple_chunks"):
            # Django's File starts at the beginning, wherever a form's validation has left its position.
            self._input = content.chunks()
            self.size = await self._mode.run(getattr, content, "size", 0) or 0
        elif hasattr(content, "read"):
            self.size = _remaining_size(content)
        elif isinstance(content, AsyncIterable):
            self._input = aiter(content)

    def close(self) -> None:
        """The caller's own reader stays open."""
        if self._opened is not None:
            self._opened.close()

    async def read(self, size: int) -> bytes:
        """Returns fewer bytes only at the end."""
        pieces = []
        while size and (self._rest or not self._ended):
            if not self._rest:
                await self._refill(size)
            pieces.append(self._rest[:size])
            self._rest = self._rest[size:]
            size -= len(pieces[-1])
        return b"".join(pieces)

    async def _refill(self, size: int) -> None:
        is_reader = hasattr(self._input, "read")
        chunk: Any = await (self._read(size) if is_reader else self._next())
        if chunk is not _END and not isinstance(chunk, _BINARY):
            self._source.refuse(f"must supply bytes, got a {type(chunk).__name__}; encode text, and use blocking I/O")
        self._ended = chunk is _END or (is_reader and not chunk)
        if not self._ended:
            self._rest = memoryview(bytes(chunk))
        elif self._is_new and _position(self._input):
            self._source.refuse("is at its end, so the file would be empty; call seek(0) first, or pass a path")
        self._is_new = False

    async def _read(self, size: int) -> Any:
        if inspect.iscoroutinefunction(self._input.read):
            self._require_loop()
            return await self._input.read(size)
        return await self._mode.run(self._input.read, size)

    async def _next(self) -> Any:
        if isinstance(self._input, Iterator):
            return await self._mode.run(next, self._input, _END)
        self._require_loop()
        return await anext(self._input, _END)

    def _require_loop(self) -> None:
        if not self._mode.is_async:
            self._source.refuse("is asynchronous; use AsyncClient, task.aenqueue or context.aattach")


def _position(reader: Any) -> int:
    reader = getattr(reader, "file", reader)  # such as Starlette's UploadFile
    with contextlib.suppress(AttributeError, OSError):  # it cannot seek
        if not inspect.iscoroutinefunction(reader.tell):
            return int(reader.tell())
    return 0


def _remaining_size(reader: Any) -> int:
    """It never seeks, because that would make a decompressing reader consume its input."""
    if isinstance(reader, io.BytesIO):
        with reader.getbuffer() as buffer:
            return max(buffer.nbytes - reader.tell(), 0)
    if isinstance(getattr(reader, "raw", reader), io.FileIO):
        status = os.fstat(reader.fileno())
        if stat.S_ISREG(status.st_mode):
            return max(status.st_size - _position(reader), 0)
    return 0
