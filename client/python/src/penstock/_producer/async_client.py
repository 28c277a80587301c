"""The client for event loops. It has the calls of `Client`, to be awaited."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import AsyncIterable, AsyncIterator, Iterable, Mapping
from typing import Any, Unpack, cast, overload
lazy import uuid

from penstock._names import check_names, suggest_names
from penstock._new_task import NewTask, explain_queue_option, require_new_task, task_of_call
from penstock._options import CallOptions, EnqueueOptions
from penstock._producer import call_sequence
from penstock._producer.core import Core
from penstock._producer.frames import Part
from penstock._producer.waits import awaited_result, call_timeout, result_of_message, task_info
from penstock._proto import task_pb2 as task_pb
from penstock._proto import task_service_pb2 as pb
from penstock._rpc import intercept
from penstock._rpc.connection import Endpoint
from penstock._rpc.loop import waiter
from penstock._rpc.token import FilePath, Token, TokenOption
from penstock._task_id import AsyncTaskId, make_id
from penstock._times import Seconds
from penstock._tls import TlsOption
from penstock._worker.django_connections import ask_enclosing_thread
from penstock.errors import Error
lazy from penstock import _models as models
lazy from penstock._admin.admin_async import AsyncBulk, AsyncQueues, AsyncSchedules, AsyncThrottles
lazy from penstock._cache import operations as cache_operations
lazy from penstock._cache import results as cache_results
lazy from penstock._cache.models import Fetched
lazy from penstock._files import operations as file_operations
lazy from penstock._files.channel import ClientChannel
lazy from penstock._files.download import Download, save
lazy from penstock._files.models import Destination, File, FileLink, StoredFile
lazy from penstock._files.readers import AsyncFileReader
lazy from penstock._many.atomic import AtomicEnqueue
lazy from penstock._many.enqueue import BulkEnqueue
lazy from penstock._many.wait import wait_all
lazy from penstock._modes.mode import AWAITING
lazy from penstock._output.models import StreamLink
lazy from penstock._output.reader import AsyncOutputStream, create_link
lazy from penstock._producer import deletion, lookup, operations
lazy from penstock._producer.generic_call import generic_call
lazy from penstock._producer.operations import FinishedState, Operation, TaskChange, TaskFilter
lazy from penstock._rpc.async_stream import AsyncStream
lazy from penstock._spool.directory import SpoolStatus
lazy from penstock._spool.spool import open_spool
lazy from penstock._workflows import operations as workflows
lazy from penstock._workflows.models import WorkflowInfo


@suggest_names
class AsyncClient:
    """`Client` for code on an event loop. One serves all loops of a process. Options as there."""

    def __init__(
        self,
        endpoint: Endpoint | None = None,
        *,
        tls: TlsOption = None,
        token: TokenOption = None,
        token_file: FilePath | None = None,
        timeout: Seconds = 30.0,
        fail_fast: bool = False,
        in_flight_bytes: int = 16 << 20,
        spool_dir: FilePath | None = None,
        spool_max_bytes: int | None = None,
        spool_timeout: Seconds | None = None,
    ) -> None:
        self._core = Core(endpoint, tls, Token(token, token_file), timeout, fail_fast, in_flight_bytes)
        if (spool_dir, spool_max_bytes, spool_timeout) != (None, None, None):
            self._core.spool = open_spool(self._core.calls, spool_dir, spool_max_bytes, spool_timeout)

    @functools.cached_property
    def queues(self) -> AsyncQueues:
        return AsyncQueues(self._do)

    @functools.cached_property
    def schedules(self) -> AsyncSchedules:
        return AsyncSchedules(self._do)

    @functools.cached_property
    def throttles(self) -> AsyncThrottles:
        return AsyncThrottles(self._do)

    @functools.cached_property
    def bulk(self) -> AsyncBulk:
        return AsyncBulk(self._do)

    @classmethod
    def _of(cls, core: Core) -> AsyncClient:
        made = cls.__new__(cls)
        made._core = core
        return made

    async def close(self, *, wait: bool = True) -> None:
        """Waits for enqueues that are under way, and ends the connection. Other calls fail with `errors.Cancelled`."""
        if wait:
            await asyncio.to_thread(self._core.finish_sending)
        self._core.close()

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()

    @overload
    async def enqueue[T](self, task: NewTask[T], /, **options: Unpack[CallOptions]) -> AsyncTaskId[T]: ...
    @overload
    async def enqueue(
        self, queue: str, type: str, payload: Any = None, **options: Unpack[CallOptions]
    ) -> AsyncTaskId[Any]: ...
    @explain_queue_option
    async def enqueue(
        self, queue: str | NewTask, type: str | None = None, payload: Any = None, **options: Unpack[CallOptions]
    ) -> AsyncTaskId[Any]:
        """Enqueues a task. When it returns, the task is on the broker's disk."""
        if type is not None and isinstance(queue, str):
            return await self._enqueue(queue, type, payload, options, Any)
        task = task_of_call(queue, type, payload, options)
        return await self._enqueue(task.queue, task.type, task.payload, task.options, task._result)

    async def _enqueue(
        self, queue: str, type: str, payload: Any, options: EnqueueOptions, result: Any
    ) -> AsyncTaskId[Any]:
        if is_open := ask_enclosing_thread():
            await self._core.check_enclosing_transaction(is_open, type, cast(CallOptions, options).get("timeout"))
        future, done = waiter()
        part = self._core.part(queue, type, payload, options, done)
        if part.inputs is not None:
            return make_id(AsyncTaskId, (await self._ask(part, future))[0], self, result, part)
        await self._send(part)
        return make_id(AsyncTaskId, (await future)[0], self, result, part)

    async def enqueue_many[T](
        self, tasks: Iterable[NewTask[T]], *, timeout: Seconds | None = None
    ) -> list[AsyncTaskId[T]]:
        """Enqueues up to 10,000 tasks: all or none. `enqueue_all` takes any number."""
        call = AtomicEnqueue(tasks)
        if not call.taken:
            return []
        if is_open := ask_enclosing_thread():
            await self._core.check_enclosing_transaction(is_open, call.taken[0].type, timeout)
        future, done = waiter()
        part = await call.build(self._core, AWAITING, timeout, done)
        results = await self._ask(part, future)
        return [
            make_id(AsyncTaskId, enqueued, self, result_type, part, index)
            for index, (result_type, enqueued) in enumerate(zip(call.result_types, results, strict=True))
        ]

    async def enqueue_all[T](
        self, tasks: Iterable[NewTask[T]] | AsyncIterable[NewTask[T]], *, timeout: Seconds | None = None
    ) -> list[AsyncTaskId[T]]:
        """Enqueues any number of tasks in order, in several atomic requests. `timeout` limits each request.

        If it stops early, it raises `errors.PartialEnqueue`, which has the IDs of the stored tasks.
        """
        return await BulkEnqueue(self, AsyncTaskId, AWAITING, timeout).run(tasks)

    async def _upload(self, part: Part) -> None:
        if part.inputs is not None:
            await part.inputs.upload(self._core, part, AWAITING)

    async def _ask(self, part: Part, future: asyncio.Future[Any]) -> Any:
        try:
            await self._upload(part)
        except Exception as error:
            future.cancel()
            part.done(error)  # ends the span
            raise
        await self._send(part)
        try:
            return await future
        except Error as error:
            if part.inputs is not None:
                await part.inputs.discard(error)
            raise

    async def _follow_spool(self, part: Part) -> None:
        for pause in self._core.spool.pauses_before(part) if self._core.spool else ():
            await asyncio.sleep(pause)

    async def _send(self, part: Part) -> None:
        if self._core.spool is not None:
            try:
                await self._follow_spool(part)
            except Error as error:
                part.done(error)
                return
        if intercept.current is None:
            self._core.watched_enqueuer().add(part)
        else:
            part.done(await intercept.aenqueue(intercept.current, part.data))

    @overload
    async def enqueue_or_spool[T](
        self, task: NewTask[T], /, **options: Unpack[CallOptions]
    ) -> AsyncTaskId[T] | None: ...
    @overload
    async def enqueue_or_spool(
        self, queue: str, type: str, payload: Any = None, **options: Unpack[CallOptions]
    ) -> AsyncTaskId[Any] | None: ...
    @explain_queue_option
    async def enqueue_or_spool(
        self, queue: str | NewTask, type: str | None = None, payload: Any = None, **options: Unpack[CallOptions]
    ) -> AsyncTaskId[Any] | None:
        """Like `enqueue`, but writes the task to `spool_dir` and returns None if no broker responds.

        It also spools while earlier tasks are pending, which preserves their order. A task with files is never spooled.
        """
        task, spool = task_of_call(queue, type, payload, options), self._core.require_spool()
        if intercept.current is not None:
            return await self._enqueue(task.queue, task.type, task.payload, task.options, task._result)
        if is_open := ask_enclosing_thread():
            await self._core.check_enclosing_transaction(is_open, task.type, options.get("timeout"))
        future, done = waiter()
        part = self._core.part(task.queue, task.type, task.payload, task.options, done)
        if part.inputs is not None:
            return make_id(AsyncTaskId, (await self._ask(part, future))[0], self, task._result, part)
        future.cancel()  # the spool returns the outcome
        enqueued = await asyncio.to_thread(spool.enqueue, part)
        if enqueued is None:
            return None
        return make_id(AsyncTaskId, enqueued, self, task._result, part)

    async def flush_spool(self, timeout: Seconds | None = None) -> SpoolStatus:
        """Delivers all spooled tasks, or raises `errors.DeadlineExceeded`. Check `failed` in the result."""
        return await asyncio.to_thread(self._core.require_spool().flush, self._core.deadline(timeout))

    async def spool_status(self) -> SpoolStatus:
        """Counts the files in `spool_dir`. It needs no broker."""
        return await asyncio.to_thread(self._core.require_spool().status)

    async def fetch[T](self, task: NewTask[T], timeout: Seconds = 30.0) -> Fetched[T]:
        """Enqueues a task and waits for its result. A small cached result takes one round trip. Errors as in `wait`."""
        steps = cache_results.fetch(self, require_new_task(task), self._core.deadline(timeout))
        if is_open := ask_enclosing_thread():
            await self._core.check_enclosing_transaction(is_open, task.type, timeout)
        return await call_sequence.run_async(steps, lambda call: call())

    async def invalidate_cache(self, target: NewTask | str, /, *, key: str | None = None, all: bool = False) -> bool:
        """Removes the cached result of a task, of a queue's `key`, or `all` results of a queue.

        Returns whether there was a result or an unfinished task. With `all`, returns whether the queue exists.
        """
        found = [await self._do(each) for each in cache_operations.invalidate(target, key, all)]
        return any(found)

    async def wait(self, task: str, timeout: Seconds = 30.0, *, type: Any = Any) -> Any:
        """The task's result, once it is completed. Errors as `Client.wait`."""
        return result_of_message(await self._wait(task, self._core.deadline(timeout), False), timeout, type)

    @overload
    async def wait_all[T](self, tasks: Iterable[AsyncTaskId[T]], timeout: Seconds = ...) -> list[T]: ...
    @overload
    async def wait_all(
        self, tasks: Iterable[str], timeout: Seconds = ..., *, type: Any = ..., return_exceptions: bool = ...
    ) -> list[Any]: ...
    async def wait_all(
        self, tasks: Iterable[str], timeout: Seconds = 30.0, *, type: Any = Any, return_exceptions: bool = False
    ) -> list[Any]:
        """Returns the results in order once all tasks have finished, or raises `errors.DeadlineExceeded`.

        It then raises the first error that `wait` would raise. With `return_exceptions`, errors replace their results.
        """
        return await wait_all(self._core, AWAITING, tasks, timeout, type, return_exceptions)

    async def wait_task(self, task: str, timeout: Seconds = 30.0) -> models.TaskInfo:
        """The task when it is finished, however it ended, or when the time has passed."""
        return task_info(await self._wait(task, self._core.deadline(timeout), False))

    async def _wait(self, task: str, deadline: float, until_failure: bool, task_type: str = "") -> task_pb.Task:
        if intercept.current is not None:
            await intercept.current.before_wait(task)
        future, done = waiter()
        wait = self._core.waits.start(task, task_type, deadline, until_failure, done)
        try:
            message: task_pb.Task = await future
        except asyncio.CancelledError:
            wait.cancel()
            raise
        return message

    async def get(self, task: str, *, include_payload: bool = False) -> models.TaskInfo:
        """The task as it is."""
        return await self._do(operations.get(task, include_payload))

    async def result_link(self, task: str, *, lifetime: Seconds | None = None) -> models.ResultLink:
        """A link at which anybody may read the task's result without a token, by default for 24 h."""
        return await self._do(operations.result_link(task, lifetime))

    async def open_file(self, task: str, name: str | StoredFile, *, input: bool = False) -> AsyncFileReader:
        """Opens an output file by name, an input file with `input`, or a `File` of the task. It does not wait."""
        channel = ClientChannel(self._core, AWAITING)
        return AsyncFileReader(await Download.open(channel, file_operations.select(task, name, input)))

    async def download(
        self, task: str, name: str | StoredFile, destination: Destination, *, input: bool = False
    ) -> File:
        """Writes the file of `open_file` to a binary file object, or to a path, which it replaces atomically."""
        channel = ClientChannel(self._core, AWAITING)
        return await save(channel, file_operations.select(task, name, input), destination)

    async def file_link(
        self, task: str, name: str | StoredFile, *, input: bool = False, lifetime: Seconds | None = None
    ) -> FileLink:
        """Returns a signed URL that downloads the file of `open_file`, by default for 24 h."""
        channel = ClientChannel(self._core, AWAITING)
        return await file_operations.create_link(channel, file_operations.select(task, name, input), lifetime)

    async def log(self, task: str, *, after: int = 0) -> models.TaskLog:
        """What its handlers logged, after a position that an earlier call gave."""
        return await self._do(operations.log(task, after))

    async def explain(self, task: str) -> models.Explanation:
        """Why the task is not running."""
        return await self._do(operations.explain(task))

    def list(self, queue: str | None = None, **filter: Unpack[TaskFilter]) -> AsyncIterator[models.TaskInfo]:
        """Tasks of a queue, or of all queues newest first, fetched as you iterate. Without payloads, results and attempts."""
        check_names(filter, {*TaskFilter.__annotations__, "page_size"}, "list")
        return self._list(queue, filter)

    async def _list(self, queue: str | None, filter: TaskFilter) -> AsyncIterator[models.TaskInfo]:
        token = ""
        while True:
            page = await self.list_page(queue, page_token=token, **filter)
            for task in page.items:
                yield task
            token = page.next_token
            if not token:
                return

    async def list_page(
        self, queue: str | None = None, *, page_size: int = 100, page_token: str = "", **filter: Unpack[TaskFilter]
    ) -> models.Page[models.TaskInfo]:
        """One page of `list`. It may be short, even empty, and not the last."""
        return await self._do(operations.list_page(queue, filter, page_size, page_token))

    def watch(self, task: str) -> AsyncStream[models.TaskInfo]:
        """The task as it is and after every change, until it is finished."""
        return AsyncStream(operations.watch(self._core, pb.WatchTaskRequest(task_id=task)))

    def stream(self, task: str, *, after: int = 0, timeout: Seconds | None = None) -> AsyncOutputStream:
        """Yields the task's output after a position, live or later, and then the finished task. It reconnects by itself.

        `timeout` limits the whole iteration, which then raises `errors.DeadlineExceeded`.
        """
        return AsyncOutputStream(self._core, task, after, timeout)

    async def stream_link(self, task: str, *, lifetime: Seconds | None = None) -> StreamLink:
        """Returns a signed URL from which an EventSource reads the task's output and outcome, by default for 24 h."""
        return await self._do(create_link(task, lifetime))

    def subscribe(
        self, queue: str, *, type: str = "", states: Iterable[FinishedState] = ("completed", "cancelled", "dead")
    ) -> AsyncStream[models.Update]:
        """Tasks of a queue as they finish. The first update has none: from then on none is missed."""
        return AsyncStream(operations.subscribe(self._core, queue, type, states))

    async def cancel(self, task: str, reason: str = "", *, force: bool = False) -> bool:
        """True: the task waited and is cancelled. False: its handler or its children were asked to stop.

        A task that other callers have joined through the result cache is cancelled only with `force`.
        """
        return await self._do(operations.cancel(task, reason, force))

    async def retry(self, task: str) -> None:
        """Runs a scheduled or retryable task now, and a dead one again."""
        await self._do(operations.retry(task))

    async def rerun(self, task: str) -> AsyncTaskId[Any]:
        """Enqueues the input of a finished task once more, if it was kept (`keep_input`)."""
        made = await self._do(operations.rerun(task, uuid.uuid4().hex))
        return make_id(AsyncTaskId, pb.EnqueueResult(task_id=made), self, Any, None)

    async def update(self, task: str, *, revision: int | None = None, **changes: Unpack[TaskChange]) -> models.Changed:
        """Changes only what is named of a waiting task. None resets an option, or removes one entry of a dict."""
        return await self._do(operations.update(task, revision, changes), changes.get("timeout"))

    async def delete(self, task: str, *, dry_run: bool = False) -> models.Deletion:
        """Deletes a task that is not running, with its data, children and events. A dry run only counts them."""
        return await self._do(deletion.delete(task, dry_run))

    async def get_by_key(
        self,
        queue: str,
        unique_key: str,
        *,
        task_type: str | None = None,
        group: str | None = None,
        include_payload: bool = False,
    ) -> models.TaskInfo:
        """Returns the newest task with a unique key.

        If tasks of several types or groups have the key, this raises `errors.FailedPrecondition` unless `task_type` and
        `group` select one. `group=""` selects the tasks without a group.
        """
        return await self._do(lookup.get(lookup.Key(queue, unique_key, task_type, group), include_payload))

    async def wait_by_key(
        self,
        queue: str,
        unique_key: str,
        timeout: Seconds = 30.0,
        *,
        task_type: str | None = None,
        group: str | None = None,
        type: Any = Any,
    ) -> Any:
        """Like `wait`, for the task that the key selects when the call starts."""
        return awaited_result(
            await self.wait_task_by_key(queue, unique_key, timeout, task_type=task_type, group=group), timeout, type
        )

    async def wait_task_by_key(
        self,
        queue: str,
        unique_key: str,
        timeout: Seconds = 30.0,
        *,
        task_type: str | None = None,
        group: str | None = None,
    ) -> models.TaskInfo:
        """Like `wait_task`, for the task that the key selects when the call starts."""
        deadline = self._core.deadline(timeout)
        task = await self._do(
            lookup.start_wait(lookup.Key(queue, unique_key, task_type, group)), call_timeout(deadline)
        )
        return task if task.finished else task_info(await self._wait(task.id, deadline, False))

    def watch_by_key(
        self, queue: str, unique_key: str, *, task_type: str | None = None, group: str | None = None
    ) -> AsyncStream[models.TaskInfo]:
        """Like `watch`, for the task that the key selects when the iteration starts."""
        return AsyncStream(lookup.watch(self._core, lookup.Key(queue, unique_key, task_type, group)))

    async def explain_by_key(
        self, queue: str, unique_key: str, *, task_type: str | None = None, group: str | None = None
    ) -> models.Explanation:
        """Like `explain`, for the task that `get_by_key` returns."""
        return await self._do(lookup.explain(lookup.Key(queue, unique_key, task_type, group)))

    async def cancel_by_key(
        self,
        queue: str,
        unique_key: str,
        reason: str = "",
        *,
        task_type: str | None = None,
        group: str | None = None,
        force: bool = False,
    ) -> bool:
        """Like `cancel`, for the holder of the key and its successor."""
        return await self._do(lookup.cancel(lookup.Key(queue, unique_key, task_type, group), reason, force))

    async def delete_by_key(
        self,
        queue: str,
        unique_key: str,
        *,
        task_type: str | None = None,
        group: str | None = None,
        dry_run: bool = False,
    ) -> models.Deletion:
        """Like `delete`, for all retained tasks with the key."""
        return await self._do(deletion.delete_by_key(lookup.Key(queue, unique_key, task_type, group), dry_run))

    async def signal(
        self, task: str, name: str, value: Any = None, *, type: Any = Any, request_id: str | None = None
    ) -> None:
        """Sends a signal to an unfinished task, which keeps it until a step waits for it.

        Calls with the same `request_id` within 10 minutes send one signal. The client's own retries always do.
        """
        await self._do(workflows.signal(name, value, type, request_id, task))

    async def signal_by_key(
        self,
        queue: str,
        unique_key: str,
        name: str,
        value: Any = None,
        *,
        type: Any = Any,
        task_type: str | None = None,
        group: str | None = None,
        request_id: str | None = None,
    ) -> str:
        """Sends a signal to the task that holds a unique key, and returns its id."""
        return await self._do(
            workflows.signal(name, value, type, request_id, lookup.Key(queue, unique_key, task_type, group))
        )

    async def get_workflow(self, task: str, *, include_values: bool = False, step: str | None = None) -> WorkflowInfo:
        """Returns the steps and unread signals of a task, and on request their values.

        `step` selects one step, whose value is then not shortened.
        """
        return await self._do(workflows.get(task, include_values, step))

    async def retry_workflow(self, task: str, *, from_step: str | None = None) -> None:
        """Retries a dead workflow. It keeps its completed steps, except `from_step` and all after it."""
        await self._do(workflows.retry(task, from_step))

    async def call(
        self, method: str, request: Mapping[str, Any] | None = None, *, timeout: Seconds | None = None
    ) -> dict[str, Any]:
        """Calls any unary RPC by name, with dicts in proto3 JSON form. Errors and retries as in `Client.call`."""
        return await self._do(generic_call(method, request), timeout)

    async def _do[T](self, operation: Operation[T], timeout: Seconds | None = None) -> T:
        future, done = waiter()
        call = self._core.calls.start(operation.method, operation.request, self._core.deadline(timeout), done)
        try:
            return operation.read(await future)
        except asyncio.CancelledError:
            call.cancel()
            raise
