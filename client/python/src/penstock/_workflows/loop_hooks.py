"""Wraps methods of an event loop, to learn of the tasks, timers, waits and callbacks of handlers."""

from __future__ import annotations

import asyncio
import asyncio.mixins
import contextvars
import threading
import weakref
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from typing import Any

from penstock._clock import monotonic
from penstock._context import Context
from penstock._current import running
from penstock._workflows.branches import Branch, Branches, Task, Timer, TimerKind
from penstock._workflows.call import enclosing_step
from penstock._workflows.task_factory import create_beside_factory

Loop = asyncio.AbstractEventLoop

# By the module of the callback. Other timers, such as the keep-alive of a connection, hold up no task.
_TIMERS: dict[object, TimerKind] = {
    "asyncio.futures": "sleep",
    "asyncio.tasks": "wait",
    "asyncio.timeouts": "scope",
    "async_timeout": "scope",
    "anyio._backends._asyncio": "scope",
}

# The base of asyncio's locks, semaphores, events, conditions and queues. They call `_get_loop` only in order to block.
_Primitive: Any = asyncio.mixins._LoopBoundMixin
_get_loop = _Primitive._get_loop
_Timeout: Any = asyncio.Timeout
_reschedule = _Timeout.reschedule

_lock = threading.Lock()
_hooks: weakref.WeakKeyDictionary[Loop, _Hooks] = weakref.WeakKeyDictionary()
_listeners: dict[Loop, tuple[dict[int, Callable[[], None]], Callable[[], None]]] = {}


def branches_of(context: Context) -> Branches | None:
    """None while the handler runs on a thread."""
    if not isinstance(root := context._root, asyncio.Task):
        return None
    if context._branches is None or context._branches.root is not root:
        context._branches = Branches(root, context.id)
    return context._branches


def _calling_handler(loop: Loop) -> Context | None:
    """The run whose own code is calling, as opposed to the function of a step."""
    context = running.get()
    if not isinstance(context, Context) or context._ended or enclosing_step.get() is not None:
        return None
    return context if isinstance(context._root, asyncio.Task) and context._root.get_loop() is loop else None


def _override(loop: Loop, name: str, method: Callable[..., Any]) -> Callable[[], None]:
    previous = vars(loop).get(name)
    setattr(loop, name, method)
    return lambda: delattr(loop, name) if previous is None else setattr(loop, name, previous)


async def without_exit(awaitable: Awaitable[Any]) -> Any:
    try:
        return await awaitable
    except SystemExit as error:
        raise RuntimeError(f"a coroutine raised {error!r}") from error


class _RecordingLoop:
    """Tells the wait for a lock or a queue from one for I/O, whose future looks the same."""

    def __init__(self, loop: Loop, branch: Branch) -> None:
        self._loop, self._branch = loop, branch

    def create_future(self) -> asyncio.Future[Any]:
        self._branch.primitive, self._branch.primitive_time = self._loop.create_future(), monotonic()
        return self._branch.primitive

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loop, name)


def _get_recording_loop(primitive: object) -> Any:
    loop = _get_loop(primitive)
    if (caller := _calling_handler(loop)) and caller._branches and (branch := caller._branches.current()):
        return _RecordingLoop(loop, branch)
    return loop


def _ring(context: Context, timer: Timer) -> None:
    timer.is_due = True
    if context._scheduler is not None and not context._scheduler.journal.has_ended:
        context._scheduler.on_timer(timer)
    elif timer.is_pending:
        timer.fire()


