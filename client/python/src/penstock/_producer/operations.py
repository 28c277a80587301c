"""The calls about tasks: what is sent, and what is made of the answer. Both clients have them."""

from __future__ import annotations

import uuid
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Literal, TypedDict

from penstock import _models as models
from penstock import _payload
from penstock._convert import assign, read
from penstock._costs import normalize_costs
from penstock._names import check_names
from penstock._options import PLACES, CommonOptions, fill_spec, without_timeout
from penstock._producer.core import Core
from penstock._producer.masks import map_change
from penstock._proto import task_pb2 as task_pb
from penstock._proto import task_service_pb2 as pb
from penstock._proto import workflow_service_pb2 as workflow_pb
from penstock._rpc.calls import Method
from penstock._rpc.streams import Stream
from penstock._times import Seconds, to_datetime
from penstock.errors import InvalidArgument


class Operation[T]:
    """One call and the value that it gives."""

    __slots__ = ("method", "read", "request")

    def __init__(self, method: Method[Any], request: Any, read: Callable[[Any], T]) -> None:
        self.method = method
        self.request: bytes = request.SerializeToString()
        self.read = read


def nothing(response: Any) -> None:
    return None


class TaskChange(CommonOptions, total=False):
    """What can be changed of a task that waits. Not its key, unique key and cache."""

    queue: str
    payload: Any
    headers: Mapping[str, str | None] | None
    worker_labels: Mapping[str, str | None] | None
    named_costs: Mapping[str, int | None] | None
    release: str | None
    """Moves a started durable handler to this release, or unpins it with None. Pass it alone."""
    timeout: Seconds | None
    """Limits this call. Default: the client's."""


class TaskFilter(TypedDict, total=False):
    """Which tasks of a queue: those that everything that is set fits."""

    states: Iterable[models.TaskState]
    type: str
    tag: str
    key: str
    group: str
    unique_key: str
    """Tasks with this unique key, whether or not they still hold it."""
    start_create_time: Any
    """A datetime: tasks that the broker accepted at or after this time."""
    end_create_time: Any
    """A datetime: tasks that the broker accepted before this time."""
    error: str
    """Tasks whose last attempt failed with an error that has this text."""
    where: str
    """A condition on payloads that are JSON: `payload.customer == 42`. docs/operations/bulk.md has the language."""
    parent: str
    """The direct children of this task."""
    workflows: bool
    """Only tasks with `is_workflow`."""
    release: str
    """Workflows that are pinned to this release."""
    stopped: bool
    """Only workflows with a `stop`."""
    worker: str
    """Running tasks on the worker with this name."""


def fill_filter(message: Any, queue: str, filter: Mapping[str, Any], options: Iterable[str]) -> None:
    """`options` are the other parameters of the call, which a misspelled name may have meant."""
    check_names(filter, {*TaskFilter.__annotations__, *options}, "the call")
    require_values(filter, ["unique_key"])
    assign(message, "queue", queue)
    for name, value in filter.items():
        if value is not None:
            assign(message, name, value)


def require_values(filter: Mapping[str, Any], names: Iterable[str], scope: str = "the queue") -> None:
    """An empty condition would match every task."""
    for name in names:
        if name in filter and filter[name] in (None, ""):
            problem = f"is {filter[name]!r}; give it a value, or omit it to match all tasks of {scope}"
            raise InvalidArgument(f"{name}: {problem}", field=name)


GET_WORKFLOW = Method("WorkflowService/GetWorkflow", workflow_pb.GetWorkflowResponse)
GET = Method("TaskService/GetTask", pb.GetTaskResponse)
_LIST = Method("TaskService/ListTasks", pb.ListTasksResponse)
_SEARCH = Method("TaskService/SearchTasks", pb.SearchTasksResponse)
_LINK = Method("TaskService/CreateResultLink", pb.CreateResultLinkResponse)
_LOG = Method("TaskService/ListTaskLogLines", pb.ListTaskLogLinesResponse)
EXPLAIN = Method("TaskService/ExplainTask", pb.ExplainTaskResponse)
CANCEL = Method("TaskService/CancelTask", pb.CancelTaskResponse)
_RETRY = Method("TaskService/RetryTask", pb.RetryTaskResponse)
_RERUN = Method("TaskService/RerunTask", pb.RerunTaskResponse)
_UPDATE = Method("TaskService/UpdateTask", pb.UpdateTaskResponse)


def get(task: str, include_payload: bool) -> Operation[models.TaskInfo]:
    request = pb.GetTaskRequest(task_id=task, include_payload=include_payload)
    return Operation(GET, request, lambda response: read(models.TaskInfo, response.task))


