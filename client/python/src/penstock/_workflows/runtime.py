"""The logic of each kind of step, written once as coroutines. `Blocking` runs them on a thread, `Awaiting` on a loop."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import re
import threading
from abc import ABC, abstractmethod
from collections.abc import AsyncIterable, Awaitable, Callable, Coroutine, Iterable, Iterator, Mapping
from concurrent.futures import Future
from typing import Any, NoReturn, TypeVar, cast

from penstock import _django_connections, _payload
from penstock._clock import monotonic
from penstock._convert import read
from penstock._current import running
from penstock._loop import waiter
from penstock._models import TaskError
from penstock._new_task import NewTask
from penstock._outcome import Decision, Outcome, Result
from penstock._outgoing import write_follow_up
from penstock._proto import workflow_service_pb2 as pb
from penstock._signature import ReturnType
from penstock._times import Seconds, set_duration, to_seconds
from penstock._workflows.children import child_task
from penstock._workflows.exceptions import ChildFailed, Suspended, UndecodableValue
from penstock._workflows.failures import encode_error, restore_error
from penstock._workflows.fan_out import PAGE_TASKS, FanOut
from penstock._workflows.journal import Journal
from penstock._workflows.models import Signal
from penstock.errors import InvalidArgument, PayloadError

T = TypeVar("T")

_NAME = re.compile(r"(?!\$)[^\x00-\x1f\x7f\ud800-\udfff]+")
_NAME_BYTES_MAX = 256
# How long concurrent branches get to reach their next step before the handler suspends.
_THREAD_GRACE = 0.1
_LOOP_TURNS = 32
# How long a cancelled run still waits for the broker to store the result of a body.
_CANCEL_GRACE = 0.5


def decode(name: str, value: pb.StepValue, wanted: Any) -> Any:
    if wanted is Any and value.content_type == _payload.BYTES:  # even if it is empty
        return value.data
    try:
        return _payload.decode(value.data, value.content_type, wanted, f"steps[{name!r}]")
    except PayloadError as error:
        raise UndecodableValue(str(error), field=error.field) from None


def child_failed(name: str, child: pb.Step | pb.StepChild) -> ChildFailed:
    return ChildFailed(name, child.task_id, read(TaskError, child.error))


class Runtime(ABC):
    def __init__(self, journal: Journal) -> None:
        self._journal = journal

    @abstractmethod
    async def _wait(self, future: Future[Any]) -> None:
        """Returns when the future has finished, or raises if the run is cancelled."""

    @abstractmethod
    async def _let_others_run(self) -> None: ...

    @abstractmethod
    async def _await(self, name: str, value: Awaitable[T]) -> T: ...

    @abstractmethod
    async def _feed(self, items: Any, add: Callable[[Any], Awaitable[bool]]) -> bool:
        """Passes the items to `add` until it returns False. Returns whether all were added."""

    @abstractmethod
    def _activity(self) -> contextlib.AbstractContextManager[None]: ...

    async def run(self, name: str, function: Callable[..., Any], args: Any, kwargs: Any) -> Any:
        with self._activity():
            step = await self._begin(name, pb.STEP_KIND_RUN)
            if not callable(function):
                self._journal.reject(name, f"expected a function and its arguments, got a {type(function).__name__}")
            returns = ReturnType(function)
            if step is None:
                request, start = pb.ApplyStepRequest(name=name), monotonic()
                with self._journal.body(name), self._deferring_failure(name, start):
                    value = function(*args, **kwargs)
                    while inspect.isawaitable(value):
                        value = await self._await(name, value)
                set_duration(request.run.duration, monotonic() - start, "duration")
                result = request.run.result
                if isinstance(value, Result):
                    result.data, result.content_type = value.data, value.content_type
                elif value is not None:
                    with self._validating(name):
                        result.data, result.content_type = returns.encode_result(value)
                await self._apply(request)
                # The step did not exist, and only this run holds the lease, so these are the stored bytes.
                return decode(name, result, returns.result)
            if step.state == pb.STEP_STATE_FAILED:
                with self._journal.body(name):
                    raise restore_error(step.error)
            return await self._result(step, returns.result)

    async def store_caught_failures(self, outcome: Outcome) -> None:
        """Requires that the journal is closed. `outcome` is the handler's own."""
        for request in self._journal.caught_failures(outcome):
            with self._journal.before_suspension():
                await self._apply(request)

    async def sleep(self, name: str, duration: Seconds) -> None:
        def fill(request: pb.ApplyStepRequest) -> None:
            set_duration(request.sleep, max(to_seconds(duration, "duration"), 0), "duration")

        with self._activity():
            await self._complete(name, pb.STEP_KIND_SLEEP, fill)

    async def wait_for_signal(
        self, name: str, signal: str | None, timeout: Seconds | None, wanted: Any
    ) -> Signal[Any] | None:
        def fill(request: pb.ApplyStepRequest) -> None:
            request.signal.name = name if signal is None else signal
            if timeout is not None:
                set_duration(request.signal.timeout, max(to_seconds(timeout, "timeout"), 0), "timeout")

        with self._activity():
            step = await self._complete(name, pb.STEP_KIND_SIGNAL, fill)
            return None if step.timed_out else Signal(await self._result(step, wanted), step.sender)

    async def call(self, name: str, task: Any, args: Any, kwargs: Any) -> Any:
        with self._activity():
            with self._validating(name):
                child = child_task(task, args, kwargs, self._journal.context.queue)
            step = await self._complete(
                name, pb.STEP_KIND_CALL, lambda request: request.call.MergeFromString(write_follow_up(child))
            )
            return await self._result(step, child._result)

    async def map(self, name: str, make: Callable[[Any], NewTask], items: Any, max_failures: int) -> pb.Step:
        with self._activity():
            step = await self._begin(name, pb.STEP_KIND_MAP)
            if isinstance(items, str | bytes | Mapping):
                self._journal.reject(name, f"items must be a list or another iterable, got a {type(items).__name__}")
            if step is None or (step.state == pb.STEP_STATE_RUNNING and not step.sealed):
                with self._journal.body(name), self._validating(name):
                    fan_out = FanOut(self._journal, self._apply, step or pb.Step(name=name), max_failures)
                    if await self._feed(items, lambda item: fan_out.add(make(item))):
                        await fan_out.seal()
                step = fan_out.step
            return await self._completed(step)

    async def read_page(self, name: str, offset: int) -> pb.ReadStepResultsResponse:
        with self._activity():
            request = pb.ReadStepResultsRequest(step=name, offset=offset)
            return pb.ReadStepResultsResponse.FromString(await self._request(name, "ReadStepResults", request))

    async def _begin(self, name: str, kind: pb.StepKind) -> pb.Step | None:
        """Returns the step that an earlier run has stored, unless a retry has reset it."""
        journal = self._journal
        if not isinstance(name, str) or not _NAME.fullmatch(name) or len(name.encode()) > _NAME_BYTES_MAX:
            journal.reject(
                name, "the name must be a string of 1 to 256 bytes, without control characters or a leading $"
            )
        journal.claim(name)
        if _django_connections.in_atomic_block():
            journal.reject(
                name,
                "a step cannot start inside transaction.atomic(), because a suspension or failure would roll back work "
                "that is recorded as done; open the transaction inside the step's function",
            )
        await self._wait(journal.read())
        step = journal.stored(name)
        journal.check()
        if step is not None and step.kind != kind:
            stored = pb.StepKind.Name(step.kind).removeprefix("STEP_KIND_").lower()
            journal.reject(name, f"it is stored with another kind, {stored}; give the changed step a new name")
        return None if step is None or step.state == pb.STEP_STATE_PENDING else step

    async def _complete(self, name: str, kind: pb.StepKind, fill: Callable[[pb.ApplyStepRequest], object]) -> pb.Step:
        step = await self._begin(name, kind)
        if step is None:
            request = pb.ApplyStepRequest(name=name)
            with self._validating(name):
                fill(request)
            step = await self._apply(request)
        return await self._completed(step)

    async def _completed(self, step: pb.Step) -> pb.Step:
        if step.state == pb.STEP_STATE_RUNNING:
            await self._park(step.name)
        if step.state != pb.STEP_STATE_COMPLETED:
            raise child_failed(step.name, step)
        return step

    async def _park(self, name: str) -> NoReturn:
        journal = self._journal
        with journal.parked(name):
            while True:
                started = journal.started
                await self._wait(journal.idle())
                await self._let_others_run()
                journal.suspend_if_idle_since(started)
                journal.check()

    async def _result(self, step: pb.Step, wanted: Any) -> Any:
        value = (await self.read_page(step.name, 0)).children[0].result if step.result_omitted else step.result
        return decode(step.name, value, wanted)

    async def _apply(self, request: pb.ApplyStepRequest) -> pb.Step:
        response = await self._request(request.name, "ApplyStep", request)
        self._journal.on_applied(request.name)
        return pb.ApplyStepResponse.FromString(response).step

    async def _request(self, name: str, method: str, request: Any) -> bytes:
        response = self._journal.send(method, request)
        await self._wait(response)
        return self._journal.unwrap(name, response)

    @contextlib.contextmanager
    def _deferring_failure(self, name: str, start: float) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            if not isinstance(error, Decision):
                request = pb.ApplyStepRequest(name=name, run=pb.ApplyStepRequest.Run(error=encode_error(error)))
                set_duration(request.run.duration, monotonic() - start, "duration")
                self._journal.defer_failure(request, error)
            raise

    @contextlib.contextmanager
    def _validating(self, name: str) -> Iterator[None]:
        """Treats an invalid argument as if the broker had found it."""
        try:
            yield
        except InvalidArgument as error:
            self._journal.reject(name, str(error))


