"""A task that is complete before its transaction commits, including its files."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Any, NamedTuple

from penstock import _outgoing
from penstock._client import Client
from penstock._defaults import default_client
from penstock._files.channel import ClientChannel
from penstock._files.sources import Source, add_files, check_paths
from penstock._files.upload import Uploads
from penstock._modes.mode import Mode
from penstock._new_task import NewTask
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
    _, _, data, sources = _outgoing.write(task.queue, task.type, task.payload, task.options, trace)
    spec = task_pb.TaskSpec.FromString(data)
    if sources and spec.HasField("signal") and spec.HasField("unique_key"):
        raise InvalidArgument("files: cannot be combined with both signal and unique_key", field="files")
    check_paths(sources or ())
    return Prepared(spec, sources or (), task._client)


@contextlib.asynccontextmanager
async def uploading(tasks: Sequence[Prepared], mode: Mode) -> AsyncIterator[None]:
    """Adds the files to the specs, and aborts the uploads if the block fails."""
    async with contextlib.AsyncExitStack() as stack:
        for spec, sources, client in tasks:
            if sources:
                uploads = Uploads(ClientChannel((client or default_client())._core, mode), _KEEP_FOR)
                await stack.enter_async_context(uploads)
                add_files(spec, await uploads.store_all(spec.queue, sources))
        yield


async def upload(tasks: Sequence[Prepared], mode: Mode) -> None:
    async with uploading(tasks, mode):
        pass
