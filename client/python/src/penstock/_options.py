"""What an enqueue may ask for, and how a task is written for the broker."""

from __future__ import annotations

import datetime
import functools
import re
from collections.abc import Iterable, Mapping
from typing import Any, Literal, TypedDict, cast

from penstock import _payload
from penstock._cache.policy import CachePolicy, fill_cache, sort_arguments
from penstock._codecs.untyped import dumps_if_plain
from penstock._convert import assign
from penstock._costs import checked_costs, normalize_costs
from penstock._handlers import definitions
from penstock._names import check_names
from penstock._proto import task_pb2 as task_pb
from penstock._times import Seconds, set_duration, to_seconds
from penstock.errors import InvalidArgument
lazy from penstock._files.models import FileSource
lazy from penstock._files.sources import add_files, parse_files, require_stored


class CommonOptions(TypedDict, total=False):
    """The options that have the same type in an enqueue and in an update."""

    delay: Seconds | None
    """Not before this long from now. A negative delay means now."""
    run_time: datetime.datetime | None
    """Not before this time; instead of delay."""
    priority: int | None
    """0 to 9, 9 most urgent. Default 5."""
    key: str | None
    """Tasks of a queue with the same key run one at a time and in order."""
    group: str | None
    """Groups share the queue's worker time."""
    cost: int | Any | None  # Any admits a dict, while code that reads the option still gets a number
    """What the task counts for in throttles without a unit. Default 1. A dict is short for `named_costs`."""
    run_timeout: Seconds | None
    """Longest run of one attempt. Default: the queue's, 30 minutes."""
    life_timeout: Seconds | None
    """Longest life: all attempts and the waits between them."""
    start_within: Seconds | None
    """The task is dead if it was not started this long after it was first due."""
    expire_time: datetime.datetime | None
    """The task is dead if it was not started by then."""
    max_attempts: int | None
    """Runs in all. Default: the queue's, 20."""
    backoff: Literal["exponential", "linear", "fixed"] | None
    """How the wait after a failed attempt grows."""
    initial_backoff: Seconds | None
    """The wait after the first failure, before jitter is applied."""
    backoff_multiplier: float | None
    """Growth of an exponential backoff."""
    max_backoff: Seconds | None
    """The longest wait."""
    backoff_jitter: float | None
    """The part of the wait that is random, 0 to 1."""
    unique_key: str | None
    """The queue takes no second task of the same type and group with this key until the first is finished."""
    unique_window: Seconds | None
    """The key is held for this long, finished or not."""
    unique_while_waiting: bool | None
    """The key is held until a worker gets the task."""
    unique_conflict: Literal["keep", "replace", "debounce"] | None
    """What a second task with the key does to the first."""
    cache: CachePolicy | None
    """Reuses the result of an equal task, as in `cache={"ttl": 60}`."""
    result_retention: Seconds | None
    """How long the finished task and its result are kept. Default: the queue's, 24 hours."""
    keep_input: bool | None
    """Whether a completed or cancelled task keeps its payload, for `rerun`. A dead task always keeps it."""
    tags: Iterable[str] | None
    """Words to find the task by."""
    content_type: str | None
    """What the payload is. Default: as the library wrote it."""


class EnqueueOptions(CommonOptions, total=False):
    """Everything about a task but its queue, type and payload. What is left out, or None, is the queue's or the
    broker's default."""

    named_costs: Mapping[str, int] | None
    """The estimated amounts of one run for throttles with a unit, such as `{"tokens": 12000}`."""
    worker_labels: Mapping[str, str] | None
    """Only a worker with all of these labels runs the task."""
    headers: Mapping[str, str] | None
    """Texts for the handler."""
    signal: str | tuple[str, Any] | tuple[str, Any, Any] | None
    """A signal's name, `(name, value)` or `(name, value, type)`. It goes to the new task, or to the holder of
    `unique_key`. If the holder completes or dies without reading it, this task is enqueued."""
    files: Mapping[str, FileSource] | None
    """Input files by name. A source is a path, bytes, a binary file object, an iterator of bytes or a `File`."""


class CallOptions(EnqueueOptions, total=False):
    """The options of a client's enqueue."""

    timeout: Seconds | None
    """Limits this call, whereas `run_timeout` limits an attempt. Default: the client's."""


def without_timeout(options: Mapping[str, Any]) -> EnqueueOptions:
    return cast(EnqueueOptions, {name: value for name, value in options.items() if name != "timeout"})


# Where an option stands in a TaskSpec, if not in a field of its name.
PLACES = {
    "max_attempts": ("retry_policy", "max_attempts"),
    "backoff": ("retry_policy", "backoff"),
    "initial_backoff": ("retry_policy", "initial_backoff"),
    "backoff_multiplier": ("retry_policy", "multiplier"),
    "max_backoff": ("retry_policy", "max_backoff"),
    "backoff_jitter": ("retry_policy", "jitter"),
    "unique_key": ("unique_key", "key"),
    "unique_window": ("unique_key", "window"),
    "unique_conflict": ("unique_key", "conflict"),
}
# Checked here too, for a handler learns of tasks that it enqueues with its completion only at the next attempt.
_RANGES = {
    "priority": (0, 9),
    "cost": (1, 1_000),
    "max_attempts": (1, 1_000),
    "backoff_multiplier": (1, 100),
    "backoff_jitter": (0, 1),
}
OPTION_NAMES = frozenset(EnqueueOptions.__annotations__)
# The internal option that holds the `Graph` of a workflow, so that every copy of its task keeps it.
GRAPH = "_graph"
_NO_UPLOAD = (
    "must be a penstock.File here; for a step of a graph, pass the source in the files of the workflow's enqueue, and "
    "set files_from=[workflow.input]"
)


