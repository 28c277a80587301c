"""Wraps public methods of an event loop, to learn of the tasks, timers and callbacks of handlers."""

from __future__ import annotations

import asyncio
import contextvars
import threading
import weakref
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from typing import Any

from penstock._context import Context
from penstock._current import running
from penstock._workflows.branches import Branches, Task, TimerKind
from penstock._workflows.call import enclosing_step

Loop = asyncio.AbstractEventLoop

# By the module of the callback. Other timers, such as the keep-alive of a connection, hold up no task.
_TIMERS: dict[object, TimerKind] = {
    "asyncio.futures": "sleep",
    "asyncio.tasks": "wait",
    "asyncio.timeouts": "scope",
    "async_timeout": "scope",
    "anyio._backends._asyncio": "scope",
}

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


class _Hooks:
    def __init__(self, loop: Loop, guard_exit: bool) -> None:
        self.users = 0
        self.undo = ExitStack()
        self._loop = loop
        self._guard_exit = guard_exit
        self._factory: Any = loop.get_task_factory()
        self._run_in_executor = loop.run_in_executor
        loop.set_task_factory(self._create_task)
        self.undo.callback(self._restore_factory)
        self.undo.callback(_override(loop, "run_in_executor", self._call_on_thread))
        # The standard loop implements `call_later` with `call_at`.
        for name in ("call_at",) if isinstance(loop, asyncio.BaseEventLoop) else ("call_at", "call_later"):
            self.undo.callback(_override(loop, name, self._timing(getattr(loop, name), name == "call_later")))

    def _restore_factory(self) -> None:
        if self._loop.get_task_factory() == self._create_task:
            self._loop.set_task_factory(self._factory)

    def _create_task(self, loop: Loop, coroutine: Any, **options: Any) -> asyncio.Task[Any]:
        if running.get() is None:
            return self._create_plain(loop, coroutine, options)
        guarded = without_exit(coroutine) if self._guard_exit else coroutine
        if (context := _calling_handler(loop)) is None or (branches := branches_of(context)) is None:
            task = self._create_plain(loop, guarded, options)
        elif self._factory is None or context._is_argument:
            task = Task(branches, guarded, loop=loop, **options)
        else:
            task, branches.is_complete = self._create_plain(loop, guarded, options), False
        if guarded is not coroutine:  # it may be cancelled before its first step
            unrecorded: Any = super(Task, task) if isinstance(task, Task) else task
            unrecorded.add_done_callback(lambda _: coroutine.close())
        return task

    def _create_plain(self, loop: Loop, coroutine: Any, options: dict[str, Any]) -> asyncio.Task[Any]:
        if self._factory is None:
            return asyncio.Task(coroutine, loop=loop, **options)
        task: asyncio.Task[Any] = self._factory(loop, coroutine, **options)
        return task

    def _timing(self, schedule: Callable[..., asyncio.Handle], is_relative: bool) -> Callable[..., asyncio.Handle]:
        def schedule_and_record(when: float, callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:
            handle = schedule(when, callback, *args, context=context)
            kind = _TIMERS.get(getattr(callback, "__module__", None))
            if kind and (caller := _calling_handler(self._loop)) and (branches := branches_of(caller)):
                branches.add_timer(kind, handle, when + self._loop.time() if is_relative else when)
            return handle

        return schedule_and_record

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

    with _lock:
        hooks = _hooks[loop] = _hooks.get(loop) or _Hooks(loop, guard_exit)
        hooks.users += 1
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
