"""Stores task files for the test helpers that have no broker."""

from __future__ import annotations

import datetime
import secrets
import threading
from collections import defaultdict
from collections.abc import Callable, Container, Iterable
from dataclasses import dataclass, field
from urllib.parse import quote

from google.protobuf.message import Message

from penstock._files.sources import FILES_MAX
from penstock._proto import file_service_pb2 as pb
from penstock._proto import task_pb2 as task_pb
from penstock.errors import FailedPrecondition, InvalidArgument, NotFound
from penstock.testing._content_types import content_type_of

# The defaults of a broker without configuration.
_FILE_BYTES_MAX = 256 << 20
_PART_SIZE = 1 << 20
_LINK_LIFETIME = datetime.timedelta(days=1)

FindTask = Callable[[str], task_pb.Task]


@dataclass
class _Attachment:
    file: task_pb.TaskFile
    step: str
    before_checkpoint: bool = False


@dataclass
class _Content:
    data: bytearray = field(default_factory=bytearray)
    sha256: str = ""
    has_task: bool = False


class MemoryFiles:
    """Thread-safe. The parts of an upload arrive in order, because each call returns its response."""

    def __init__(self, tasks: dict[str, task_pb.Task]) -> None:
        self._tasks = tasks
        self._lock = threading.RLock()
        self._contents: dict[str, _Content] = {}
        self._attachments: dict[str, list[_Attachment]] = defaultdict(list)

    def call(self, method: str, request: bytes, find: FindTask) -> bytes:
        response: Message
        with self._lock:
            if method == "UploadFile":
                response = self._upload(pb.UploadFileRequest.FromString(request))
            elif method == "AbortUpload":
                response = self._abort(pb.AbortUploadRequest.FromString(request))
            elif method == "AttachFile":
                response = self._attach(pb.AttachFileRequest.FromString(request))
            else:
                response = self._read(pb.ReadFileRequest.FromString(request), find)
        return response.SerializeToString()

    def content(self, file: task_pb.TaskFile) -> bytes:
        return bytes(self._contents[file.file_id].data)

    def claim(self, files: Iterable[task_pb.TaskFile]) -> None:
        """Gives the files to a task."""
        with self._lock:
            for file in files:
                if file.file_id not in self._contents:
                    raise InvalidArgument(f"files: the file {file.name!r} does not exist in this test", field="files")
                self._contents[file.file_id].has_task = True

    def outputs(self, task: task_pb.Task) -> list[task_pb.TaskFile]:
        """The files that a completion publishes: the attachments, and the inputs that the result has handles of."""
        with self._lock:
            latest = {each.file.name: each.file for each in self._attachments.get(task.task_id, ())}
        published = {file.file_id for file in latest.values()}
        for file in sorted(task.spec.files, key=lambda file: file.name):
            if file.file_id not in published and file.file_id.encode() in task.result:
                published.add(file.file_id)
                latest.setdefault(file.name, file)
        return [latest[name] for name in sorted(latest)]

    def on_checkpoint(self, task_id: str) -> None:
        with self._lock:
            for attachment in self._attachments.get(task_id, ()):
                attachment.before_checkpoint = True

    def on_step_failed(self, task_id: str, step: str) -> None:
        self._keep(task_id, lambda each: each.step != step)

    def on_new_attempt(self, task_id: str, completed_steps: Container[str]) -> None:
        self._keep(task_id, lambda each: each.before_checkpoint or each.step in completed_steps)

    def _keep(self, task_id: str, is_kept: Callable[[_Attachment], bool]) -> None:
        with self._lock:
            if task_id in self._attachments:
                self._attachments[task_id] = list(filter(is_kept, self._attachments[task_id]))

    def _upload(self, request: pb.UploadFileRequest) -> pb.UploadFileResponse:
        file_id = request.file_id or secrets.token_hex(16)
        if request.file_id and file_id not in self._contents:
            raise NotFound(f"the upload of {request.name!r} was aborted")
        if max(request.size_hint, request.offset + len(request.data)) > _FILE_BYTES_MAX:
            self._contents.pop(file_id, None)
            problem = f"the file {request.name!r} exceeds {_FILE_BYTES_MAX:,} bytes, a broker's default limits.file"
            raise InvalidArgument(problem, limit="limits.file")
        content = self._contents.setdefault(file_id, _Content())
        content.data += request.data
        content.sha256, size = request.sha256, len(content.data)
        content_type = request.content_type or content_type_of(request.name)
        file = task_pb.TaskFile(
            name=request.name, content_type=content_type, size=size, sha256=request.sha256, file_id=file_id
        )
        return pb.UploadFileResponse(file=file, part_size=_PART_SIZE)

    def _abort(self, request: pb.AbortUploadRequest) -> pb.AbortUploadResponse:
        if request.file_id in self._contents and not self._contents[request.file_id].has_task:
            del self._contents[request.file_id]
        return pb.AbortUploadResponse()

    def _attach(self, request: pb.AttachFileRequest) -> pb.AttachFileResponse:
        attachments = self._attachments[request.task_id]
        if len({request.file.name, *(each.file.name for each in attachments)}) > FILES_MAX:
            raise InvalidArgument(f"a task can have at most {FILES_MAX:,} output files", field="file")
        self.claim([request.file])
        attachments.append(_Attachment(request.file, request.step))
        return pb.AttachFileResponse()

    def _read(self, request: pb.ReadFileRequest, find: FindTask) -> pb.ReadFileResponse:
        task = find(request.task_id)
        if not request.file_id:
            file = _by_name(task, request.name, request.input)
        elif request.fencing_token:
            named = (each for each in task.spec.files if (each.name, each.file_id) == (request.name, request.file_id))
            file = next(named, None) or self._any_file(task, request)
        else:
            files = (*(() if request.input else task.files), *_inputs(task))
            if not (matches := [each for each in files if each.file_id == request.file_id]):
                raise NotFound(f"task {task.task_id} has no file {request.name!r} with this file_id")
            file = next((each for each in matches if each.name == request.name), matches[0])
        data = self._contents[file.file_id].data[request.offset : request.offset + request.length]
        return pb.ReadFileResponse(file=file, data=bytes(data))

    def _any_file(self, reader: task_pb.Task, request: pb.ReadFileRequest) -> task_pb.TaskFile:
        """A handler can read a file for as long as any task has it."""
        name, file_id = request.name, request.file_id
        files = (file for task in (reader, *self._tasks.copy().values()) for file in self._held_by(task))
        if all(file.file_id != file_id for file in files):
            raise NotFound(f"file {name!r} does not exist, because no task has it; pass it in the option files")
        content = self._contents[file_id]
        return task_pb.TaskFile(
            name=name,
            content_type=content_type_of(name),
            size=len(content.data),
            sha256=content.sha256,
            file_id=file_id,
        )

    def _held_by(self, task: task_pb.Task) -> Iterable[task_pb.TaskFile]:
        pending = () if task.HasField("end_time") else self._attachments.get(task.task_id, ())
        return (*_inputs(task), *task.files, *(each.file for each in pending))