def block_on(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a method of `Blocking`, which never yields to an event loop."""
    try:
        coroutine.send(None)
    except StopIteration as finished:
        return cast(T, finished.value)
    raise AssertionError("a blocking step yielded")


class Blocking(Runtime):
    async def _wait(self, future: Future[Any]) -> None:
        if future.done():
            return
        context, woken = self._journal.context, threading.Event()
        future.add_done_callback(lambda _: woken.set())
        context._wait(woken, None)
        try:
            future.result(_CANCEL_GRACE)
        except TimeoutError:
            context.check()

    async def _let_others_run(self) -> None:
        context = self._journal.context
        if len(self._journal.threads) > 1 or running.get() is not context:
            context.sleep(_THREAD_GRACE)

    async def _await(self, name: str, value: Awaitable[T]) -> T:
        if isinstance(value, Coroutine):
            value.close()
        self._journal.reject(name, "the function returned an awaitable; make the handler async and await the step")

    async def _feed(self, items: Iterable[Any], add: Callable[[Any], Awaitable[bool]]) -> bool:
        for item in items:
            if not await add(item):
                return False
        return True

    def _activity(self) -> contextlib.AbstractContextManager[None]:
        return self._journal.activity()


class Awaiting(Runtime):
    async def _wait(self, future: Future[Any]) -> None:
        if not future.done():
            finished, resolve = waiter()
            future.add_done_callback(lambda _: resolve(None))
            await finished

    async def _let_others_run(self) -> None:
        for _ in range(_LOOP_TURNS):
            await asyncio.sleep(0)

    async def _await(self, name: str, value: Awaitable[T]) -> T:
        return await value

    async def _feed(self, items: Iterable[Any] | AsyncIterable[Any], add: Callable[[Any], Awaitable[bool]]) -> bool:
        count = 0
        async for item in items if isinstance(items, AsyncIterable) else _as_async(items):
            if not await add(item):
                return False
            count += 1
            if count % PAGE_TASKS == 0:  # skipping stored items awaits nothing else
                await asyncio.sleep(0)
        return True

    @contextlib.contextmanager
    def _activity(self) -> Iterator[None]:
        try:
            with self._journal.activity():
                yield
        except Suspended:
            # asyncio would log an error for each subtask that the handler has not awaited yet.
            if (task := asyncio.current_task()) is not None:
                task.add_done_callback(lambda done: done.cancelled() or done.exception())
            raise


async def _as_async(items: Iterable[T]) -> AsyncIterable[T]:
    for item in items:
        yield item
