"""Uploads files in parts, with a bounded number of them in memory."""

from __future__ import annotations

import contextlib
import hashlib
from collections import deque
from collections.abc import Iterable
from typing import NamedTuple

from penstock._convert import read
from penstock._files.channel import Channel
from penstock._files.content import ContentReader
from penstock._files.models import File
from penstock._files.sources import Source
from penstock._modes.replies import Reply
from penstock._proto import file_service_pb2 as pb
from penstock.errors import Error

_FIRST_PART = 64 << 10
_FILES_IN_FLIGHT = 16
_PARTS_IN_FLIGHT = 8


class _Unconfirmed(NamedTuple):
    answer: Reply | File
    """The reply to the last request, or a file that needs no upload."""
    queue: str
    files: list[File]


class Uploads[C: Channel]:
    """The uploads of one call. As a context manager, it aborts them if its block fails."""

    def __init__(self, channel: C, keep_for: int | None = None) -> None:
        self.channel = channel
        self._keep_for = keep_for
        self._queues: dict[str, str] = {}  # by the ID of an upload that no task has
        self._unconfirmed: deque[_Unconfirmed] = deque()

    async def __aenter__(self) -> Uploads[C]:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *error: object) -> None:
        if kind not in (None, GeneratorExit):  # a coroutine that is being destroyed cannot wait
            await self._drop_unconfirmed(wait=kind is not None and issubclass(kind, Exception))
            await self.abort()

    async def abort(self) -> None:
        await self.channel.abort(self.take_aborts())

    def take_aborts(self) -> list[pb.AbortUploadRequest]:
        queues, self._queues = self._queues, {}
        return [pb.AbortUploadRequest(queue=queue, file_id=file_id) for file_id, queue in queues.items()]

    def forget(self, files: Iterable[File]) -> None:
        """For files that a task has got."""
        for file in files:
            self._queues.pop(file.file_id, None)

    async def store_all(self, queue: str, sources: Iterable[Source]) -> list[File]:
        files: list[File] = []
        for source in sources:
            await self.add(queue, source, files)
        await self.settle()
        return files

    async def add(self, queue: str, source: Source, files: list[File]) -> int:
        """Reads the whole source, and returns how many bytes it has sent.

        It does not wait for the last response, so that small files overlap. This or a later call, at the latest
        `settle`, appends the files in order, up to the first that fails.
        """
        if len(self._unconfirmed) == _FILES_IN_FLIGHT:
            await self._confirm_oldest()
        file = source.stored()
        answer, size = (file, 0) if file is not None else await self._upload(queue, source)
        self._unconfirmed.append(_Unconfirmed(answer, queue, files))
        return size

    async def settle(self) -> None:
        while self._unconfirmed:
            await self._confirm_oldest()

    async def _confirm_oldest(self) -> None:
        answer, queue, files = self._unconfirmed.popleft()
        try:
            files.append(answer if isinstance(answer, File) else read(File, (await self._receive(answer, queue)).file))
        except Exception:
            await self._drop_unconfirmed(wait=True)
            raise

    async def _drop_unconfirmed(self, *, wait: bool) -> None:
        """Only its response has the ID with which a small file can be aborted."""
        while self._unconfirmed:
            answer, queue, _ = self._unconfirmed.popleft()
            if isinstance(answer, Reply) and (wait or not answer.cancel()):
                with contextlib.suppress(Error):  # the call fails with an earlier error
                    await self._receive(answer, queue)

    async def _receive(self, reply: Reply, queue: str) -> pb.UploadFileResponse:
        response = pb.UploadFileResponse.FromString(await self.channel.receive(reply))
        self._queues[response.file.file_id] = queue
        return response

    async def _upload(self, queue: str, source: Source) -> tuple[Reply, int]:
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

    async def _send(
        self, common: pb.UploadFileRequest, content: ContentReader, in_flight: deque[Reply]
    ) -> tuple[Reply, int]:
        """Returns the reply to the last request, and the size."""
        channel, digest, offset, part_size = self.channel, hashlib.sha256(), 0, _FIRST_PART
        while True:
            data = await content.read(part_size)
            digest.update(data)
            is_first, is_last = offset == 0, len(data) < part_size
            request = pb.UploadFileRequest(offset=offset, data=data, size_hint=content.size if is_first else 0)
            request.MergeFrom(common)
            offset += len(data)
            while len(in_flight) > (0 if is_last else _PARTS_IN_FLIGHT - 1):
                await channel.receive(in_flight.popleft())
            if is_last:
                request.sha256 = digest.hexdigest()
                return channel.start("UploadFile", request), offset
            reply = channel.start("UploadFile", request)
            if is_first:
                response = await self._receive(reply, common.queue)
                common.file_id, part_size = response.file.file_id, response.part_size or _FIRST_PART
            else:
                in_flight.append(reply)
