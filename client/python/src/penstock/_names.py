"""Rejects unknown option names and suggests the intended one."""

from __future__ import annotations

import functools
import inspect
import re
from collections.abc import Callable, Collection, Iterable
from typing import Any
lazy import difflib

# Our names, and what Celery, BullMQ, RQ and Dramatiq call them.
_FOREIGN = {
    "delay": "countdown",
    "run_time": "eta run_at run_after",
    "max_attempts": "max_retries retries attempts retry autoretry_for retry_policy",
    "unique_key": "task_id job_id deduplication",
    "start_within": "expires ttl max_age",
    "run_timeout": "timeout time_limit soft_time_limit job_timeout",
    "backoff": "retry_backoff",
    "initial_backoff": "default_retry_delay min_backoff interval_start",
    "max_backoff": "retry_backoff_max interval_max",
    "backoff_jitter": "retry_jitter",
    "result_retention": "ignore_result result_expires result_ttl remove_on_complete",
    "queue": "routing_key queue_name",
    "type": "name",
    "time_zone": "tz",
    "cron": "pattern crontab schedule",
    "interval": "every run_every",
    "rate": "rate_limit limiter",
    "tasks": "max",
    "period": "duration",
    "max_running": "concurrency",
    "endpoint": "broker broker_url url host connection",
    "tls": "ssl",
}
_ADVICE = {
    "bind": "add a first parameter of type penstock.Context instead",
    "acks_late": "a task is always acknowledged after its handler returns",
    "rate_limit": "use client.throttles.upsert(name, types=[...], rate=...) instead",
    **dict.fromkeys(
        ("step_name", "depends_on", "when", "allow_failure", "max_failures", "files_from"),
        "it applies only to a step of a graph, as in workflow.add(task.options(...))",
    ),
}


def nearest(name: str, known: Collection[str]) -> str | None:
    name = re.sub(r"(?<=[a-z])(?=[A-Z])", "_", name).lower()
    ours = [each for each in known if name in _FOREIGN.get(each, "").split()]
    if not ours and name not in _ADVICE:
        ours = difflib.get_close_matches(name, known, 1)
    return ours[0] if ours else None


def check_names(given: Iterable[str], known: Collection[str], what: str) -> None:
    """Raises TypeError for the first unknown name. `what` is the subject of the message, such as "a queue"."""
    for name in given:
        if name not in known:
            near = nearest(str(name), known)
            advice = _ADVICE.get(name) or f"valid options: {', '.join(sorted(known)) or 'none'}"
            raise TypeError(f"{what} has no option {name!r}; " + (f"did you mean {near!r}?" if near else advice))


def suggest_names[C: type](cls: C) -> C:
    """A class decorator that applies `check_names` to the constructor and the public methods that have no **kwargs."""
    for name, method in list(vars(cls).items()):
        public = name == "__init__" or not name.startswith("_")
        if public and inspect.isfunction(method) and not method.__code__.co_flags & inspect.CO_VARKEYWORDS:
            setattr(cls, name, _checked(method, f"{cls.__name__}.{name}".removesuffix(".__init__")))
    return cls


def _checked(method: Callable[..., Any], what: str) -> Callable[..., Any]:
    code = method.__code__
    known = code.co_varnames[1 : code.co_argcount + code.co_kwonlyargcount]

    def call(*args: Any, **kwargs: Any) -> Any:
        check_names(kwargs, known, what)
        return method(*args, **kwargs)

    return wrap_like(method, call)


def wrap_like(method: Callable[..., Any], call: Callable[..., Any]) -> Callable[..., Any]:
    """Gives `call` the signature of `method`, and makes it a coroutine function if `method` is one."""

    async def call_async(*args: Any, **kwargs: Any) -> Any:
        return await call(*args, **kwargs)

    return functools.wraps(method)(call_async if inspect.iscoroutinefunction(method) else call)