def _timing(loop: Loop, schedule: Callable[..., asyncio.Handle], is_relative: bool) -> Callable[..., asyncio.Handle]:
    def schedule_and_record(when: float, callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:
        kind = _TIMERS.get(getattr(callback, "__module__", None))
        if (
            kind is None
            or (caller := _calling_handler(loop)) is None
            or (kind == "sleep" and caller._branches is None)  # no task can call a step meanwhile
            or (branches := branches_of(caller)) is None
            or (task := asyncio.current_task(loop)) not in branches.live
        ):
            return schedule(when, callback, *args, context=context)
        delay, branch = when if is_relative else when - loop.time(), branches.live[task]
        timer = Timer(kind, task, delay, next(branches.serials), callback, args)
        timer.handle = schedule(when, _ring, caller, timer, context=context)
        branch.timers = [*branch.pending_timers(), timer]
        return timer.handle

    return schedule_and_record


def _reschedule_and_record(scope: Any, when: float | None) -> None:
    """A timeout that has passed by the time it starts uses `call_soon`, but may be a timer in another run."""
    _reschedule(scope, when)
    loop, handle = asyncio.get_running_loop(), scope._timeout_handler
    if when is None or when > loop.time() or (caller := _calling_handler(loop)) is None:
        return
    branch = (branches := branches_of(caller)) and branches.current()
    if branch and not any(timer.handle is handle for timer in branch.timers):
        handle.cancel()
        record = _timing(loop, lambda _, *call, context: loop.call_soon(*call, context=context), is_relative=True)
        scope._timeout_handler = record(0, scope._on_timeout)


class _Hooks:
    def __init__(self, loop: Loop, guard_exit: bool) -> None:
        self.users = 0
        self.undo = ExitStack()
        self._loop = loop
        self._guard_exit = guard_exit
        self._create_plain: Callable[..., asyncio.Task[Any]] = loop.create_task
        self._run_in_executor = loop.run_in_executor
        self.undo.callback(_override(loop, "create_task", self._create_task))
        self.undo.callback(_override(loop, "run_in_executor", self._call_on_thread))
        # The standard loop implements `call_later` with `call_at`.
        for name in ("call_at",) if isinstance(loop, asyncio.BaseEventLoop) else ("call_at", "call_later"):
            self.undo.callback(_override(loop, name, _timing(loop, getattr(loop, name), name == "call_later")))

    def _create_task(self, coro: Any, **options: Any) -> asyncio.Task[Any]:
        if running.get() is None or not asyncio.iscoroutine(coro):
            return self._create_plain(coro, **options)
        guarded = without_exit(coro) if self._guard_exit else coro
        if (context := _calling_handler(self._loop)) is None or (branches := branches_of(context)) is None:
            task = self._create_plain(guarded, **options)
        elif self._loop.get_task_factory() is None:
            task = Task(branches, guarded, loop=self._loop, **options)
        elif context._scheduler is not None or hasattr(context, "_is_argument"):
            task = create_beside_factory(self._create_plain, branches, guarded, coro, options)
        else:
            task, branches.is_complete = self._create_plain(guarded, **options), False
        if guarded is not coro:  # it may be cancelled before its first step
            unrecorded: Any = super(Task, task) if isinstance(task, Task) else task
            unrecorded.add_done_callback(lambda _: coro.close())
        return task

    def _call_on_thread(self, executor: Any, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        future = self._run_in_executor(executor, func, *args)
        caller = _calling_handler(self._loop)
        if caller and (branches := branches_of(caller)) and (branch := branches.current()):
            branch.executor_call = future
        return future


def install(loop: Loop, *, guard_exit: bool = False) -> Callable[[], None]:
    """Returns the function that undoes it. `guard_exit`: `sys.exit` in a handler's subtask does not end the loop."""

    def uninstall() -> None:
        with _lock:
            hooks.users -= 1
            if not hooks.users:
                _hooks.pop(loop).undo.close()
            if not _hooks:
                _Primitive._get_loop, _Timeout.reschedule = _get_loop, _reschedule

    with _lock:
        hooks = _hooks[loop] = _hooks.get(loop) or _Hooks(loop, guard_exit)
        hooks.users += 1
        _Primitive._get_loop, _Timeout.reschedule = _get_recording_loop, _reschedule_and_record
    return uninstall


def listen(loop: Loop, run: Context, on_callback: Callable[[], None]) -> None:
    """Reports each callback that is scheduled for the run's own code, until `stop_listening`. Call both on the loop."""
    if loop not in _listeners:
        call_soon, listeners = loop.call_soon, dict[int, Callable[[], None]]()

        def call_soon_and_report(callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:
            variables = contextvars.copy_context() if context is None else context
            if (report := listeners.get(id(variables.get(running)))) and variables.get(enclosing_step) is None:
                report()
            return call_soon(callback, *args, context=variables)

        _listeners[loop] = listeners, _override(loop, "call_soon", call_soon_and_report)
    _listeners[loop][0][id(run)] = on_callback


def stop_listening(loop: Loop, run: Context) -> None:
    listeners, undo = _listeners[loop]
    del listeners[id(run)]
    if not listeners:
        del _listeners[loop]
        undo()
