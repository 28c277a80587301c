"""The workflow calls of both clients."""

from __future__ import annotations

import uuid
from typing import Any

from penstock import _payload
from penstock._calls import Method
from penstock._convert import read
from penstock._operations import GET_WORKFLOW, Operation, warn_of_retry
from penstock._proto import workflow_service_pb2 as pb
from penstock._workflows.models import WorkflowInfo
from penstock.errors import Unimplemented

_SIGNAL = Method("WorkflowService/SignalTask", pb.SignalTaskResponse)
_RETRY = Method("WorkflowService/RetryWorkflow", pb.RetryWorkflowResponse, once=True)


def signal(name: str, value: Any, request_id: str | None, **target: Any) -> Operation[str]:
    request = pb.SignalTaskRequest(name=name, request_id=request_id or uuid.uuid4().hex, **target)
    if value is not None:
        request.value.data, request.value.content_type = _payload.encode(value, "value")
    return Operation(_SIGNAL, request, lambda response: str(response.task_id))


def get(task: str, include_values: bool, step: str | None) -> Operation[WorkflowInfo]:
    def read_workflow(response: pb.GetWorkflowResponse) -> WorkflowInfo:
        info = read(WorkflowInfo, response)
        if (include_values and _lacks_values(info)) or (step and any(each.name != step for each in info.steps)):
            raise Unimplemented("the broker does not support include_values and step; upgrade it")
        return info

    request = pb.GetWorkflowRequest(task_id=task, include_values=include_values, step=step)
    return Operation(GET_WORKFLOW, request, read_workflow)


def _lacks_values(info: WorkflowInfo) -> bool:
    return any(signal.value is None for signal in info.unread_signals) or any(
        step.value is None
        for step in info.steps
        if step.kind in ("run", "call", "signal") and step.state == "completed" and not step.timed_out
    )


def retry(task: str, from_step: str | None) -> Operation[None]:
    request = pb.RetryWorkflowRequest(task_id=task, from_step=from_step)
    return Operation(_RETRY, request, lambda response: warn_of_retry(task, response))
