"""The requests of a client for the files of a task."""

from __future__ import annotations

from collections.abc import Mapping

from penstock._convert import assign, read
from penstock._files.channel import ClientChannel
from penstock._files.models import File, FileLink, StoredFile
from penstock._files.sources import check_file_name, to_file
from penstock._proto import file_service_pb2 as pb
from penstock._times import Seconds
from penstock.errors import NotFound


def select(task: str, file: str | StoredFile, input: bool) -> pb.ReadFileRequest:
    if not isinstance(file, File | Mapping):
        return pb.ReadFileRequest(task_id=task, name=check_file_name(file, "name"), input=input)
    stored = to_file(file, "name")
    return pb.ReadFileRequest(task_id=task, name=stored.name, input=input, file_id=stored.file_id)


async def create_link(channel: ClientChannel, file: pb.ReadFileRequest, lifetime: Seconds | None) -> FileLink:
    request = pb.CreateFileLinkRequest(task_id=file.task_id, name=file.name, input=file.input)
    if lifetime is not None:
        assign(request, "lifetime", lifetime)
    if file.file_id:  # a link selects by name, and an input and an output can have the same name
        file.length = 0
        request.name = file.name = pb.ReadFileResponse.FromString(await channel.call("ReadFile", file)).file.name
        request.input = file.input or await _is_input(channel, file)
    return read(FileLink, pb.CreateFileLinkResponse.FromString(await channel.call("CreateFileLink", request)))


async def _is_input(channel: ClientChannel, file: pb.ReadFileRequest) -> bool:
    request = pb.ReadFileRequest(task_id=file.task_id, name=file.name, input=True, length=0)
    try:
        return pb.ReadFileResponse.FromString(await channel.call("ReadFile", request)).file.file_id == file.file_id
    except NotFound:
        return False
