"""The logic of each kind of step, written once as coroutines. `Blocking` runs them on a thread, `Awaiting` on a loop."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import inspect
import re
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Mapping
from concurrent.futures import Future
from typing import Any, NoReturn

from penstock import _payload
from penstock._clock import monotonic
from penstock._codecs.hazards import Dropped, dropped_fields
from penstock._convert import read
from penstock._handlers.signature import ReturnType
from penstock._models import TaskError
from penstock._new_task import NewTask
from penstock._outcome import (
    Cancelled,
    Decision,
    FileRejected,
    MissingFile,
    OutputRejected,
    Reject,
    Release,
    Result,
    Retry,
    Snooze,
    too_large,
    unawaited_attach,
)
from penstock._producer.outgoing import write_follow_up
from penstock._proto import workflow_service_pb2 as pb
from penstock._times import Seconds, set_duration, to_seconds, to_timedelta
from penstock._worker import django_connections
from penstock._worker.verdict import of_error
from penstock._worker.wire import set_delay
from penstock._workflows import failures, run_options, stops
from penstock._workflows.call import Body, Branch, Call, enclosing_step
from penstock._workflows.children import child_task
from penstock._workflows.exceptions import ChildFailed, UndecodableValue
from penstock._workflows.fan_out import FanOut, is_stored
from penstock._workflows.history import has_ended
from penstock._workflows.models import Signal
from penstock._workflows.scheduler import Scheduler
from penstock._workflows.selection import Cases, OnSignal, Selected, describe_change, fill_select, value_type
from penstock.errors import InvalidArgument, PayloadError

_Compare = Callable[[pb.Step], str]
"""Returns how a call differs from its stored step, if it does."""

_NAME = re.compile(r"(?!\$)[^\x00-\x1f\x7f\ud800-\udfff]+")
_NAME_BYTES_MAX = 256
# How long a cancelled run still waits for the broker to store the result of a function, or a deferred task.
_CANCEL_GRACE = 2.0
_PERMANENT = (FileRejected, MissingFile, OutputRejected, UndecodableValue)
_DONE: Future[None] = Future()
_DONE.set_result(None)
_OTHER_THREAD = (
    "a step cannot start on another thread or event loop, because a replay could not repeat the order of its outcomes; "
    "use step.map or step.select, or declare the handler with `async def` and use asyncio.gather"
)
_ATOMIC = (
    "a step cannot start inside transaction.atomic(), because a suspension or failure would roll back work that is "
    "recorded as done; open the transaction inside the step's function"
)


def _decode(name: str, value: pb.StepValue, wanted: Any) -> Any:
    if wanted is Any and value.content_type == _payload.BYTES:  # even if it is empty
        return value.data
    return _payload.decode(value.data, value.content_type, wanted, f"steps[{name!r}]")


def _decode_signal(name: str, value: pb.StepValue, wanted: Any) -> Any:
    try:
        return _decode(name, value, wanted)
    except PayloadError as cause:
        error = UndecodableValue(str(cause), field=cause.field)
    error.step = name
    raise error


def child_failed(name: str, child: pb.Step | pb.StepChild) -> ChildFailed:
    return ChildFailed(name, child.task_id, read(TaskError, child.error))


def timed_out(name: str, seconds: float) -> TimeoutError:
    return TimeoutError(f"step {name} timed out after {seconds:g} s")


def _is_retryable(error: BaseException) -> bool:
    if isinstance(error, BaseExceptionGroup):
        return error.subgroup((Reject, *_PERMANENT)) is None and any(map(_is_retryable, error.exceptions))
    return isinstance(error, Retry) or not isinstance(error, (Decision, *_PERMANENT))


class Runtime(ABC):
    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self._journal = scheduler.journal

    @abstractmethod
    def _branch(self) -> Branch: ...

    @abstractmethod
    def _is_replayable(self, branch: Branch) -> bool: ...

    @abstractmethod
    async def _wait[T](self, future: Future[T], grace: float = 0) -> T:
        """Returns the future's value, or raises `grace` seconds after the run is cancelled."""

    @abstractmethod
    async def _yield(self) -> None:
        """Lets other branches run, as a request does in the first run."""

    @abstractmethod
    async def _await[T](self, name: str, value: Awaitable[T]) -> T: ...

    @abstractmethod
    async def _within[T](self, name: str, seconds: float, body: Coroutine[Any, Any, T]) -> T: ...

    @abstractmethod
    async def _feed(self, items: Any, add: Callable[[Any], Awaitable[bool]]) -> bool:
        """Passes the items to `add` until it returns False. Returns whether all were added."""

    async def perform[T](self, step: Callable[..., Awaitable[T]], *args: Any) -> T:
        """Calls one of the methods below."""
        return await step(*args)

    async def run(self, name: str, function: Callable[..., Any], args: Any, kwargs: Any, options: Any = None) -> Any:
        journal = self._journal
        with self._calling(name, pb.STEP_KIND_RUN) as call:
            if not callable(function):
                journal.refuse(name, f"expected a function and its arguments, got a {type(function).__name__}")
            with self._validating(name):
                policy = run_options.parse(options)
            returns = ReturnType(function)
            error: BaseException | None = None
            is_new = await self._begin(call) is None
            try:
                if is_new:
                    with self._validating(name):
                        returns.check_result()
                    error = await self._execute(call, functools.partial(function, *args, **kwargs), returns, policy)
                step = await self._outcome(call)
            except asyncio.CancelledError:
                if is_new:
                    self._scheduler.abandon(call)
                raise
            if step.state == pb.STEP_STATE_COMPLETED:
                return self._decode_run(name, step.result, returns.result)
            if error is None:
                error, problem = failures.restore(step)
                if problem:
                    with journal.lock:
                        journal.hint = f"the error of step {name!r} was not restored exactly: {problem}"
                        journal.history.require_successors(step)
                elif omitted := failures.omitted_attributes(step):
                    journal.hint = journal.hint or stops.lacks_attributes(name, omitted)
            if step.attempts and _is_retryable(error):
                journal.finality.exhausted.add(name)
            raise self._noted(name, error)

    async def _execute(
        self, call: Call, function: Callable[[], Any], returns: ReturnType, policy: run_options.RunPolicy
    ) -> Exception | None:
        """Calls the function until the step has ended. Returns the error of the last attempt."""
        journal = self._journal
        step = journal.history.steps.get(call.name) or pb.Step(state=pb.STEP_STATE_PENDING)
        error, stuck = None, list[Future[None]]()
        needs_start = self._scheduler.needs_start()
        while not has_ended(step):
            if backoff := to_timedelta(step.retry_delay).total_seconds():
                await self._wait(self._scheduler.park(call, backoff))
                journal.check()
            while stuck:
                await self._wait(stuck.pop())
                journal.check()
            if journal.context._reporter.draining:
                await self._wait(self._scheduler.park(call, state="draining"))
                self._stop()
            if needs_start or policy.is_single or policy.costs:
                step, needs_start = await self._start(call, policy), False
                if has_ended(step) or step.retry_delay.ToNanoseconds():
                    continue
            body = Body(call.name)
            try:
                journal.context.check()
                journal.check_halted()
            except BaseException:
                self._take_back(call, policy)
                raise
            run, error = await self._attempt(call, body, function, returns, policy.timeout)
            if policy.timeout is not None and isinstance(error, TimeoutError):
                stuck = [self._mark_stuck(work) for work in body.work.copy()]
            if error is None:
                journal.keep_output()
            elif isinstance(error, Snooze | Release):
                await self._wait(self._take_back(call, policy))
            elif policy.retries is not None and (_is_retryable(error) or policy.is_single):
                run.retry_policy.CopyFrom(policy.retries)
                run.attempt = step.attempts + 1
                if (outcome := of_error(error)).kind == "retry" and outcome.delay is not None:
                    set_delay(run.retry_after, run, outcome)
            step = await self._apply(call, pb.ApplyStepRequest(run=run), _CANCEL_GRACE if error is None else 0)
        return error

    async def _start(self, call: Call, policy: run_options.RunPolicy) -> pb.Step:
        start = pb.ApplyStepRequest.Start(once=policy.is_single, named_costs=policy.costs)
        await self._wait(self._send(call, pb.ApplyStepRequest(start=start)))
        if self._journal.outcome is not None:
            self._take_back(call, policy)
            self._stop()
        return self._journal.history.steps[call.name]

    def _take_back(self, call: Call, policy: run_options.RunPolicy) -> Future[None]:
        """Lets a step with one attempt start again."""
        if policy.is_single:
            return self._send(call, pb.ApplyStepRequest(start=pb.ApplyStepRequest.Start()))
        return _DONE

    async def _attempt(
        self, call: Call, body: Body, function: Callable[[], Any], returns: ReturnType, timeout: float | None
    ) -> tuple[pb.ApplyStepRequest.Run, Exception | None]:
        async def invoke() -> Any:
            value = function()
            while inspect.isawaitable(value):
                value = await self._await(call.name, value)
            return value

        context, start = self._journal.context, monotonic()
        run, error = pb.ApplyStepRequest.Run(), None
        try:
            with self._body(call, body):
                value = await (invoke() if timeout is None else self._within(call.name, timeout, invoke()))
                if body._attaching and (names := body._attaching.copy()):  # another thread may empty it
                    raise unawaited_attach(names[0])
        except Exception as raised:
            if context.cancelled:
                raise
            self._check_storable(call)
            limits = context._reporter.limits
            run, error = failures.failure(raised, min(limits.result, limits.message // 2)), raised
        else:
            self._check_shutdown()
            self._check_storable(call)
            if isinstance(value, Result):
                run.result.data, run.result.content_type = value.data, value.content_type
            elif value is not None:
                with self._validating(call.name):
                    run.result.data, run.result.content_type = returns.encode_result(value)
            if (size := len(run.result.data)) > (limits := context._reporter.limits).result:
                self._journal.refuse(call.name, too_large("its result", size, limits, "result").message)
        set_duration(run.duration, monotonic() - start, "duration")
        return run, error

    def _check_storable(self, call: Call) -> None:
        """A halt lets the functions in flight finish, apart from one that has caused it."""
        if (outcome := self._journal.outcome) is not None and (
            outcome.step == call.name or outcome.kind == "cancelled"
        ):
            self._stop()

    def _decode_result(self, name: str, value: pb.StepValue, wanted: Any) -> Any:
        if value.content_type == _payload.UNAVAILABLE:
            remedy = f"use `penstock workflow retry {self._journal.context.id} --from {name}` to run it again"
            self._journal.stop(stops.mismatch(name, "a child completed, but its result is unavailable", remedy))
        try:
            return _decode(name, value, wanted)
        except PayloadError as error:
            self._journal.stop(stops.mismatch(name, f"its stored result cannot be decoded: {error}"))

    def _decode_run(self, name: str, value: pb.StepValue, wanted: Any) -> Any:
        dropped: list[Dropped] = []
        token = dropped_fields.set(dropped)
        try:
            result = self._decode_result(name, value, wanted)
        finally:
            dropped_fields.reset(token)
        if dropped:
            self._journal.stop(stops.mismatch(name, f"its result type would lose the stored field {dropped[0].name}"))
        return result

    def _check_shutdown(self) -> None:
        """Code that returns after a shutdown has asked it to stop may have done only a part of its work."""
        if self._journal.context._interrupted:
            raise Cancelled("shutdown")

    def _leave_running(self, function: Future[Any]) -> None:
        if (body := enclosing_step.get()) is not None:
            body.track(function)
        with self._journal.lock:
            self._journal.context._track(function)

    def _mark_stuck(self, work: Future[Any]) -> Future[None]:
        """The returned future finishes with the work, whatever its outcome."""
        ended: Future[None] = Future()
        stuck = self._scheduler.attribution.stuck_bodies
        stuck.add(work)
        work.add_done_callback(stuck.discard)
        work.add_done_callback(lambda _: ended.set_result(None))
        return ended

    async def sleep(self, name: str, duration: Seconds) -> None:
        def fill(request: pb.ApplyStepRequest) -> None:
            set_duration(request.sleep, max(to_seconds(duration, "duration"), 0), "duration")

        await self._complete(name, pb.STEP_KIND_SLEEP, fill)

    async def wait_for_signal(
        self, name: str, signal: str | None, timeout: Seconds | None, wanted: Any
    ) -> Signal[Any] | None:
        signal = name if signal is None else signal

        def fill(request: pb.ApplyStepRequest) -> None:
            request.signal.name = signal
            if timeout is not None:
                set_duration(request.signal.timeout, max(to_seconds(timeout, "timeout"), 0), "timeout")

        def compare(step: pb.Step) -> str:
            is_changed = step.state == pb.STEP_STATE_RUNNING and step.type != signal
            return f"it is waiting for the signal {step.type!r}, not {signal!r}" if is_changed else ""

        step = await self._complete(name, pb.STEP_KIND_SIGNAL, fill, compare=compare, signal=signal)
        return None if step.timed_out else Signal(_decode_signal(name, step.result, wanted), step.sender)

    async def call(self, name: str, task: Any, args: Any, kwargs: Any) -> Any:
        with self._validating(name):
            child = child_task(task, args, kwargs, self._journal.context.queue)
        step = await self._complete(
            name, pb.STEP_KIND_CALL, lambda request: request.call.MergeFromString(write_follow_up(child))
        )
        return self._decode_result(name, step.result, child._result)

    async def select(self, name: str, cases: Cases) -> Selected:
        queue = self._journal.context.queue
        if not isinstance(cases, Mapping) or not cases:
            self._journal.refuse(name, "cases: must be a dict with at least one case")
        step = await self._complete(
            name,
            pb.STEP_KIND_SELECT,
            lambda request: fill_select(request, cases, queue),
            compare=lambda stored: describe_change(stored, cases),
        )
        decode = _decode_signal if isinstance(cases[step.winner], OnSignal) else self._decode_result
        return Selected(step.winner, decode(name, step.result, value_type(cases[step.winner])), step.sender)

    async def defer(self, name: str, task: Any, args: Any, kwargs: Any) -> None:
        def fill(request: pb.ApplyStepRequest) -> None:
            child = child_task(task, args, kwargs, self._journal.context.queue)
            request.deferred.MergeFromString(write_follow_up(child))

        await self._complete(name, pb.STEP_KIND_DEFER, fill, _CANCEL_GRACE)

    async def map(self, name: str, make: Callable[[Any], NewTask], items: Any, max_failures: int) -> pb.Step:
        with self._calling(name, pb.STEP_KIND_MAP) as call:
            if isinstance(items, str | bytes | Mapping):
                self._journal.refuse(name, f"items must be a list or another iterable, got a {type(items).__name__}")
            if isinstance(items, set | frozenset):
                self._journal.refuse(name, "the order of a set differs between runs; pass sorted(items)")
            stored = await self._begin(call)
            step, is_admitted = stored or pb.Step(name=name, state=pb.STEP_STATE_PENDING), stored is None

            async def apply(request: pb.ApplyStepRequest) -> pb.Step:
                nonlocal is_admitted
                if not is_admitted:  # further children are new work
                    await self._admit(call)
                    self._scheduler.set_state(call, "body")
                    is_admitted = True
                return await self._apply(call, request)

            def on_match() -> None:
                self._scheduler.confirm(call, "body")

            try:
                with self._body(call, Body(name, is_repeat=is_stored(step))), self._validating(name):
                    fan_out = FanOut(self._journal, apply, on_match, step, max_failures)
                    if await self._feed(items, lambda item: fan_out.add(make(item))):
                        self._check_shutdown()
                        await fan_out.seal()
                    self._scheduler.confirm(call, "active")
            except Exception as error:
                self._noted(name, error)
                raise
            return await self._completed(call)

    async def read_page(self, step: pb.Step, offset: int, wanted: Any) -> tuple[list[Any], int]:
        """Returns results of a fan-out, with a `ChildFailed` for each tolerated failure, and the next offset."""
        page: pb.ReadStepResultsResponse | None = pb.ReadStepResultsResponse(children=step.results)
        if not step.results:
            if enclosing_step.get() is None:  # a function that has started may read results until it ends
                self._journal.check()
            with self._scheduler.holding():  # a replay may take another time for it
                page = await self._wait(self._journal.read_page(step.name, offset))
        if page is None:
            self._stop()
        values = [
            self._decode_result(step.name, child.result, wanted)
            if child.state == pb.STEP_STATE_COMPLETED
            else child_failed(step.name, child)
            for child in page.children
        ]
        return values, page.next_offset or step.children

    async def patched(self, name: str) -> bool:
        self._check_caller(name, pb.STEP_KIND_UNSPECIFIED)
        with self._scheduler.holding():
            await self._wait(self._journal.load(name))
            self._journal.check()
            return self._journal.patched(name)

    def _calling(self, name: str, kind: pb.StepKind) -> contextlib.AbstractContextManager[Call]:
        branch = self._check_caller(name, kind)
        if django_connections.in_atomic_block():
            self._journal.refuse(name, _ATOMIC)
        return self._scheduler.calling(name, kind, branch)

    def _check_caller(self, name: str, kind: pb.StepKind) -> Branch:
        journal, branch = self._journal, self._branch()
        self._scheduler.forbid_in_body(f"step {name!r}")
        if journal.closed and kind in (pb.STEP_KIND_CALL, pb.STEP_KIND_MAP):
            with journal.lock:
                self._scheduler.note_unfinished([(name, branch)])
        self._check(kind)
        if not isinstance(name, str) or not _NAME.fullmatch(name) or len(name.encode()) > _NAME_BYTES_MAX:
            journal.refuse(
                name, "the name must be a string of 1 to 256 bytes, without control characters or a leading $"
            )
        if journal.is_fake and self._scheduler.is_idle:
            journal.context._root = branch
        if not self._is_replayable(branch):
            journal.refuse(name, _OTHER_THREAD)
        return branch

    def _check(self, kind: pb.StepKind) -> None:
        """A cancelled run may still register the cleanup for what it has just done."""
        if kind != pb.STEP_KIND_DEFER:
            self._journal.context.check()
        self._journal.check_open()

    async def _begin(self, call: Call, grace: float = 0, compare: _Compare | None = None) -> pb.Step | None:
        """Returns the step that an earlier run has stored, or None once a new or pending step may start."""
        journal = self._journal
        await self._wait(journal.load(call.name), grace)
        self._check(call.kind)
        with journal.lock:
            step = journal.history.steps.get(call.name)
            journal.log.on_called(stored=step is not None)
        if step is not None and step.kind != call.kind:
            stored = pb.StepKind.Name(step.kind).removeprefix("STEP_KIND_").lower()
            journal.stop(stops.mismatch(call.name, f"it is stored as another kind of step, {stored}"))
        if step is None or step.state == pb.STEP_STATE_PENDING:
            await self._admit(call, grace)
            return None
        if compare is not None and (problem := compare(step)):
            journal.stop(stops.mismatch(call.name, problem))
        if call.kind != pb.STEP_KIND_MAP:  # which first compares its items
            self._scheduler.confirm(call, "checking")
        await self._yield()
        return step

    async def _admit(self, call: Call, grace: float = 0) -> None:
        self._scheduler.confirm(call, "active")
        await self._wait(self._scheduler.admit(call), grace)
        self._check(call.kind)
        if self._journal.context.cancelled and self._journal.history.missing_call(None) is not None:
            self._stop()

    async def _complete(
        self,
        name: str,
        kind: pb.StepKind,
        fill: Callable[[pb.ApplyStepRequest], object],
        grace: float = 0,
        compare: _Compare | None = None,
        signal: str | None = None,
    ) -> pb.Step:
        with self._calling(name, kind) as call:
            call.signal = signal
            if await self._begin(call, grace, compare) is None:
                request = pb.ApplyStepRequest()
                with self._validating(name):
                    fill(request)
                if call.replaces:
                    request.signal.replaces = call.replaces
                if (size := request.ByteSize()) > (limits := self._journal.context._reporter.limits).message:
                    self._journal.refuse(name, too_large("its request", size, limits, "message").message)
                await self._apply(call, request, grace)
            return await self._completed(call)

    async def _completed(self, call: Call) -> pb.Step:
        step = await self._outcome(call)
        if step.state != pb.STEP_STATE_COMPLETED:
            raise self._noted(call.name, child_failed(call.name, step))
        return step

    async def _outcome(self, call: Call) -> pb.Step:
        stored = self._journal.history.steps[call.name]
        # A cancelled handler still receives what it has just done, so that it can defer the cleanup.
        just_done = call.request is not None and stored.state == pb.STEP_STATE_COMPLETED and not stored.result_omitted
        if (step := await self._wait(self._scheduler.park(call), _CANCEL_GRACE if just_done else 0)) is not None:
            return step
        if not (just_done and self._journal.context.cancelled):
            self._stop()
        return stored

    def _stop(self) -> NoReturn:
        self._journal.check()
        raise AssertionError("a step was released although its run continues")

    def _noted(self, name: str, error: BaseException) -> BaseException:
        with self._journal.lock:
            self._journal.finality.on_raised(name, error)
        return error

    async def _apply(self, call: Call, request: pb.ApplyStepRequest, grace: float = 0) -> pb.Step:
        await self._wait(self._send(call, request), grace)
        self._journal.check_halted()
        return self._journal.history.steps[call.name]

    def _send(self, call: Call, request: pb.ApplyStepRequest) -> Future[None]:
        request.name = call.name
        if call.request is None:  # so that the delay ends at the step's start_time
            waited = int((monotonic() - call.time) * 1e9) - request.run.duration.ToNanoseconds()
            call.origin.delay.FromNanoseconds(call.origin.delay.ToNanoseconds() + max(waited, 0))
        request.origin.CopyFrom(call.origin)
        return self._scheduler.send(call, request)

    @contextlib.contextmanager
    def _body(self, call: Call, body: Body) -> Iterator[None]:
        """Wraps the function of a step, or the items of a fan-out."""
        if (output := self._journal.context._output) is not None:
            output.restart_step(call.name)
        token = enclosing_step.set(body)
        if call.state != "checking":
            self._scheduler.set_state(call, "body")
        try:
            with self._scheduler.attribution.watching(call, body):
                yield
        finally:
            body.ended = True
            self._scheduler.set_state(call, "active")
            enclosing_step.reset(token)

    @contextlib.contextmanager
    def _validating(self, name: str) -> Iterator[None]:
        """Treats an invalid argument as if the broker had found it."""
        try:
            yield
        except InvalidArgument as error:
            self._journal.refuse(name, str(error))