def list_page(
    queue: str | None, filter: Mapping[str, Any], page_size: int, page_token: str
) -> Operation[models.Page[models.TaskInfo]]:
    request: pb.ListTasksRequest | pb.SearchTasksRequest
    if queue is None:
        require_values(filter, ["group"], "all queues")
        request = pb.SearchTasksRequest(page_token=page_token)
    else:
        request = pb.ListTasksRequest(page_token=page_token, include_last_error=True)
    assign(request, "page_size", page_size)
    fill_filter(request.filter, queue or "", filter, ("page_size", "page_token"))

    def read_page(response: pb.ListTasksResponse | pb.SearchTasksResponse) -> models.Page[models.TaskInfo]:
        return models.Page([read(models.TaskInfo, task) for task in response.tasks], response.next_page_token)

    return Operation(_SEARCH if queue is None else _LIST, request, read_page)


def result_link(task: str, lifetime: Seconds | None) -> Operation[models.ResultLink]:
    request = pb.CreateResultLinkRequest(task_id=task)
    if lifetime is not None:
        assign(request, "lifetime", lifetime)
    return Operation(_LINK, request, lambda response: read(models.ResultLink, response))


def log(task: str, after: int) -> Operation[models.TaskLog]:
    request = pb.ListTaskLogLinesRequest(task_id=task, after_position=after)
    return Operation(_LOG, request, lambda response: read(models.TaskLog, response))


def explain(task: str) -> Operation[models.Explanation]:
    return Operation(EXPLAIN, pb.ExplainTaskRequest(task_id=task), lambda response: read(models.Explanation, response))


def cancel(task: str, reason: str, force: bool) -> Operation[bool]:
    request = pb.CancelTaskRequest(task_id=task, reason=reason, force=force, request_id=uuid.uuid4().hex)
    return Operation(CANCEL, request, lambda response: bool(response.state == task_pb.TASK_STATE_CANCELLED))


def retry(task: str) -> Operation[None]:
    return Operation(_RETRY, pb.RetryTaskRequest(task_id=task), nothing)


def rerun(task: str, request_id: str) -> Operation[str]:
    request = pb.RerunTaskRequest(task_id=task, request_id=request_id)
    return Operation(_RERUN, request, lambda response: str(response.task_id))


def update(task: str, revision: int | None, options: Mapping[str, Any]) -> Operation[models.Changed]:
    request = pb.UpdateTaskRequest(task_id=task, revision=revision)
    check_names(options, {*TaskChange.__annotations__, "revision"}, "an update")
    changes = normalize_costs(without_timeout(options))
    mask = request.update_mask.paths
    if "release" in changes:
        assign(request, "release", changes.pop("release") or "")
    if "payload" in changes:
        request.spec.payload, request.spec.content_type = _payload.encode(changes.pop("payload"))
        mask.extend(["payload", "content_type"])
    if "queue" in changes:
        assign(request.spec, "queue", changes.pop("queue"))
        mask.append("queue")
    for name, value in changes.items():
        if name in _MAPS:
            changes[name], paths = map_change(name, value)
            mask.extend(paths)
        elif name not in mask:
            mask.append(_RETRY_PATHS.get(name, name))
    fill_spec(request.spec, changes)
    return Operation(_UPDATE, request, _changed)


def _changed(response: pb.UpdateTaskResponse) -> models.Changed:
    return models.Changed(revision=response.revision, run_time=to_datetime(response.run_time))


_MAPS = ("headers", "worker_labels", "named_costs")
_RETRY_PATHS = {name: ".".join(place) for name, place in PLACES.items() if place[0] == "retry_policy"}


FinishedState = Literal["completed", "cancelled", "dead"]


def watch(core: Core, request: pb.WatchTaskRequest) -> Stream[models.TaskInfo]:
    def read_task(message: bytes, after_gap: bool) -> tuple[models.TaskInfo, bool]:
        info = read(models.TaskInfo, pb.WatchTaskResponse.FromString(message).task)
        request.CopyFrom(pb.WatchTaskRequest(task_id=info.id))  # after a reconnect, a key might select a newer task
        return info, info.finished

    return core.stream("TaskService/WatchTask", request, read_task)


def subscribe(core: Core, queue: str, type: str, states: Iterable[FinishedState]) -> Stream[models.Update]:
    def read_update(message: bytes, after_gap: bool) -> tuple[models.Update, bool]:
        response = pb.SubscribeTasksResponse.FromString(message)
        tasks = [read(models.FinishedTask, event) for event in response.events]
        return models.Update(tasks=tasks, missed=response.missed, gap=after_gap), False

    request = pb.SubscribeTasksRequest(type=type)
    assign(request, "queue", queue)
    assign(request, "states", states)
    return core.stream("TaskService/SubscribeTasks", request, read_update)
