"""Lists the timers that a handler has set on an event loop, outside the functions of its steps."""

from __future__ import annotations

import asyncio
import contextvars
import gc
from collections.abc import Iterator
from typing import Any, NamedTuple

from penstock._context import Context
from penstock._current import running
from penstock._workflows.call import enclosing_step

# The callbacks of asyncio's timeout, as_completed, wait and wait_for, and of anyio's cancel scopes.
_TIMEOUT_CALLBACKS = {"_on_timeout", "_handle_timeout", "_release_waiter", "_timeout"}


class LoopTimer(NamedTuple):
    handle: object
    seconds_left: float
    is_timeout: bool
    target: object
    """The task that it cancels or the future that it completes, if that is known."""

    def wakes(self, branch: object) -> bool:
        return self.target is not None and self.target in (branch, getattr(branch, "_fut_waiter", None))


def timers_of(context: Context, loop: asyncio.AbstractEventLoop) -> Iterator[LoopTimer]:
    for handle, variables, callback, arguments in _scheduled(loop):
        if callback and variables and variables.get(running) is context and variables.get(enclosing_step) is None:
            owner = getattr(callback, "__self__", None)
            candidates = (*(arguments or ()), owner, getattr(owner, "_task", None), getattr(owner, "_host_task", None))
            target = next((each for each in candidates if isinstance(each, asyncio.Future)), None)
            is_timeout = getattr(callback, "__name__", "") in _TIMEOUT_CALLBACKS
            yield LoopTimer(handle, handle.when() - loop.time(), is_timeout, target)


def _scheduled(loop: Any) -> Iterator[tuple[Any, Any, Any, Any]]:
    if hasattr(loop, "_scheduled"):
        yield from ((each, each._context, each._callback, each._args) for each in list(loop._scheduled))
        return
    # uvloop shows its timers only to the garbage collector.
    for handle in gc.get_referents(*(each for each in gc.get_referents(loop) if type(each) is set)):
        if type(handle).__name__ == "TimerHandle":
            parts = gc.get_referents(handle)
            by_type = {type(part): part for part in reversed(parts)}
            callback = next((part for part in parts if callable(part) and not isinstance(part, type)), None)
            yield handle, by_type.get(contextvars.Context), callback, by_type.get(tuple)
