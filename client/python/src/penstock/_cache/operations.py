"""The requests of the result cache."""

from __future__ import annotations

import uuid

from penstock import _outgoing
from penstock._cache.policy import CachePolicy
from penstock._calls import Method
from penstock._convert import assign
from penstock._frames import Part
from penstock._new_task import NewTask, require_new_task
from penstock._operations import Operation
from penstock._proto import task_service_pb2 as pb
from penstock.errors import InvalidArgument

_ENQUEUE = Method("TaskService/Enqueue", pb.EnqueueResponse)
_GET = Method("TaskService/GetCachedResult", pb.GetCachedResultResponse)
_INVALIDATE = Method("TaskService/InvalidateCache", pb.InvalidateCacheResponse)


def enqueue(part: Part) -> Operation[pb.EnqueueResult]:
    """Unlike EnqueueMany, this method returns a small cached result inline."""
    (spec,) = pb.EnqueueManyRequest.FromString(part.data).tasks
    return Operation(_ENQUEUE, pb.EnqueueRequest(request_id=uuid.uuid4().hex, task=spec), lambda reply: reply.result)


def get_fallback(queue: str, lookup: pb.CacheLookup) -> Operation[pb.CachedResult]:
    request = pb.GetCachedResultRequest(queue=queue, key=lookup.key, max_age=lookup.fallback_max_age)
    return Operation(_GET, request, lambda response: response.cached)


def invalidate(target: NewTask | str, key: str | None, all: bool) -> Operation[bool]:
    if [not isinstance(target, str), key is not None, bool(all)].count(True) != 1:
        raise InvalidArgument("target: pass a task, a queue with key=..., or a queue with all=True", field="target")
    request = pb.InvalidateCacheRequest()
    if isinstance(target, str):
        request.queue = target
        if key is None:
            assign(request, "all", all)
        else:
            assign(request, "key", key)
    else:
        task = require_new_task(target)
        # Middleware and the option itself affect the key. The TTL does not.
        options = task.options.copy()
        policy = options["cache"] = (options.get("cache") or CachePolicy()).copy()
        policy.setdefault("ttl", 1)
        request.queue, spec = _outgoing.write(task.queue, task.type, task.payload, options, None)
        request.task.MergeFromString(spec)
    return Operation(_INVALIDATE, request, lambda response: bool(response.found))
