"""Finds out what one branch of a handler is doing.

Python has no public API that tells what a task or thread waits for, so this reads the frames of asyncio, threading and
concurrent.futures. A wait that it does not recognize counts as I/O, which never causes a suspension.
"""

from __future__ import annotations

import asyncio
import gc
import itertools
import sys
import threading
from collections.abc import Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from types import AsyncGeneratorType, FrameType
from typing import Any, Literal

Branch = Any
"""An asyncio task or future, a thread, or the future of a function in a thread pool."""

Stack = list[FrameType]
"""The outermost frame is first."""

POOL = "concurrent.futures.thread"
_FUTURES = "concurrent.futures._base"
_BRANCH_TYPES = (asyncio.Future, Future, threading.Thread)
_ITEMS_MAX = 1_000


@dataclass(slots=True)
class Activity:
    state: Literal["running", "passive", "message", "io", "native"]
    """passive: it waits for a step, a lock or `awaits`, or has ended. message: it waits for a queue or an event, which a
    branch may be about to feed. native: its frames do not show whether it is running."""
    awaits: list[Branch] = field(default_factory=list)
    timeout: float | None = None
    races: bool = False
    """It continues with the first of `awaits` that ends."""


def module_of(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__"))


def stack_from(frame: FrameType | None) -> Stack:
    stack = []
    while frame is not None:
        stack.append(frame)
        frame = frame.f_back
    return stack[::-1]


def stack_of_task(task: asyncio.Task[Any]) -> Stack:
    stack = []
    link: Any = task.get_coro()
    while link is not None:
        if type(link).__name__.startswith("async_generator_"):
            link = next((each for each in gc.get_referents(link) if type(each) is AsyncGeneratorType), None)
        if (frame := getattr(link, "cr_frame", None) or getattr(link, "ag_frame", None)) is None:
            break
        stack.append(frame)
        link = getattr(link, "cr_await", None) or getattr(link, "ag_await", None)
    return stack


def pool_future(stack: Stack) -> Branch:
    """The future of the function that a pool's thread is running, or None."""
    for frame in stack[:8]:
        if frame.f_code.co_name == "_worker" and module_of(frame) == POOL:
            return getattr(frame.f_locals.get("work_item"), "future", None)
    return None


def thread_branch(root: Branch) -> Branch:
    """The branch of the calling thread."""
    thread = threading.current_thread()
    return thread if thread is root else pool_future(stack_from(sys._getframe())) or thread


def is_done(branch: Branch) -> bool:
    return branch not in threading.enumerate() if isinstance(branch, threading.Thread) else bool(branch.done())


def of_task(task: Any, stack: Stack, others: Iterable[Branch]) -> Activity:
    waiter = task._fut_waiter
    if waiter is None or waiter.done():
        return Activity("running")
    if isinstance(waiter, asyncio.Task) or sources_of(waiter):
        return Activity("passive", [waiter])
    for frame in reversed(stack[-2:]):
        name, module = frame.f_code.co_name, module_of(frame)
        if not module.startswith(("asyncio.", "anyio.")):
            break
        variables = frame.f_locals
        owner = variables.get("self")
        if name == "_wait" and "fs" in variables:
            return Activity("passive", list(variables["fs"]), races=variables["return_when"] == asyncio.FIRST_COMPLETED)
        if name in ("wait_for", "_cancel_and_wait") and isinstance(variables.get("fut"), asyncio.Future):
            return Activity("passive", [variables["fut"]])
        if name in ("__aexit__", "_aexit") and hasattr(owner, "_tasks"):
            return Activity("passive", list(variables["self"]._tasks))
        if name == "_wait_for_one":
            pending = getattr(owner, "_todo", None) or _completing_into(variables.get("done"), task, others)
            return Activity("passive", list(pending), races=True)
        if name == "acquire":
            return Activity("passive")
    innermost = module_of(stack[-1]) if stack else "asyncio."
    if innermost.startswith("asyncio.") and innermost not in ("asyncio.queues", "asyncio.locks"):
        return Activity("io")
    return Activity("io" if _waits_in_library(stack) else "message")


def sources_of(future: Any) -> list[Branch]:
    """What completes a future from `gather`, `shield`, `wrap_future` or `run_in_executor`."""
    if children := getattr(future, "_children", None):
        return list(children)
    found = (each.get("inner") or each.get("source") for each in _callback_variables(future))
    return [each for each in found if isinstance(each, _BRANCH_TYPES) and each is not future]


def _completing_into(queue: object, task: asyncio.Task[Any], others: Iterable[Branch]) -> Iterable[Branch]:
    """The pending futures of `as_completed` before Python 3.13, to which only their own callbacks refer."""

    def candidates() -> Iterator[Branch]:
        yield from others
        yield from asyncio.all_tasks(task.get_loop())

    for candidate in candidates():
        for variables in _callback_variables(candidate):
            if "todo" in variables and variables.get("done") is queue:
                return list(variables["todo"])
    return [each for each in others if each is not task]  # all are plain futures, such as those of `gather`


def _callback_variables(future: Branch) -> Iterator[dict[str, Any]]:
    for callback, _ in getattr(future, "_callbacks", None) or ():
        if getattr(callback, "__closure__", None) and str(callback.__module__).startswith("asyncio."):
            cells = zip(callback.__code__.co_freevars, callback.__closure__, strict=True)
            yield {name: value for name, cell in cells for value in gc.get_referents(cell)}


def of_thread(stack: Stack) -> Activity:
    if not stack:  # a greenlet
        return Activity("message")
    if module_of(stack[-1]) == POOL and stack[-1].f_code.co_name == "_worker":
        variables = stack[-1].f_locals
        return Activity("passive" if variables["work_queue"].empty() and not variables.get("work_item") else "running")
    activity = _of_primitive(stack)
    for frame in itertools.takewhile(_is_standard, reversed(stack)):
        place = module_of(frame), frame.f_code.co_name
        if place in ((_FUTURES, "result"), (_FUTURES, "exception"), ("threading", "join")):
            if (awaited := frame.f_locals["self"]) is None:  # `result` clears it when it returns
                return Activity("running")
            activity.awaits = [awaited]
        elif place in ((_FUTURES, "wait"), (_FUTURES, "as_completed")):
            variables = frame.f_locals
            activity.awaits = list(variables.get("not_done") or variables.get("pending") or ())
            activity.races = variables.get("return_when") in (None, asyncio.FIRST_COMPLETED)
        elif place == (_FUTURES, "result_iterator"):
            activity.awaits += frame.f_locals["fs"]
        elif place == (POOL, "shutdown"):
            activity.awaits = list(frame.f_locals["self"]._threads)
        elif place == ("asyncio.base_events", "run_until_complete"):
            activity.awaits = list(_branches_in(frame.f_locals["future"], 0))
        elif place == ("threading", "start"):
            return Activity("running")
        elif place == ("threading", "acquire") and activity.state != "running":
            return Activity("passive")
    if activity.awaits and activity.state in ("message", "io"):
        activity.state = "passive"
    return activity


def _of_primitive(stack: Stack) -> Activity:
    frame = stack[-1]
    module, name = module_of(frame), frame.f_code.co_qualname
    if module == "threading" and name == "Condition.wait":
        variables = frame.f_locals
        if variables.get("waiter") not in list(variables["self"]._waiters):  # it has been notified
            return Activity("running")
        return Activity("io" if _waits_in_library(stack) else "message", timeout=variables["timeout"])
    if module == "threading" and name in ("Thread.join", "Thread._wait_for_tstate_lock"):
        variables = frame.f_locals
        timeout = None if variables["timeout"] == -1 else variables["timeout"]
        return Activity("running" if is_done(variables["self"]) else "passive", timeout=timeout)
    return Activity("running" if module.startswith("penstock._workflows.") else "native")


def reporting_to(stack: Stack, others: Iterable[Branch]) -> list[Branch]:
    """The branches whose end is announced to the queue that a stack waits for, as by `add_done_callback(queue.put)`."""
    frames = itertools.takewhile(_is_standard, reversed(stack))
    queues = {id(frame.f_locals["self"]) for frame in frames if "self" in frame.f_locals}

    def reports(branch: Branch) -> bool:
        of_task = [callback for callback, _ in getattr(branch, "_callbacks", None) or ()]
        return any(
            id(getattr(each, "__self__", None)) in queues for each in getattr(branch, "_done_callbacks", of_task)
        )

    return [each for each in others if reports(each) and not is_done(each)]


def _is_standard(frame: FrameType) -> bool:
    return module_of(frame).partition(".")[0] in sys.stdlib_module_names


def is_application(frame: FrameType) -> bool:
    return not _is_standard(frame) and not module_of(frame).startswith(("penstock.", "grpc."))


def _waits_in_library(stack: Stack) -> bool:
    """Clients wait for responses with the same primitives that branches use among themselves."""
    frame = next(itertools.filterfalse(_is_standard, reversed(stack)), None)
    if frame is None or module_of(frame).startswith("asgiref."):  # which waits for application code
        return False
    return not is_application(frame) or "-packages" in frame.f_code.co_filename


def handler_frames(stack: Stack) -> Stack:
    """Leaves out the code that calls the handler, the library and the function of a step."""
    frames: Stack = []
    in_step = False
    for frame in stack:
        module = module_of(frame)
        if module == "penstock._attempt":
            frames, in_step = [], False
        elif module.startswith("penstock._workflows."):
            in_step = True
        elif not in_step and is_application(frame):
            frames.append(frame)
    return frames


def held_by(stack: Stack) -> Iterator[Branch]:
    """The branches that the handler's variables refer to."""
    for frame in handler_frames(stack):
        for value in list(frame.f_locals.values()):
            yield from _branches_in(value, 2)


def _branches_in(value: Any, depth: int) -> Iterator[Branch]:
    kind = type(value)  # isinstance would evaluate a lazy proxy
    if issubclass(kind, _BRANCH_TYPES):
        yield value
    elif issubclass(kind, ThreadPoolExecutor):
        yield from list(value._threads)
    elif issubclass(kind, asyncio.TaskGroup):
        yield from list(value._tasks)
    elif depth and kind in (list, tuple, set, dict) and len(value) <= _ITEMS_MAX:
        for items in (list(value), list(value.values())) if kind is dict else (list(value),):
            if len(items) <= 4 or any(_branches_in(items[0], depth - 1)):
                for item in items:
                    yield from _branches_in(item, depth - 1)
