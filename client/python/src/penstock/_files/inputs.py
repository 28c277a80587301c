"""Uploads the input files of an enqueue, before its tasks are sent."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from penstock._clock import monotonic
from penstock._files.channel import ClientChannel
from penstock._files.models import File
from penstock._files.sources import Source, add_files
from penstock._files.upload import Uploads
from penstock._modes.mode import Mode
from penstock._proto import task_service_pb2 as pb
from penstock._status import is_definite
from penstock.errors import Error

if TYPE_CHECKING:
    from penstock._core import Core
    from penstock._frames import Part


class Inputs:
    """The files of a `Part`, by the index of their task."""

    def __init__(self, sources: Mapping[int, list[Source]]) -> None:
        self._sources = sources
        self._uploads: Uploads[ClientChannel] | None = None

    async def upload(self, core: Core, part: Part, mode: Mode) -> None:
        """Adds the files to the tasks. Each request has the call's timeout, which starts again afterwards."""
        timeout = part.deadline - monotonic()
        request = pb.EnqueueManyRequest.FromString(part.data)
        self._uploads = Uploads(ClientChannel(core, mode, timeout))
        files: dict[int, list[File]] = {index: [] for index in self._sources}
        async with self._uploads as uploads:
            for index, sources in self._sources.items():
                for source in sources:
                    await uploads.add(part.queues[index], source, files[index])
            await uploads.settle()
        for index, stored in files.items():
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
