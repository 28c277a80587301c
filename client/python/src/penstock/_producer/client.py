"""The client for threads."""

from __future__ import annotations

import copy
import functools
import time
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import Future
from typing import Any, Unpack, overload
lazy import uuid

from penstock._names import check_names, suggest_names
from penstock._new_task import NewTask, explain_queue_option, require_new_task, task_of_call
from penstock._options import CallOptions, EnqueueOptions
from penstock._producer import call_sequence
from penstock._producer.core import Core
from penstock._producer.enqueue import Waiter
from penstock._producer.frames import Part, nobody
from penstock._producer.submitted import Submitted
from penstock._producer.waits import awaited_result, call_timeout, result_of_message, task_info
from penstock._proto import task_pb2 as task_pb
from penstock._proto import task_service_pb2 as pb
from penstock._rpc import intercept
from penstock._rpc.connection import Endpoint
from penstock._rpc.token import FilePath, Token, TokenOption
from penstock._task_id import TaskId, make_id
from penstock._times import Seconds
from penstock._tls import TlsOption
from penstock.errors import Error
lazy from penstock import _models as models
lazy from penstock._admin.admin_client import Bulk, Queues, Schedules, Throttles
lazy from penstock._cache import operations as cache_operations
lazy from penstock._cache import results as cache_results
lazy from penstock._cache.models import Fetched
lazy from penstock._files import operations as file_operations
lazy from penstock._files.channel import ClientChannel
lazy from penstock._files.download import Download, save
lazy from penstock._files.models import Destination, File, FileLink, StoredFile
lazy from penstock._files.readers import FileReader
lazy from penstock._many.atomic import AtomicEnqueue
lazy from penstock._many.enqueue import BulkEnqueue
lazy from penstock._many.wait import wait_all
lazy from penstock._modes.mode import BLOCKING, block_on
lazy from penstock._output.models import StreamLink
lazy from penstock._output.reader import OutputStream, create_link
lazy from penstock._producer import deletion, lookup, operations
lazy from penstock._producer.async_client import AsyncClient
lazy from penstock._producer.generic_call import generic_call
lazy from penstock._producer.operations import FinishedState, Operation, TaskChange, TaskFilter
lazy from penstock._rpc.streams import Stream
lazy from penstock._spool.directory import SpoolStatus
lazy from penstock._spool.spool import open_spool
lazy from penstock._workflows import operations as workflows
lazy from penstock._workflows.models import WorkflowInfo


