"""Uploads files in parts, with a bounded number of them in memory."""

from __future__ import annotations

import contextlib
import hashlib
from collections import deque
from collections.abc import Iterable
from typing import Generic, TypeVar

from penstock._convert import read
from penstock._files.channel import Channel
from penstock._files.content import ContentReader
from penstock._files.models import File
from penstock._files.sources import Source
from penstock._modes.replies import Reply
from penstock._proto import file_service_pb2 as pb
from penstock.errors import NotFound

C = TypeVar("C", bound=Channel)

_FIRST_PART = 64 << 10
_IN_FLIGHT = 8


class Uploads(Generic[C]):
    """The uploads of one call. As a context manager, it aborts them if its block fails."""

    def __init__(self, channel: C, keep_for: int | None = None) -> None:
        self.channel = channel
        self._keep_for = keep_for
        self._started: list[pb.AbortUploadRequest] = []

    async def __aenter__(self) -> Uploads[C]:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *error: object) -> None:
        if kind not in (None, GeneratorExit):  # a coroutine that is being destroyed cannot wait
            await self.abort()

    async def abort(self) -> None:
        await self.channel.abort(self.take_aborts())

    def take_aborts(self) -> list[pb.AbortUploadRequest]:
        started, self._started = self._started, []
        return started

    async def store_all(self, queue: str, sources: Iterable[Source]) -> list[File]:
        return [await self.store(queue, source) for source in sources]

    async def store(self, queue: str, source: Source) -> File:
        if (file := source.stored()) is not None:
            return file
        request = pb.UploadFileRequest(queue=queue, name=source.name, content_type=source.content_type)
        if self._keep_for is not None:
            request.keep_for.seconds = self._keep_for
        content = ContentReader(source, self.channel.mode)
        in_flight: deque[Reply] = deque()
        try:
            await content.open()
            return await self._send(request, content, in_flight)
        finally:
            for reply in in_flight:
                reply.cancel()
            content.close()

    async def _confirm_oldest(self, in_flight: deque[Reply]) -> None:
        try:
            await self.channel.receive(in_flight.popleft())
        except NotFound:
            # A later part may have arrived first and ended the upload. Its error has the reason.
            while in_flight:
                with contextlib.suppress(NotFound):
                    await self.channel.receive(in_flight.popleft())
            raise

    async def _send(self, common: pb.UploadFileRequest, content: ContentReader, in_flight: deque[Reply]) -> File:
        channel, digest, offset, part_size = self.channel, hashlib.sha256(), 0, _FIRST_PART
        while True:
            data = await content.read(part_size)
            digest.update(data)
            is_first, is_last = offset == 0, len(data) < part_size
            request = pb.UploadFileRequest(offset=offset, data=data, size_hint=content.size if is_first else 0)
            request.MergeFrom(common)
            offset += len(data)
            while len(in_flight) > (0 if is_last else _IN_FLIGHT - 1):
                await self._confirm_oldest(in_flight)
            if is_last:
                request.sha256 = digest.hexdigest()
            elif not is_first:
                in_flight.append(channel.start("UploadFile", request))
                continue
            response = pb.UploadFileResponse.FromString(await channel.call("UploadFile", request))
            if is_first:
                common.file_id, part_size = response.file.file_id, response.part_size or _FIRST_PART
                self._started.append(pb.AbortUploadRequest(queue=common.queue, file_id=common.file_id))
            if is_last:
                return read(File, response.file)
