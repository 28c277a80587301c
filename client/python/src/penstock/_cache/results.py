"""Gets the result of a task that may be cached. The generators yield the calls of either client."""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import TYPE_CHECKING, Any

from penstock import _payload
from penstock._cache import operations
from penstock._cache.models import Fetched
from penstock._clock import monotonic
from penstock._new_task import NewTask
from penstock._producer.frames import nobody
from penstock._producer.waits import describe_waiting, result_of, task_info
from penstock._proto import task_service_pb2 as pb
from penstock._status import of_one_task, with_size_advice
from penstock.errors import DeadlineExceeded, Error, NotFound

if TYPE_CHECKING:
    from penstock._producer.async_client import AsyncClient
    from penstock._producer.client import Client


Steps = Generator[Callable[[], Any], Any, Fetched[Any]]


def fetch(client: Client | AsyncClient, task: NewTask, deadline: float) -> Steps:
    part = client._core.part(task.queue, task.type, task.payload, task.options, nobody)
    part.deadline = min(deadline, part.deadline)
    try:
        if part.inputs is not None:
            started = monotonic()
            yield lambda: client._upload(part)
            deadline += monotonic() - started
        if client._core.spool is not None:
            yield lambda: client._follow_spool(part)
        enqueued = yield lambda: client._do(operations.enqueue(part), part.deadline - monotonic())
    except Error as error:
        part.done(error)
        if part.inputs is not None:
            part.inputs.discard_soon(error)
        raise with_size_advice(of_one_task(error), 1) from None
    part.done([enqueued])
    return (yield from resolve(client, part.queues[0], enqueued.task_id, enqueued.cache, task._result, deadline))


def resolve(
    client: Client | AsyncClient, queue: str, task_id: str, lookup: pb.CacheLookup, wanted: Any, deadline: float
) -> Steps:
    if lookup.HasField("cached"):
        return (yield from _read(client, lookup.cached, wanted, stale=lookup.status == pb.CACHE_STATUS_STALE))
    has_fallback = lookup.HasField("fallback_max_age")
    info = task_info((yield lambda: client._wait(task_id, deadline, has_fallback)))
    has_result = info.state == "completed" and info.result_content_type != _payload.UNAVAILABLE
    if has_fallback and not has_result and info.state != "cancelled":
        try:
            cached = yield lambda: client._do(operations.get_fallback(queue, lookup))
            return (yield from _read(client, cached, wanted, stale=cached.task_id != task_id))
        except NotFound:  # invalidated or expired since the enqueue
            if not info.finished:
                info = task_info((yield lambda: client._wait(task_id, deadline, False)))
    if not info.finished:
        raise DeadlineExceeded(
            f"task {task_id} ({info.type}) is still {info.state} at the timeout{describe_waiting(info)}"
        )
    return Fetched(result_of(info, wanted), task_id, False)


def _read(client: Client | AsyncClient, cached: pb.CachedResult, wanted: Any, *, stale: bool) -> Steps:
    if cached.result_included:
        value = _payload.decode_result(cached.task_id, cached.result, cached.result_content_type, wanted)
    else:
        value = yield lambda: client.wait(cached.task_id, client._core.timeout, type=wanted)
    return Fetched(value, cached.task_id, stale)
