"""Uploads the input files of an enqueue, before its tasks are sent."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING

from penstock._clock import monotonic
from penstock._files.channel import ClientChannel
from penstock._files.models import File
from penstock._files.sources import Source, add_files, check_paths
from penstock._files.upload import Uploads
from penstock._modes.mode import Mode
from penstock._proto import task_service_pb2 as pb
from penstock._status import is_definite
from penstock.errors import Error

if TYPE_CHECKING:
    from penstock._producer.core import Core
    from penstock._producer.frames import Part


class Inputs:
    """The files of a `Part`, by the index of their task. As a context manager, it aborts them if its block fails."""

    def __init__(self) -> None:
        self.files: dict[int, list[File]] = {}
        self._unread: deque[tuple[str, Source, list[File]]] = deque()
        self._uploads: Uploads[ClientChannel] | None = None

    async def __aenter__(self) -> Inputs:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *error: object) -> None:
        if self._uploads is not None:
            await self._uploads.__aexit__(kind, *error)

    def add(self, index: int, queue: str, sources: list[Source]) -> None:
        check_paths(sources)
        self.files[index] = []
        self._unread.extend((queue, source, self.files[index]) for source in sources)

    async def read(self, core: Core, mode: Mode, timeout: float) -> Uploads[ClientChannel]:
        """Sends the sources that were added since the last call."""
        self._uploads = self._uploads or Uploads(ClientChannel(core, mode, timeout))
        while self._unread:
            await self._uploads.add(*self._unread.popleft())
        return self._uploads

    async def upload(self, core: Core, part: Part, mode: Mode) -> None:
        """Adds the files to the tasks. Each request has the call's timeout, which starts again afterwards."""
        timeout = part.deadline - monotonic()
        request = pb.EnqueueManyRequest.FromString(part.data)
        async with self:
            await (await self.read(core, mode, timeout)).settle()
        for index, stored in self.files.items():
            add_files(request.tasks[index], stored)
        part.data, part.deadline = request.SerializeToString(), monotonic() + timeout

    async def discard(self, error: BaseException) -> None:
        """Takes the error of the enqueue."""
        if self._uploads is not None and isinstance(error, Error) and is_definite(error):
            await self._uploads.abort()

    def discard_soon(self, error: BaseException) -> None:
        """For a thread that must not block."""
        if self._uploads is not None and isinstance(error, Error) and is_definite(error):
            self._uploads.channel.start_aborts(self._uploads.take_aborts())