def create_link(request: pb.CreateFileLinkRequest, find: FindTask, now: datetime.datetime) -> pb.CreateFileLinkResponse:
    """The URL identifies the file, but no server has it."""
    task = find(request.task_id)
    if request.input or task.HasField("end_time"):
        _by_name(task, request.name, request.input)
    lifetime = request.lifetime.ToTimedelta() if request.HasField("lifetime") else _LINK_LIFETIME
    if not datetime.timedelta(seconds=1) <= lifetime <= datetime.timedelta(days=30):
        raise InvalidArgument(f"lifetime: must be from 1 s to 30 days, got {lifetime}", field="lifetime")
    query = "?input=true" if request.input else ""
    link = pb.CreateFileLinkResponse(url=f"https://penstock.invalid/{task.task_id}/{quote(request.name)}{query}")
    link.expire_time.FromDatetime(now + lifetime)
    return link


def _inputs(task: task_pb.Task) -> Iterable[task_pb.TaskFile]:
    return task.spec.files if task.state != task_pb.TASK_STATE_COMPLETED or task.spec.keep_input else ()


def _by_name(task: task_pb.Task, name: str, input: bool) -> task_pb.TaskFile:
    files = {file.name: file for file in (_inputs(task) if input else task.files)}
    if name in files:
        return files[name]
    note = ""
    if any(file.name == name for file in _inputs(task)):
        note = "; to read the input with this name, pass input=True"
    elif any(file.name == name for file in task.spec.files):
        note = "; a completed task retains its inputs only with keep_input"
    if not input and not task.HasField("end_time"):
        raise FailedPrecondition(f"task {task.task_id} is unfinished; wait for it before reading its outputs{note}")
    kind = "input" if input else "output"
    raise NotFound(f"task {task.task_id} has no {kind} file {name!r}; its {kind}s: {', '.join(files) or 'none'}{note}")
