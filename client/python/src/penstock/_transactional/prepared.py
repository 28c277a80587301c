"""A task that is complete before its transaction commits, including its files."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from penstock._files.channel import ClientChannel
from penstock._files.models import File
from penstock._files.sources import Source, add_files, check_paths
from penstock._files.upload import Uploads
from penstock._modes.mode import Mode
from penstock._new_task import NewTask
from penstock._producer import outgoing
from penstock._producer.client import Client
from penstock._producer.defaults import default_client
from penstock._proto import task_pb2 as task_pb
from penstock.errors import InvalidArgument

# The relay may be down for days.
_KEEP_FOR = 7 * 86_400


class Prepared(NamedTuple):
    spec: task_pb.TaskSpec
    """It lacks its files until they are uploaded."""
    sources: Sequence[Source]
    client: Client | None


def prepare(task: NewTask[Any], trace: Mapping[str, str] | None) -> Prepared:
    """Applies the middleware. It needs no broker."""
    _, _, data, sources = outgoing.write(task.queue, task.type, task.payload, task.options, trace)
    spec = task_pb.TaskSpec.FromString(data)
    if sources and spec.HasField("signal") and spec.HasField("unique_key"):
        raise InvalidArgument("files: cannot be combined with both signal and unique_key", field="files")
    check_paths(sources or ())
    return Prepared(spec, sources or (), task._client)


class LastingUploads:
    """Uploads the files of prepared tasks. As a context manager, it aborts the uploads if its block fails."""

    def __init__(self, mode: Mode) -> None:
        self._mode = mode
        self._by_client: dict[Client, Uploads[ClientChannel]] = {}
        self._files: list[tuple[task_pb.TaskSpec, list[File]]] = []

    async def __aenter__(self) -> LastingUploads:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *error: object) -> None:
        for uploads in self._by_client.values():
            await uploads.__aexit__(kind, *error)

    async def add(self, task: Prepared) -> None:
        """Reads the sources at once."""
        if not task.sources:
            return
        client = task.client or default_client()
        if client not in self._by_client:
            self._by_client[client] = Uploads(ClientChannel(client._core, self._mode), _KEEP_FOR)
        files: list[File] = []
        self._files.append((task.spec, files))
        for source in task.sources:
            await self._by_client[client].add(task.spec.queue, source, files)

    async def settle(self) -> None:
        """Adds the files to the specs."""
        for uploads in self._by_client.values():
            await uploads.settle()
        for spec, files in self._files:
            add_files(spec, files)


async def upload(task: Prepared, mode: Mode) -> None:
    async with LastingUploads(mode) as uploads:
        await uploads.add(task)
        await uploads.settle()
