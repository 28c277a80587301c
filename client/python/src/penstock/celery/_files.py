"""Uploads and downloads the task file that holds a large message."""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Callable, Iterator

from penstock._proto import file_service_pb2 as pb
from penstock._proto import task_pb2
from penstock.celery._http import BrokerError, BrokerUnavailable, Http

_NAME = "message"
# Outlasts the retries of the enqueue.
_KEEP_SECONDS = 600


@contextlib.contextmanager
def uploaded(http: Http, queue: str, content: bytes, timeout: float) -> Iterator[task_pb2.TaskFile]:
    """Deletes the file afterwards, unless a task has got it. A repeated enqueue keeps the file of the first one."""
    request = pb.UploadFileRequest(queue=queue, name=_NAME, size_hint=len(content))
    request.keep_for.seconds = _KEEP_SECONDS

    def send() -> pb.UploadFileResponse:
        return pb.UploadFileResponse.FromString(http.call("FileService/UploadFile", request, retry_for=timeout))

    # Only the first request is not idempotent. It has no data, so a lost response leaves no content behind.
    first = send()
    request.file_id = first.file.file_id
    is_reachable = True
    try:
        for offset in range(0, len(content), first.part_size):
            request.offset, request.data = offset, content[offset : offset + first.part_size]
            if offset + first.part_size >= len(content):
                request.sha256 = hashlib.sha256(content).hexdigest()
            file = send().file
        yield file
    except BrokerUnavailable:
        is_reachable = False
        raise
    finally:
        if is_reachable:
            with contextlib.suppress(BrokerError):  # the upload also expires by itself
                http.call("FileService/AbortUpload", pb.AbortUploadRequest(queue=queue, file_id=request.file_id))


def download(
    http: Http, task_id: str, file: task_pb2.TaskFile, fencing_token: int, is_wanted: Callable[[], bool]
) -> bytes:
    """Without a fencing token, this requires the read-payloads permission. Raises ValueError for corrupt content."""
    request = pb.ReadFileRequest(task_id=task_id, file_id=file.file_id, fencing_token=fencing_token)
    parts: list[bytes] = []
    digest = hashlib.sha256()
    while request.offset < file.size:
        if not is_wanted():
            raise BrokerError("the download was abandoned", "aborted")
        if not (part := pb.ReadFileResponse.FromString(http.call("FileService/ReadFile", request)).data):
            break
        parts.append(part)
        digest.update(part)
        request.offset += len(part)
    if digest.hexdigest() != file.sha256:
        raise ValueError("the file with the message does not match its SHA-256 checksum")
    return b"".join(parts)
