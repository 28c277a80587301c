"""The task option `cache`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, TypedDict

from penstock._codecs.untyped import to_plain
from penstock._convert import assign
from penstock._names import check_names
from penstock._payload import BINARY
from penstock._proto import task_pb2 as task_pb
from penstock._times import Seconds, to_seconds
from penstock.errors import InvalidArgument

_DURATION_MAX = 365 * 86_400


class CachePolicy(TypedDict, total=False):
    """Reuses the result of an equal task. Durations count from that task's completion."""

    ttl: Seconds
    """How long a result is fresh. Required."""
    stale_while_revalidate: Seconds | None
    """How long after the TTL the result is still returned, while one task refreshes it."""
    stale_if_error: Seconds | None
    """How long after the TTL the result may replace that of a failing task."""
    key: str | None
    """Identifies the result within the queue. Default: a hash of the type, the group, the payload and `vary`."""
    vary: Sequence[str] | None
    """The headers on which the result depends. Default: all except trace context, or none with `key`."""


def fill_cache(spec: task_pb.TaskSpec, policy: object) -> None:
    if not isinstance(policy, Mapping):
        raise InvalidArgument(f"cache: must be a dict such as {{'ttl': 60}}, got {policy!r:.60}", field="cache")
    check_names(policy, CachePolicy.__annotations__, "cache")
    if policy.get("ttl") is None:
        raise InvalidArgument("cache.ttl: is required; set how long a result is fresh", field="cache.ttl")
    for name, value in policy.items():
        if value is None:
            continue
        if name == "vary":
            spec.cache.vary.SetInParent()
            assign(spec.cache.vary, "headers", value, "cache.vary")
            continue
        field, minimum = f"cache.{name}", 0.001 if name == "ttl" else 0
        if name != "key" and not minimum <= to_seconds(value, field) <= _DURATION_MAX:
            raise InvalidArgument(f"{field}: must be from {minimum} s to 365 days, got {value}", field=field)
        assign(spec.cache, name, value, field)


def sort_arguments(payload: Any) -> Any:
    """The broker hashes the payload's bytes, so equal values need the same encoding."""
    return payload if isinstance(payload, BINARY) else to_plain(payload, "payload", sort=True)
