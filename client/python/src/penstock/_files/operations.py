"""The requests of a client for the files of a task."""

from __future__ import annotations

from penstock._calls import Method
from penstock._convert import assign, read
from penstock._files.models import FileLink
from penstock._files.sources import check_file_name
from penstock._operations import Operation
from penstock._proto import file_service_pb2 as pb
from penstock._times import Seconds

_CREATE_LINK = Method("FileService/CreateFileLink", pb.CreateFileLinkResponse)


def select(task: str, name: str, input: bool) -> pb.ReadFileRequest:
    return pb.ReadFileRequest(task_id=task, name=check_file_name(name, "name"), input=input)


def create_link(task: str, name: str, input: bool, lifetime: Seconds | None) -> Operation[FileLink]:
    request = pb.CreateFileLinkRequest(task_id=task, name=check_file_name(name, "name"), input=input)
    if lifetime is not None:
        assign(request, "lifetime", lifetime)
    return Operation(_CREATE_LINK, request, lambda response: read(FileLink, response))