POSITIONAL_HEADER = "penstock-positional"
"""How many arguments of a decorated function were passed by position."""


def keep_positional(old: Mapping[str, Any], new: dict[str, Any]) -> None:
    """Carries that header over to options whose headers may have been replaced."""
    count = old["headers"].get(POSITIONAL_HEADER) if isinstance(old.get("headers"), dict) else None
    if count is not None:
        new["headers"] = {**(new.get("headers") or {}), POSITIONAL_HEADER: count}


def override(defaults: EnqueueOptions, options: Mapping[str, Any]) -> EnqueueOptions:
    """`cache` and named costs are merged by key, so that a call can set one entry and keep the definition's others."""
    merged = {**defaults, **options}
    if "cost" in merged:
        defaults, options = cast(EnqueueOptions, normalize_costs(defaults)), normalize_costs(options)
        merged = {**defaults, **options}
    keep_positional(defaults, merged)
    default, cache = defaults.get("cache"), options.get("cache")
    if isinstance(default, dict) and isinstance(cache, dict):
        merged["cache"] = dict(default) | cache
    if (costs := defaults.get("named_costs")) and isinstance(options.get("named_costs"), Mapping):
        merged["named_costs"] = {**costs, **options["named_costs"]}
    return cast(EnqueueOptions, merged)


def fill_spec(spec: task_pb.TaskSpec, options: Mapping[str, Any]) -> None:
    for name, value in options.items():
        if name not in OPTION_NAMES:
            if name == GRAPH:
                value.fill(spec)
                continue
            check_names([name], OPTION_NAMES, "a task")
        if value is None:
            continue
        if name in _RANGES and isinstance(value, int | float):
            low, high = _RANGES[name]
            if not low <= value <= high:
                advice = "; use named_costs for larger amounts" if name == "cost" else ""
                raise InvalidArgument(f"{name}: must be {low} to {high:,}, got {value}{advice}", field=name)
        if name == "delay":
            set_duration(spec.delay, max(to_seconds(value, name), 0), name)
        elif name == "unique_while_waiting":
            if value:
                spec.unique_key.scope = task_pb.UNIQUE_SCOPE_WAITING
        elif name == "cache":
            fill_cache(spec, value)
        elif name == "files":  # an enqueue uploads its own before this
            add_files(spec, require_stored(parse_files(value), _NO_UPLOAD))
        elif name == "signal":
            _fill_signal(spec.signal, value)
        elif name == "named_costs" or (name == "cost" and isinstance(value, Mapping)):
            spec.named_costs.update(checked_costs(normalize_costs(options)["named_costs"], name))
        elif name in PLACES:
            part, own_name = PLACES[name]
            assign(getattr(spec, part), own_name, value, name)
        else:
            assign(spec, name, value)
            if name == "expire_time" and spec.expire_time.seconds <= 0:
                raise InvalidArgument(f"expire_time: must be after 1970, got {value}; pass None for none", field=name)


def _fill_signal(signal: task_pb.TaskSignal, option: Any) -> None:
    pair = (option, None) if isinstance(option, str) else option
    if not isinstance(pair, tuple) or len(pair) not in (2, 3):
        raise InvalidArgument(f"signal: must be a name or a tuple (name, value), got {option!r:.60}", field="signal")
    assign(signal, "name", pair[0], "signal")
    if pair[1] is not None:
        signal.data, signal.content_type = _payload.encode_as(
            pair[1], (*pair, Any)[2], "signal", "pass signal=(name, value, {}), and wait for it with that type"
        )


_NAME = re.compile(r"[A-Za-z0-9._:/-]{1,256}")


def check_name(name: Any, field: str) -> str:
    """Of a queue or a type."""
    if not isinstance(name, str) or not _NAME.fullmatch(name):
        raise InvalidArgument(f"{field}: must be 1 to 256 of A-Z a-z 0-9 . _ : - /, got {name!r:.80}", field=field)
    return name


@functools.lru_cache(1024)
def _common_head(queue: str, type_: str, content_type: str) -> bytes:
    """Most tasks have no options, and there are few types."""
    return _head(queue, type_, content_type, {})


def _head(queue: str, type_: str, content_type: str, options: Mapping[str, Any]) -> bytes:
    spec = task_pb.TaskSpec()
    spec.queue = check_name(queue, "queue")
    spec.type = check_name(type_, "type")
    spec.content_type = content_type
    fill_spec(spec, options)
    return spec.SerializeToString()


def write_task(queue: str, type_: str, payload: Any, options: Mapping[str, Any]) -> bytes:
    """A TaskSpec on the wire. Its fields may come in any order, so that all but the payload is written once for many."""
    data, content_type, cached = None, _payload.JSON, options and options.get("cache")
    if type(payload) is dict and (cached or (data := dumps_if_plain(payload)) is None):
        definitions.check_payload(type_, payload)
    if data is None:
        data, content_type = _payload.encode(sort_arguments(payload) if cached else payload)
    if options:
        head = _head(queue, type_, content_type, options)
    else:
        try:
            head = _common_head(queue, type_, content_type)
        except TypeError:  # one of them has no hash, and is no text
            head = _head(queue, type_, content_type, options)
    return head + b"\x1a" + varint(len(data)) + data if data else head


def varint(value: int) -> bytes:
    if value < 0x80:
        return value.to_bytes(1, "little")
    if value < 0x4000:
        return (value & 0x7F | 0x80 | (value >> 7) << 8).to_bytes(2, "little")
    parts = bytearray()
    while value >= 0x80:
        parts.append(value & 0x7F | 0x80)
        value >>= 7
    parts.append(value)
    return bytes(parts)
