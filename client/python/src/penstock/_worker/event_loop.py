"""The event loop for a worker's coroutines, and the bridges from handler threads to it."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import logging
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import AbstractAsyncContextManager
from typing import Any

from penstock._clock import monotonic
from penstock._context import Context
from penstock._current import running
from penstock._worker import django_connections
from penstock._workflows import loop_hooks
from penstock._workflows.call import enclosing_step

_log = logging.getLogger("penstock.worker")
# For asyncio.to_thread. Python derives its default, at most 32, from the host's CPUs and ignores container limits.
_THREADS_MAX = 32
_STOP_WAIT = 2.0


class _ThreadPool(concurrent.futures.ThreadPoolExecutor):
    """Runs the functions that coroutine handlers pass to `asyncio.to_thread`."""

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> concurrent.futures.Future[Any]:
        work, caller = super().submit(django_connections.around, lambda: fn(*args, **kwargs)), running.get()
        for context in [caller] if isinstance(caller, Context) else caller or ():
            context._track(work)
        if (body := enclosing_step.get()) is not None:
            body.track(work)
        return work


class EventLoop:
    """The application's loop, or one on a thread that starts at the first use. Any thread may call it."""

    def __init__(self, borrowed: asyncio.AbstractEventLoop | None = None) -> None:
        self._loop = borrowed
        self._lock = threading.Lock()
        self._closing = threading.Event()
        self._thread: threading.Thread | None = None
        self._tasks: set[asyncio.Task[Any]] = set()  # the loop holds only weak references
        self._hooks = contextlib.ExitStack()
        if borrowed is not None:
            self._hooks.callback(loop_hooks.install(borrowed, guard_exit=True))

    def call_soon(self, function: Callable[..., object], *arguments: Any) -> None:
        with self._lock:
            if self._loop is None:
                self._loop = asyncio.new_event_loop()
                if isinstance(self._loop, asyncio.BaseEventLoop):
                    vars(self._loop)["time"] = monotonic  # timers also fire while a test freezes the clock
                self._hooks.callback(loop_hooks.install(self._loop))
                self._loop.set_default_executor(_ThreadPool(_THREADS_MAX, thread_name_prefix="asyncio"))
                self._thread = threading.Thread(
                    target=_run, args=(self._loop, self._closing), name="penstock-loop", daemon=True
                )
                self._thread.start()
        self._loop.call_soon_threadsafe(function, *arguments)

    def cancel_soon(self, cancel: Callable[..., object], *arguments: Any) -> None:
        with contextlib.suppress(RuntimeError):  # a closed loop runs nothing that could be cancelled
            self.call_soon(cancel, *arguments)

    def close(self) -> None:
        self._hooks.close()
        if self._thread is not None and self._loop is not None:
            self._closing.set()
            self._loop.call_soon_threadsafe(self._loop.stop)
            self._thread.join(_STOP_WAIT)
            if not self._thread.is_alive():
                self._loop.close()

    def wait(self, awaitable: Awaitable[Any], contexts: list[Context] | None = None) -> Any:
        """Blocks the calling thread for the result. The awaitable is cancelled once all of `contexts` are."""
        if self._loop is not None and asyncio._get_running_loop() is self._loop:
            if isinstance(awaitable, Coroutine):
                awaitable.close()
            raise RuntimeError("an async hook cannot run while start() or stop() blocks its loop; await worker.serve()")
        return self._submit(awaitable, contexts or []).result()()

    def _submit(
        self, awaitable: Awaitable[Any], contexts: list[Context]
    ) -> concurrent.futures.Future[Callable[[], Any]]:
        """The future's value is a function that returns the awaitable's result or raises its exception."""
        finished: concurrent.futures.Future[Callable[[], Any]] = concurrent.futures.Future()

        def start() -> None:
            def on_cancel() -> None:
                if all(context.cancelled for context in contexts):
                    self.cancel_soon(task.cancel)

            task = asyncio.create_task(loop_hooks.without_exit(django_connections.around_async(awaitable)))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
            task.add_done_callback(lambda _: finished.set_result(task.result))
            for context in contexts:
                context.on_cancel(on_cancel)

        self.call_soon(start)
        return finished

    def adapt(self, manager: Any) -> Any:
        """Returns a context manager that a handler thread can enter."""
        if hasattr(manager, "__enter__") or not hasattr(manager, "__aenter__"):
            return manager
        return self._enter_on_loop(manager)

    @contextlib.contextmanager
    def _enter_on_loop(self, manager: AbstractAsyncContextManager[Any]) -> Iterator[None]:
        entered: concurrent.futures.Future[Any] = concurrent.futures.Future()
        left: concurrent.futures.Future[BaseException | None] = concurrent.futures.Future()

        async def hold() -> None:
            # One task enters and exits, as context variables and cancel scopes require.
            async with manager:
                entered.set_result(contextvars.copy_context())
                if (error := await asyncio.shield(asyncio.wrap_future(left))) is not None:
                    raise error

        finished = self._submit(hold(), [])
        concurrent.futures.wait([entered, finished], return_when=concurrent.futures.FIRST_COMPLETED)
        if not entered.done():
            finished.result()()
        for variable, value in entered.result().items():
            variable.set(value)
        try:
            yield
        except BaseException as error:
            left.set_result(error)
        else:
            left.set_result(None)
        finished.result()()


def _run(loop: asyncio.AbstractEventLoop, closing: threading.Event) -> None:
    _run_until(loop, closing.is_set)
    if tasks := asyncio.all_tasks(loop):  # such as background tasks of hooks, whose `finally` blocks should run
        for task in tasks:
            task.cancel()
        cleanup = loop.create_task(asyncio.wait(tasks, timeout=_STOP_WAIT / 2))
        cleanup.add_done_callback(lambda _: loop.stop())
        _run_until(loop, cleanup.done)


def _run_until(loop: asyncio.AbstractEventLoop, done: Callable[[], bool]) -> None:
    """All handlers share the loop, so it resumes if one of them stops it."""
    while not done():
        try:
            loop.run_forever()
        except (SystemExit, KeyboardInterrupt) as error:
            # asyncio also delivers it to the handler that awaits the subtask.
            _log.warning("a subtask or callback raised %r; the event loop continues", error)
