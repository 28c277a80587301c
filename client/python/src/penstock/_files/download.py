"""Downloads a file in parts, and verifies it."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import inspect
import io
import os
import secrets
import stat
from typing import Any

from penstock._convert import read
from penstock._files.channel import Channel
from penstock._files.models import Destination, File
from penstock._modes.replies import Reply
from penstock._proto import file_service_pb2 as pb
from penstock.errors import DataLoss, InvalidArgument

PART_SIZE = 1 << 20
_READ_AHEAD = 2


class Download:
    """Holds one part at a time. If all are read in order, the last one is returned only with the right checksum."""

    def __init__(self, channel: Channel, task: str, first: pb.ReadFileResponse) -> None:
        self.file = read(File, first.file)
        self._channel = channel
        self._task = task
        self._parts = max(-(-self.file.size // PART_SIZE), 1)
        self._ahead: dict[int, Reply] = {}
        self._digest = hashlib.sha256()
        self._hashed = 0
        self._accept(0, first.data)

    @classmethod
    async def open(cls, channel: Channel, request: pb.ReadFileRequest, content_type: str = "") -> Download:
        """`content_type` is that of a handle, because the broker can only guess it for a file of another task."""
        request.length = PART_SIZE
        first = pb.ReadFileResponse.FromString(await channel.call("ReadFile", request))
        first.file.content_type = content_type or first.file.content_type
        return cls(channel, request.task_id, first)

    def close(self) -> None:
        while self._ahead:
            self._ahead.popitem()[1].cancel()

    async def read(self, position: int, size: int = PART_SIZE) -> bytes:
        """Stops at the end of a part. The result is empty only at the end of the file."""
        if position >= self.file.size:
            return b""
        index, start = divmod(position, PART_SIZE)
        if index != self._index:
            await self._fetch(index)
        return self._data[start : start + size]

    async def _fetch(self, index: int) -> None:
        is_sequential = index == self._index + 1
        if not is_sequential:
            self.close()
        for each in range(index, min(index + 1 + _READ_AHEAD * is_sequential, self._parts)):
            if each not in self._ahead:
                request = pb.ReadFileRequest(
                    task_id=self._task, file_id=self.file.file_id, offset=each * PART_SIZE, length=PART_SIZE
                )
                self._ahead[each] = self._channel.start("ReadFile", request)
        self._accept(index, pb.ReadFileResponse.FromString(await self._channel.receive(self._ahead.pop(index))).data)

    def _accept(self, index: int, data: bytes) -> None:
        file = self.file
        if len(data) != min(PART_SIZE, file.size - index * PART_SIZE):
            raise DataLoss(f"file {file.name!r} of task {self._task} does not have its size of {file.size:,} bytes")
        if index == self._hashed:
            digest = self._digest.copy()
            digest.update(data)
            if index == self._parts - 1 and digest.hexdigest() != file.sha256:
                raise DataLoss(f"file {file.name!r} of task {self._task} does not match its SHA-256 checksum")
            self._digest, self._hashed = digest, index + 1
        self._index, self._data = index, data

    async def write_to(self, writer: Any) -> None:
        position = 0
        while data := await self.read(position):
            position += len(data)
            if isinstance(writer, io.IOBase):
                await self._channel.mode.run(_write_all, writer, data)
            elif inspect.isawaitable(written := writer.write(data)):
                await written
            elif isinstance(writer, asyncio.StreamWriter):
                await writer.drain()

    async def replace(self, path: str) -> None:
        temporary = os.path.join(os.path.dirname(path), f".penstock-{secrets.token_hex(8)}.part")
        try:
            with _create(temporary, path) as writer:
                await self.write_to(writer)
            os.replace(temporary, path)
        finally:
            with contextlib.suppress(FileNotFoundError):
                os.remove(temporary)


async def save(channel: Channel, request: pb.ReadFileRequest, destination: Destination, content_type: str = "") -> File:
    _check_destination(destination, channel.mode.is_async)
    with contextlib.closing(await Download.open(channel, request, content_type)) as download:
        if not isinstance(destination, str | os.PathLike):
            await download.write_to(destination)
        elif _is_special(destination):  # a rename would replace the device or the pipe itself
            with await channel.mode.run(open, destination, "wb") as writer:
                await download.write_to(writer)
        else:
            await download.replace(await channel.mode.run(os.path.realpath, destination))
        return download.file


def _check_destination(destination: Any, is_async: bool) -> None:
    problem = ""
    if isinstance(destination, str | os.PathLike):
        if os.path.isdir(destination):
            problem = f"{os.fspath(destination)!r} is a directory; include the name of the file"
        elif not os.path.isdir(parent := os.path.dirname(destination) or "."):
            problem = f"the directory {parent!r} does not exist"
    elif isinstance(destination, io.TextIOBase) or not hasattr(destination, "write"):
        problem = f"must be a path or a binary file object, got a {type(destination).__name__}"
    elif not is_async and (
        inspect.iscoroutinefunction(destination.write) or isinstance(destination, asyncio.StreamWriter)
    ):
        problem = "is asynchronous; use AsyncClient or context.adownload"
    if problem:
        raise InvalidArgument(f"destination: {problem}", field="destination")


def _is_special(path: str | os.PathLike[str]) -> bool:
    return os.path.exists(path) and not os.path.isfile(path)


def _create(temporary: str, path: str) -> io.BufferedWriter:
    """A file that replaces another is not more widely readable."""
    mode = stat.S_IMODE(os.stat(path).st_mode) & 0o777 if os.path.exists(path) else 0o666
    return open(temporary, "xb", opener=lambda name, flags: os.open(name, flags, mode))


def _write_all(writer: Any, data: bytes) -> None:
    written = writer.write(data)
    while isinstance(writer, io.RawIOBase) and written < len(data):
        data = data[written:]
        written = writer.write(data)
