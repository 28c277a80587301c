"""The typed interfaces behind `context.step` and `context.astep`."""

from __future__ import annotations

from collections.abc import AsyncIterable, Awaitable, Callable, Iterable
from typing import Any, Concatenate, Unpack, overload

from penstock._context import Context
from penstock._current import running
from penstock._modes.mode import block_on
from penstock._names import check_names, suggest_names
from penstock._new_task import NewTask
from penstock._outcome import Reject
from penstock._task import Task
from penstock._times import Seconds
from penstock._workflows.awaiting import Awaiting
from penstock._workflows.blocking import Blocking
from penstock._workflows.children import child_factory
from penstock._workflows.models import Signal
from penstock._workflows.results import AsyncMapResults, MapResults
from penstock._workflows.run_options import RunOptions
from penstock._workflows.scheduler import Scheduler, scheduler_of
from penstock._workflows.selection import Cases, Selected

type _Items[T] = Iterable[T] | AsyncIterable[T]


def _open(context: Context) -> Scheduler:
    if isinstance(running.get(), list):
        raise Reject("a batch handler cannot use steps; register it with task or handler instead")
    return scheduler_of(context)


def _result_type(task: object, given: Any) -> Any:
    return task._signature.result if given is Any and isinstance(task, Task) else given


class Runner:
    """`Steps.run` with options."""

    def __init__(self, runtime: Blocking, options: RunOptions) -> None:
        self._runtime = runtime
        self._options = options

    def run[**P, R](self, name: str, function: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        result: R = block_on(self._runtime.run(name, function, args, kwargs, self._options))
        return result


class AsyncRunner:
    """`AsyncSteps.run` with options."""

    def __init__(self, runtime: Awaiting, options: RunOptions) -> None:
        self._runtime = runtime
        self._options = options

    @overload
    async def run[**P, R](
        self, name: str, function: Callable[P, Awaitable[R]], /, *args: P.args, **kwargs: P.kwargs
    ) -> R: ...
    @overload
    async def run[**P, R](self, name: str, function: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R: ...
    async def run(self, name: str, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        return await self._runtime.perform(self._runtime.run, name, function, args, kwargs, self._options)


@suggest_names
class Steps:
    """Durable steps. A woken or retried handler runs from the top, and each stored step returns at once."""

    def __init__(self, context: Context) -> None:
        self._queue = context.queue
        self._runtime = Blocking(_open(context))

    def run[**P, R](self, name: str, function: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Calls the function unless its result is stored. Returns the stored value, decoded by the return annotation."""
        result: R = block_on(self._runtime.run(name, function, args, kwargs))
        return result

    def options(self, **options: Unpack[RunOptions]) -> Runner:
        """Gives `run` its own retries, timeout and cost. With `max_attempts=1`, the function starts at most once."""
        check_names(options, RunOptions.__annotations__, "a step")
        return Runner(self._runtime, options)

    def patched(self, name: str) -> bool:
        """Guards a change of the code. False only if the task has passed this point without the change."""
        return block_on(self._runtime.patched(name))

    def select(self, name: str, cases: Cases) -> Selected:
        """Waits for the first of several signals, sleeps and children, and cancels the others.

        Raises `ChildFailed` if the first to end is a child that has failed.
        """
        return block_on(self._runtime.select(name, cases))

    @overload
    def defer[**P](self, name: str, task: Task[P, Any], /, *args: P.args, **kwargs: P.kwargs) -> None: ...
    @overload
    def defer(self, name: str, task: NewTask[Any], /) -> None: ...
    def defer(self, name: str, task: Any, /, *args: Any, **kwargs: Any) -> None:
        """Registers a child that runs only if the workflow fails, times out or is cancelled. The last one runs first."""
        block_on(self._runtime.defer(name, task, args, kwargs))

    def sleep(self, name: str, duration: Seconds) -> None:
        """Waits without a worker slot. A negative duration counts as zero."""
        block_on(self._runtime.sleep(name, duration))

    @overload
    def wait_for_signal[T](self, name: str, *, signal: str | None = ..., type: type[T]) -> Signal[T]: ...
    @overload
    def wait_for_signal(self, name: str, *, signal: str | None = ..., type: Any = ...) -> Signal[Any]: ...
    @overload
    def wait_for_signal[T](
        self, name: str, *, signal: str | None = ..., timeout: Seconds | None, type: type[T]
    ) -> Signal[T] | None: ...
    @overload
    def wait_for_signal(
        self, name: str, *, signal: str | None = ..., timeout: Seconds | None, type: Any = ...
    ) -> Signal[Any] | None: ...
    def wait_for_signal(
        self, name: str, *, signal: str | None = None, timeout: Seconds | None = None, type: Any = Any
    ) -> Signal[Any] | None:
        """Takes the oldest unread signal, or waits for one. Returns None after the timeout.

        `signal` defaults to the name of the step. The signal's value is decoded as `type`.
        """
        return block_on(self._runtime.wait_for_signal(name, signal, timeout, type))

    @overload
    def call[**P, R](self, name: str, task: Task[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R: ...
    @overload
    def call[R](self, name: str, task: NewTask[R], /) -> R: ...
    def call(self, name: str, task: Any, /, *args: Any, **kwargs: Any) -> Any:
        """Enqueues a child task and returns its result, or raises `ChildFailed`."""
        return block_on(self._runtime.call(name, task, args, kwargs))

    @overload
    def map[T, R](self, name: str, task: Task[Concatenate[T, ...], R], items: Iterable[T]) -> MapResults[R]: ...
    @overload
    def map[T, R](
        self, name: str, task: Task[Concatenate[T, ...], R], items: Iterable[T], *, max_failures: int
    ) -> MapResults[R | None]: ...
    @overload
    def map[T](
        self,
        name: str,
        task: Callable[[T], NewTask[Any]],
        items: Iterable[T],
        *,
        max_failures: int = ...,
        type: Any = ...,
    ) -> MapResults[Any]: ...
    def map(
        self, name: str, task: Any, items: Iterable[Any], *, max_failures: int = 0, type: Any = Any
    ) -> MapResults[Any]:
        """Enqueues one child per item and waits for all. Raises `ChildFailed` if more than `max_failures` fail.

        `task` receives the item as its first argument. It may also be a function that returns the `NewTask` for an item,
        whose results are then decoded as `type`. Every run must produce the same items in the same order.
        """
        step = block_on(self._runtime.map(name, child_factory(task, self._queue, type), items, max_failures))
        return MapResults(self._runtime, step, _result_type(task, type))


@suggest_names
class AsyncSteps:
    """`Steps` for async handlers."""

    def __init__(self, context: Context) -> None:
        self._queue = context.queue
        self._runtime = Awaiting(_open(context))

    @overload
    async def run[**P, R](
        self, name: str, function: Callable[P, Awaitable[R]], /, *args: P.args, **kwargs: P.kwargs
    ) -> R: ...
    @overload
    async def run[**P, R](self, name: str, function: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R: ...
    async def run(self, name: str, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Calls the function on the event loop, and awaits its result if that is awaitable."""
        return await self._runtime.perform(self._runtime.run, name, function, args, kwargs)

    def options(self, **options: Unpack[RunOptions]) -> AsyncRunner:
        check_names(options, RunOptions.__annotations__, "a step")
        return AsyncRunner(self._runtime, options)

    async def patched(self, name: str) -> bool:
        return await self._runtime.perform(self._runtime.patched, name)

    async def select(self, name: str, cases: Cases) -> Selected:
        return await self._runtime.perform(self._runtime.select, name, cases)

    @overload
    async def defer[**P](self, name: str, task: Task[P, Any], /, *args: P.args, **kwargs: P.kwargs) -> None: ...
    @overload
    async def defer(self, name: str, task: NewTask[Any], /) -> None: ...
    async def defer(self, name: str, task: Any, /, *args: Any, **kwargs: Any) -> None:
        await self._runtime.perform(self._runtime.defer, name, task, args, kwargs)

    async def sleep(self, name: str, duration: Seconds) -> None:
        await self._runtime.perform(self._runtime.sleep, name, duration)

    @overload
    async def wait_for_signal[T](self, name: str, *, signal: str | None = ..., type: type[T]) -> Signal[T]: ...
    @overload
    async def wait_for_signal(self, name: str, *, signal: str | None = ..., type: Any = ...) -> Signal[Any]: ...
    @overload
    async def wait_for_signal[T](
        self, name: str, *, signal: str | None = ..., timeout: Seconds | None, type: type[T]
    ) -> Signal[T] | None: ...
    @overload
    async def wait_for_signal(
        self, name: str, *, signal: str | None = ..., timeout: Seconds | None, type: Any = ...
    ) -> Signal[Any] | None: ...
    async def wait_for_signal(
        self, name: str, *, signal: str | None = None, timeout: Seconds | None = None, type: Any = Any
    ) -> Signal[Any] | None:
        return await self._runtime.perform(self._runtime.wait_for_signal, name, signal, timeout, type)

    @overload
    async def call[**P, R](self, name: str, task: Task[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R: ...
    @overload
    async def call[R](self, name: str, task: NewTask[R], /) -> R: ...
    def call(self, name: str, task: Any, /, *args: Any, **kwargs: Any) -> Any:
        return self._runtime.expect_await(name, lambda: self._runtime.call(name, task, args, kwargs))

    @overload
    async def map[T, R](
        self, name: str, task: Task[Concatenate[T, ...], R], items: _Items[T]
    ) -> AsyncMapResults[R]: ...
    @overload
    async def map[T, R](
        self, name: str, task: Task[Concatenate[T, ...], R], items: _Items[T], *, max_failures: int
    ) -> AsyncMapResults[R | None]: ...
    @overload
    async def map[T](
        self,
        name: str,
        task: Callable[[T], NewTask[Any]],
        items: _Items[T],
        *,
        max_failures: int = ...,
        type: Any = ...,
    ) -> AsyncMapResults[Any]: ...
    def map(self, name: str, task: Any, items: _Items[Any], *, max_failures: int = 0, type: Any = Any) -> Any:
        async def fan_out() -> AsyncMapResults[Any]:
            step = await self._runtime.map(name, child_factory(task, self._queue, type), items, max_failures)
            return AsyncMapResults(self._runtime, step, _result_type(task, type))

        return self._runtime.expect_await(name, fan_out)