@suggest_names
class Client:
    """Enqueues tasks and looks after them. One client serves all threads of a process, and its children after a fork.

    It connects when it is used first. Without `endpoint` it takes PENSTOCK_ENDPOINT, or else 127.0.0.1:7420. For a
    cluster either names several brokers, "a:7420,b:7420,c:7420" or a list, and the client finds the leader.

    `token`, `token_file`: what it shows a broker that has an access file; by default PENSTOCK_TOKEN_FILE, or else
    PENSTOCK_TOKEN. A file may be replaced while the client runs. `token` may be a function that returns the current one.

    `tls`: by default the PENSTOCK_TLS variables apply. False connects in plaintext regardless of them.

    `timeout`: how long a call may take. While the broker is away, calls wait for it; with `fail_fast` they raise
    `errors.Unavailable` at once. `in_flight_bytes`: `submit` blocks while so much is on its way.

    `spool_dir`: where `enqueue_or_spool` stores tasks if no broker responds within `spool_timeout` (default 1 s), up
    to `spool_max_bytes` (default 1 GiB). The client delivers them in the background until it is closed.
    """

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
        self._async: AsyncClient | None = None

    @functools.cached_property
    def queues(self) -> Queues:
        return Queues(self._do)

    @functools.cached_property
    def schedules(self) -> Schedules:
        return Schedules(self._do)

    @functools.cached_property
    def throttles(self) -> Throttles:
        return Throttles(self._do)

    @functools.cached_property
    def bulk(self) -> Bulk:
        return Bulk(self._do)

    def as_async(self) -> AsyncClient:
        """The same client for code on an event loop. Both share their connection."""
        if self._async is None:
            self._async = AsyncClient._of(self._core)
        return self._async

    def close(self, *, wait: bool = True) -> None:
        """Waits for enqueues that are under way, and ends the connection. Other calls fail with `errors.Cancelled`."""
        if wait:
            self._core.finish_sending()
        self._core.close()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    # Enqueueing.

    @overload
    def enqueue[T](self, task: NewTask[T], /, **options: Unpack[CallOptions]) -> TaskId[T]: ...
    @overload
    def enqueue(self, queue: str, type: str, payload: Any = None, **options: Unpack[CallOptions]) -> TaskId[Any]: ...
    @explain_queue_option
    def enqueue(
        self, queue: str | NewTask, type: str | None = None, payload: Any = None, **options: Unpack[CallOptions]
    ) -> TaskId[Any]:
        """Enqueues a task. When it returns, the task is on the broker's disk.

        `payload`: bytes, a Protobuf message, or what JSON can hold, dataclasses and dates included.
        """
        if type is not None and isinstance(queue, str):
            return self._enqueue(queue, type, payload, options, Any)
        task = task_of_call(queue, type, payload, options)
        return self._enqueue(task.queue, task.type, task.payload, task.options, task._result)

    def _enqueue(self, queue: str, type: str, payload: Any, options: EnqueueOptions, result: Any) -> TaskId[Any]:
        waiter = Waiter()
        part = self._core.part(queue, type, payload, options, waiter)
        is_plain = self._core.spool is None and part.inputs is None
        results = self._core.enqueuer.ask(part, waiter) if is_plain else self._ask(part, waiter)
        return make_id(TaskId, results[0], self, result, part)

    def _follow_spool(self, part: Part) -> None:
        for pause in self._core.spool.pauses_before(part) if self._core.spool else ():
            time.sleep(pause)

    def _upload(self, part: Part) -> None:
        if part.inputs is not None:
            block_on(part.inputs.upload(self._core, part, BLOCKING))

    def _ask(self, part: Part, waiter: Waiter) -> Any:
        try:
            self._upload(part)
            self._follow_spool(part)
        except Exception as error:
            part.done(error)  # ends the span
            raise
        try:
            return self._core.enqueuer.ask(part, waiter)
        except Error as error:
            if part.inputs is not None:
                block_on(part.inputs.discard(error))
            raise

    def enqueue_many[T](self, tasks: Iterable[NewTask[T]], *, timeout: Seconds | None = None) -> list[TaskId[T]]:
        """Enqueues up to 10,000 tasks: all or none. `enqueue_all` takes any number."""
        call = AtomicEnqueue(tasks)
        if not call.taken:
            return []
        waiter = Waiter()
        part = block_on(call.build(self._core, BLOCKING, timeout, waiter))
        results = self._ask(part, waiter)
        return [
            make_id(TaskId, enqueued, self, result_type, part, index)
            for index, (result_type, enqueued) in enumerate(zip(call.result_types, results, strict=True))
        ]

    def enqueue_all[T](self, tasks: Iterable[NewTask[T]], *, timeout: Seconds | None = None) -> list[TaskId[T]]:
        """Enqueues any number of tasks in order, in several atomic requests. `timeout` limits each request.

        If it stops early, it raises `errors.PartialEnqueue`, which has the IDs of the stored tasks.
        """
        return block_on(BulkEnqueue(self, TaskId, BLOCKING, timeout).run(tasks))

    @overload
    def submit[T](self, task: NewTask[T], /, **options: Unpack[CallOptions]) -> Future[TaskId[T]]: ...
    @overload
    def submit(
        self, queue: str, type: str, payload: Any = None, **options: Unpack[CallOptions]
    ) -> Future[TaskId[Any]]: ...
    @explain_queue_option
    def submit(
        self, queue: str | NewTask, type: str | None = None, payload: Any = None, **options: Unpack[CallOptions]
    ) -> Future[TaskId[Any]]:
        """As `enqueue`, without waiting for the broker. The process does not end before it has the answer.

        An error that nobody asks the future for is logged. Its callbacks run on a thread that they must not block.
        Files are uploaded before this returns.
        """
        if type is not None and isinstance(queue, str):
            return self._submit(queue, type, payload, options, Any)
        task = task_of_call(queue, type, payload, options)
        return self._submit(task.queue, task.type, task.payload, task.options, task._result)

    def _submit(self, queue: str, type: str, payload: Any, options: EnqueueOptions, result: Any) -> Future[TaskId[Any]]:
        future: Future[TaskId[Any]] = Submitted()
        future.set_running_or_notify_cancel()  # it cannot be called back

        def done(answer: Any) -> None:
            part.done = nobody  # a reference cycle would keep the future from logging an unread error
            if isinstance(answer, Exception):
                if part.inputs is not None:
                    part.inputs.discard_soon(answer)
                future.set_exception(answer)
            else:
                future.set_result(make_id(TaskId, answer[0], self, result, part))

        part = self._core.part(queue, type, payload, options, done)
        if self._core.spool is not None or part.inputs is not None:
            try:
                self._upload(part)
                self._follow_spool(part)
            except Error as error:
                part.done(copy.copy(error))  # without the traceback, whose cycle would keep the future from logging it
                return future
        self._core.submit(part)
        return future

    # The producer spool.

    @overload
    def enqueue_or_spool[T](self, task: NewTask[T], /, **options: Unpack[CallOptions]) -> TaskId[T] | None: ...
    @overload
    def enqueue_or_spool(
        self, queue: str, type: str, payload: Any = None, **options: Unpack[CallOptions]
    ) -> TaskId[Any] | None: ...
    @explain_queue_option
    def enqueue_or_spool(
        self, queue: str | NewTask, type: str | None = None, payload: Any = None, **options: Unpack[CallOptions]
    ) -> TaskId[Any] | None:
        """Like `enqueue`, but writes the task to `spool_dir` and returns None if no broker responds.

        It also spools while earlier tasks are pending, which preserves their order. A task with files is never spooled.
        """
        task, spool = task_of_call(queue, type, payload, options), self._core.require_spool()
        if intercept.current is not None:
            return self._enqueue(task.queue, task.type, task.payload, task.options, task._result)
        waiter = Waiter()
        part = self._core.part(task.queue, task.type, task.payload, task.options, waiter)
        enqueued = spool.enqueue(part) if part.inputs is None else self._ask(part, waiter)[0]
        if enqueued is None:
            return None
        return make_id(TaskId, enqueued, self, task._result, part)

    def flush_spool(self, timeout: Seconds | None = None) -> SpoolStatus:
        """Delivers all spooled tasks, or raises `errors.DeadlineExceeded`. Check `failed` in the result."""
        return self._core.require_spool().flush(self._core.deadline(timeout))

    def spool_status(self) -> SpoolStatus:
        """Counts the files in `spool_dir`. It needs no broker."""
        return self._core.require_spool().status()

    # The result cache.

    def fetch[T](self, task: NewTask[T], timeout: Seconds = 30.0) -> Fetched[T]:
        """Enqueues a task and waits for its result. A small cached result takes one round trip. Errors as in `wait`."""
        steps = cache_results.fetch(self, require_new_task(task), self._core.deadline(timeout))
        return call_sequence.run(steps, lambda call: call())

    def invalidate_cache(self, target: NewTask | str, /, *, key: str | None = None, all: bool = False) -> bool:
        """Removes the cached result of a task, of a queue's `key`, or `all` results of a queue.

        Returns whether there was a result or an unfinished task. With `all`, returns whether the queue exists.
        """
        found = [self._do(each) for each in cache_operations.invalidate(target, key, all)]
        return any(found)

    # Waiting and looking.

    def wait(self, task: str, timeout: Seconds = 30.0, *, type: Any = Any) -> Any:
        """The task's result, once it is completed; of `type`, if one is given.

        Raises `errors.TaskDead`, `errors.TaskCancelled`, `errors.NotFound`, and `errors.DeadlineExceeded` if it is not
        finished in time: then wait again.
        """
        return result_of_message(self._wait(task, self._core.deadline(timeout), False), timeout, type)

    @overload
    def wait_all[T](self, tasks: Iterable[TaskId[T]], timeout: Seconds = ...) -> list[T]: ...
    @overload
    def wait_all(
        self, tasks: Iterable[str], timeout: Seconds = ..., *, type: Any = ..., return_exceptions: bool = ...
    ) -> list[Any]: ...
    def wait_all(
        self, tasks: Iterable[str], timeout: Seconds = 30.0, *, type: Any = Any, return_exceptions: bool = False
    ) -> list[Any]:
        """Returns the results in order once all tasks have finished, or raises `errors.DeadlineExceeded`.

        It then raises the first error that `wait` would raise. With `return_exceptions`, errors replace their results.
        """
        return block_on(wait_all(self._core, BLOCKING, tasks, timeout, type, return_exceptions))

    def wait_task(self, task: str, timeout: Seconds = 30.0) -> models.TaskInfo:
        """The task when it is finished, however it ended, or when the time has passed."""
        return task_info(self._wait(task, self._core.deadline(timeout), False))

    def _wait(self, task: str, deadline: float, until_failure: bool, task_type: str = "") -> task_pb.Task:
        return self._core.waits.ask(task, task_type, deadline, until_failure)

    def get(self, task: str, *, include_payload: bool = False) -> models.TaskInfo:
        """The task as it is."""
        return self._do(operations.get(task, include_payload))

    def result_link(self, task: str, *, lifetime: Seconds | None = None) -> models.ResultLink:
        """A link at which anybody may read the task's result without a token, by default for 24 h."""
        return self._do(operations.result_link(task, lifetime))

    def open_file(self, task: str, name: str | StoredFile, *, input: bool = False) -> FileReader:
        """Opens an output file by name, an input file with `input`, or a `File` of the task. It does not wait."""
        channel = ClientChannel(self._core, BLOCKING)
        return FileReader(block_on(Download.open(channel, file_operations.select(task, name, input))))

    def download(self, task: str, name: str | StoredFile, destination: Destination, *, input: bool = False) -> File:
        """Writes the file of `open_file` to a binary file object, or to a path, which it replaces atomically."""
        channel = ClientChannel(self._core, BLOCKING)
        return block_on(save(channel, file_operations.select(task, name, input), destination))

    def file_link(
        self, task: str, name: str | StoredFile, *, input: bool = False, lifetime: Seconds | None = None
    ) -> FileLink:
        """Returns a signed URL that downloads the file of `open_file`, by default for 24 h."""
        channel = ClientChannel(self._core, BLOCKING)
        return block_on(file_operations.create_link(channel, file_operations.select(task, name, input), lifetime))

    def log(self, task: str, *, after: int = 0) -> models.TaskLog:
        """What its handlers logged, after a position that an earlier call gave."""
        return self._do(operations.log(task, after))

    def explain(self, task: str) -> models.Explanation:
        """Why the task is not running."""
        return self._do(operations.explain(task))

    def list(self, queue: str | None = None, **filter: Unpack[TaskFilter]) -> Iterator[models.TaskInfo]:
        """Tasks of a queue, or of all queues newest first, fetched as you iterate. Without payloads, results and attempts."""
        check_names(filter, {*TaskFilter.__annotations__, "page_size"}, "list")
        return self._list(queue, filter)

    def _list(self, queue: str | None, filter: TaskFilter) -> Iterator[models.TaskInfo]:
        token = ""
        while True:
            page = self.list_page(queue, page_token=token, **filter)
            yield from page.items
            token = page.next_token
            if not token:
                return

    def list_page(
        self, queue: str | None = None, *, page_size: int = 100, page_token: str = "", **filter: Unpack[TaskFilter]
    ) -> models.Page[models.TaskInfo]:
        """One page of `list`. It may be short, even empty, and not the last."""
        return self._do(operations.list_page(queue, filter, page_size, page_token))

    def watch(self, task: str) -> Stream[models.TaskInfo]:
        """The task as it is and after every change, until it is finished."""
        return operations.watch(self._core, pb.WatchTaskRequest(task_id=task))

    def stream(self, task: str, *, after: int = 0, timeout: Seconds | None = None) -> OutputStream:
        """Yields the task's output after a position, live or later, and then the finished task. It reconnects by itself.

        `timeout` limits the whole iteration, which then raises `errors.DeadlineExceeded`.
        """
        return OutputStream(self._core, task, after, timeout)

    def stream_link(self, task: str, *, lifetime: Seconds | None = None) -> StreamLink:
        """Returns a signed URL from which an EventSource reads the task's output and outcome, by default for 24 h."""
        return self._do(create_link(task, lifetime))

    def subscribe(
        self, queue: str, *, type: str = "", states: Iterable[FinishedState] = ("completed", "cancelled", "dead")
    ) -> Stream[models.Update]:
        """Tasks of a queue as they finish. The first update has none: from then on none is missed."""
        return operations.subscribe(self._core, queue, type, states)

    # Changing.

    def cancel(self, task: str, reason: str = "", *, force: bool = False) -> bool:
        """True: the task waited and is cancelled. False: its handler or its children were asked to stop.

        A task that other callers have joined through the result cache is cancelled only with `force`.
        """
        return self._do(operations.cancel(task, reason, force))

    def retry(self, task: str) -> None:
        """Runs a scheduled or retryable task now, and a dead one again."""
        self._do(operations.retry(task))

    def rerun(self, task: str) -> TaskId[Any]:
        """Enqueues the input of a finished task once more, if it was kept (`keep_input`)."""
        made = self._do(operations.rerun(task, uuid.uuid4().hex))
        return make_id(TaskId, pb.EnqueueResult(task_id=made), self, Any, None)

    def update(self, task: str, *, revision: int | None = None, **changes: Unpack[TaskChange]) -> models.Changed:
        """Changes only what is named of a waiting task. None resets an option, or removes one entry of a dict."""
        return self._do(operations.update(task, revision, changes), changes.get("timeout"))

    def delete(self, task: str, *, dry_run: bool = False) -> models.Deletion:
        """Deletes a task that is not running, with its data, children and events. A dry run only counts them."""
        return self._do(deletion.delete(task, dry_run))

    # By unique key.

    def get_by_key(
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
        return self._do(lookup.get(lookup.Key(queue, unique_key, task_type, group), include_payload))

    def wait_by_key(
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
            self.wait_task_by_key(queue, unique_key, timeout, task_type=task_type, group=group), timeout, type
        )

    def wait_task_by_key(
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
        task = self._do(lookup.start_wait(lookup.Key(queue, unique_key, task_type, group)), call_timeout(deadline))
        return task if task.finished else task_info(self._wait(task.id, deadline, False))

    def watch_by_key(
        self, queue: str, unique_key: str, *, task_type: str | None = None, group: str | None = None
    ) -> Stream[models.TaskInfo]:
        """Like `watch`, for the task that the key selects when the iteration starts."""
        return lookup.watch(self._core, lookup.Key(queue, unique_key, task_type, group))

    def explain_by_key(
        self, queue: str, unique_key: str, *, task_type: str | None = None, group: str | None = None
    ) -> models.Explanation:
        """Like `explain`, for the task that `get_by_key` returns."""
        return self._do(lookup.explain(lookup.Key(queue, unique_key, task_type, group)))

    def cancel_by_key(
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
        return self._do(lookup.cancel(lookup.Key(queue, unique_key, task_type, group), reason, force))

    def delete_by_key(
        self,
        queue: str,
        unique_key: str,
        *,
        task_type: str | None = None,
        group: str | None = None,
        dry_run: bool = False,
    ) -> models.Deletion:
        """Like `delete`, for all retained tasks with the key."""
        return self._do(deletion.delete_by_key(lookup.Key(queue, unique_key, task_type, group), dry_run))

    # Workflows.

    def signal(
        self, task: str, name: str, value: Any = None, *, type: Any = Any, request_id: str | None = None
    ) -> None:
        """Sends a signal to an unfinished task, which keeps it until a step waits for it.

        A value that is not plain JSON needs the `type` with which the step waits for it.
        Calls with the same `request_id` within 10 minutes send one signal. The client's own retries always do.
        """
        self._do(workflows.signal(name, value, type, request_id, task))

    def signal_by_key(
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
        return self._do(
            workflows.signal(name, value, type, request_id, lookup.Key(queue, unique_key, task_type, group))
        )

    def get_workflow(self, task: str, *, include_values: bool = False, step: str | None = None) -> WorkflowInfo:
        """Returns the steps and unread signals of a task, and on request their values.

        `step` selects one step, whose value is then not shortened.
        """
        return self._do(workflows.get(task, include_values, step))

    def retry_workflow(self, task: str, *, from_step: str | None = None) -> None:
        """Retries a dead workflow. It keeps its completed steps, except `from_step` and all after it."""
        self._do(workflows.retry(task, from_step))

    # Operator calls.

    def call(
        self, method: str, request: Mapping[str, Any] | None = None, *, timeout: Seconds | None = None
    ) -> dict[str, Any]:
        """Calls any unary RPC by name, such as "AdminService.ListWorkers", with dicts in proto3 JSON form.

        An unknown or streaming method and an invalid request raise `errors.InvalidArgument` before anything is sent.
        If the connection breaks during the call, only a method that the API declares idempotent is retried. Any other
        raises `errors.Unavailable` and may have taken effect.
        """
        return self._do(generic_call(method, request), timeout)

    def _do[T](self, operation: Operation[T], timeout: Seconds | None = None) -> T:
        deadline = self._core.deadline(timeout)
        return operation.read(self._core.calls.ask(operation.method, operation.request, deadline))
