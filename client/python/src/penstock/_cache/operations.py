"""The requests of the result cache."""

from __future__ import annotations

import os

from penstock._cache.policy import CachePolicy
from penstock._convert import assign
from penstock._files.sources import add_files, require_stored
from penstock._new_task import NewTask, require_new_task
from penstock._producer import outgoing
from penstock._producer.frames import Part
from penstock._producer.operations import Operation
from penstock._proto import task_service_pb2 as pb
from penstock._rpc.calls import Method
from penstock.errors import InvalidArgument

_ENQUEUE = Method("TaskService/Enqueue", pb.EnqueueResponse)
_GET = Method("TaskService/GetCachedResult", pb.GetCachedResultResponse)
_INVALIDATE = Method("TaskService/InvalidateCache", pb.InvalidateCacheResponse)


def enqueue(part: Part) -> Operation[pb.EnqueueResult]:
    """Unlike EnqueueMany, this method returns a small cached result inline."""
    request = pb.EnqueueRequest(request_id=os.urandom(16).hex(), task=part.spec(0))
    return Operation(_ENQUEUE, request, lambda reply: reply.result)


def get_fallback(queue: str, lookup: pb.CacheLookup) -> Operation[pb.CachedResult]:
    request = pb.GetCachedResultRequest(queue=queue, key=lookup.key, max_age=lookup.fallback_max_age)
    return Operation(_GET, request, lambda response: response.cached)


def invalidate(target: NewTask | str, key: str | None, all: bool) -> list[Operation[bool]]:
    if [not isinstance(target, str), key is not None, bool(all)].count(True) != 1:
        raise InvalidArgument("target: pass a task, a queue with key=..., or a queue with all=True", field="target")
    if isinstance(target, str):
        request = pb.InvalidateCacheRequest(queue=target)
        if key is None:
            assign(request, "all", all)
        else:
            assign(request, "key", key)
        requests = [request]
    else:
        requests = _invalidations_of(require_new_task(target))
    return [Operation(_INVALIDATE, request, lambda response: bool(response.found)) for request in requests]


def _invalidations_of(task: NewTask) -> list[pb.InvalidateCacheRequest]:
    # Middleware and the option itself affect the key. The TTL does not.
    options = task.options.copy()
    policy = options["cache"] = (options.get("cache") or CachePolicy()).copy()
    policy.setdefault("ttl", 1)

    def request_for(payload: object) -> pb.InvalidateCacheRequest:
        request = pb.InvalidateCacheRequest()
        request.queue, _, spec, sources = outgoing.write(task.queue, task.type, payload, options, None)
        request.task.MergeFromString(spec)
        advice = "must be a penstock.File here; invalidate the result with its queue and key=task.cache.key"
        add_files(request.task, require_stored(sources or (), advice))
        return request

    if task._signature is None or task.options.get("cache"):
        return [request_for(task.payload)]
    # The call got its option `cache` from the enqueue, which fills in the defaults, or from middleware, which does not.
    filled = task._signature.with_defaults(task.payload)
    return [request_for(each) for each in ([filled] if filled == task.payload else [filled, task.payload])]
