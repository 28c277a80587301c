"""File objects that read a task's file from the broker."""

from __future__ import annotations

import io
from collections.abc import AsyncIterator
from typing import Any

from penstock._files.download import PART_SIZE, Download
from penstock._files.models import File
from penstock._modes.mode import block_on


class _Raw(io.RawIOBase):
    def __init__(self, download: Download) -> None:
        self.name = download.file.name
        self._download = download
        self._position = 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET, /) -> int:
        position = offset + (0, self._position, self._download.file.size)[whence]
        if position < 0:
            raise OSError(f"cannot seek to the negative position {position}")
        self._position = position
        return position

    def _read(self, size: int) -> bytes:
        data = block_on(self._download.read(self._position, size))
        self._position += len(data)
        return data

    def readinto(self, buffer: Any, /) -> int:
        data = self._read(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    def readall(self) -> bytes:
        return b"".join(iter(lambda: self._read(PART_SIZE), b""))

    def close(self) -> None:
        self._download.close()
        super().close()


class FileReader(io.BufferedReader):
    """A seekable binary file object. Reading it from start to end raises `errors.DataLoss` for a wrong checksum."""

    def __init__(self, download: Download) -> None:
        super().__init__(_Raw(download), 64 << 10)
        self.file: File = download.file


class AsyncFileReader:
    """Reads a file from start to end, and verifies it as `FileReader` does. `async for` yields chunks, not lines."""

    def __init__(self, download: Download) -> None:
        self.file: File = download.file
        self._download = download
        self._position = 0
        self._closed = False

    async def read(self, size: int = -1, /) -> bytes:
        """Returns fewer bytes only at the end. By default, it returns all the rest."""
        if self._closed:
            raise ValueError("read of closed file")
        position, chunks = self._position, []
        end = self.file.size if size < 0 else min(position + size, self.file.size)
        while position < end:
            chunks.append(await self._download.read(position, end - position))
            position += len(chunks[-1])
        self._position = position
        return b"".join(chunks)

    def tell(self) -> int:
        return self._position

    async def __aiter__(self) -> AsyncIterator[bytes]:
        while chunk := await self.read(PART_SIZE):
            yield chunk

    async def close(self) -> None:
        self._closed = True
        self._download.close()

    async def __aenter__(self) -> AsyncFileReader:
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()
