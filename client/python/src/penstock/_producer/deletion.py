"""Deletes tasks by ID or unique key."""

from __future__ import annotations

import uuid

from penstock._convert import read
from penstock._models import Deletion
from penstock._producer.lookup import Key, by_key
from penstock._producer.operations import Operation
from penstock._proto import task_service_pb2 as pb
from penstock._rpc.calls import Method

_DELETE = Method("TaskService/DeleteTask", pb.DeleteTaskResponse)
_PREVIEW = Method("TaskService/PreviewDeleteTask", pb.PreviewDeleteTaskResponse)


def delete(task: str, dry_run: bool) -> Operation[Deletion]:
    def deleted(response: pb.DeleteTaskResponse) -> Deletion:
        response.deleted = 1  # a retry reports 0
        return read(Deletion, response)

    if dry_run:
        return Operation(_PREVIEW, pb.PreviewDeleteTaskRequest(task_id=task), _preview)
    return Operation(_DELETE, pb.DeleteTaskRequest(task_id=task, request_id=uuid.uuid4().hex), deleted)


def delete_by_key(key: Key, dry_run: bool) -> Operation[Deletion]:
    if dry_run:
        return by_key(_PREVIEW, pb.PreviewDeleteTaskRequest(), key, _preview)
    request = pb.DeleteTaskRequest(request_id=uuid.uuid4().hex)
    return by_key(_DELETE, request, key, lambda response: read(Deletion, response))


def _preview(response: pb.PreviewDeleteTaskResponse) -> Deletion:
    return read(Deletion, response.preview)
