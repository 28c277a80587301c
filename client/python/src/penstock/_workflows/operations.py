"""The workflow calls of both clients."""

from __future__ import annotations

import uuid
from typing import Any

from penstock import _payload
from penstock._convert import read
from penstock._producer.lookup import Key
from penstock._producer.operations import GET_WORKFLOW, Operation, nothing
from penstock._proto import workflow_service_pb2 as pb
from penstock._rpc.calls import Method
from penstock._workflows.models import WorkflowInfo

_SIGNAL = Method("WorkflowService/SignalTask", pb.SignalTaskResponse)
_RETRY = Method("WorkflowService/RetryWorkflow", pb.RetryWorkflowResponse, once=True)


def signal(name: str, value: Any, type: Any, request_id: str | None, target: str | Key) -> Operation[str]:
    request = pb.SignalTaskRequest(name=name, request_id=request_id or uuid.uuid4().hex)
    if isinstance(target, Key):
        target.fill(request)
    else:
        request.task_id = target
    if value is not None:
        remedy = "pass type={} to this call and to wait_for_signal"
        request.value.data, request.value.content_type = _payload.encode_as(value, type, "value", remedy)
    return Operation(_SIGNAL, request, lambda response: str(response.task_id))


def get(task: str, include_values: bool, step: str | None) -> Operation[WorkflowInfo]:
    request = pb.GetWorkflowRequest(task_id=task, include_values=include_values, step=step)
    return Operation(GET_WORKFLOW, request, lambda response: read(WorkflowInfo, response))


def retry(task: str, from_step: str | None) -> Operation[None]:
    request = pb.RetryWorkflowRequest(task_id=task, from_step=from_step)
    return Operation(_RETRY, request, nothing)
