"""What a handler may ask and tell while it runs."""

from __future__ import annotations

import asyncio
import contextvars
import datetime
import logging
import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from typing import Any, Protocol, Unpack, cast

from penstock import _payload
from penstock._clock import monotonic
from penstock._convert import read
from penstock._costs import checked_costs
from penstock._new_task import NewTask, explain_queue_option, new_task
from penstock._options import POSITIONAL_HEADER, EnqueueOptions
from penstock._outcome import Cancelled, Limits, TooManyFollowUps
from penstock._producer.outgoing import write_follow_up
from penstock._times import Seconds, to_datetime, to_seconds
from penstock.errors import FailedPrecondition, InvalidArgument
lazy from penstock._files.handler import HandlerFiles
lazy from penstock._files.models import Destination, File, FileSource, StoredFile
lazy from penstock._files.readers import AsyncFileReader, FileReader
lazy from penstock._models import TaskParent
lazy from penstock._modes.mode import block_on
lazy from penstock._output.writer import Writer
lazy from penstock._worker.checkpoint import Checkpoint, is_repeat
lazy from penstock._worker.worker_core import CancelReason
lazy from penstock._workflows.branches import Branches
lazy from penstock._workflows.scheduler import Scheduler, scheduler_of
lazy from penstock._workflows.steps import AsyncSteps, Steps

_log = logging.getLogger("penstock.worker")
# What a completion may enqueue.
_TASKS_MAX = 1_000
_TASK_BYTES_MAX = 2 << 20
_writer_creation = threading.RLock()
_follow_ups_lock = threading.RLock()


def checked_progress(percent: Any, text: Any) -> float:
    """Returns the percentage, which may be of any numeric type, as a float."""
    if not hasattr(percent, "__float__"):
        problem = f"must be a number from 0 to 100, got {percent!r}; put details into the text"
        raise InvalidArgument(f"percent: {problem}", field="percent")
    if not isinstance(text, str):
        raise InvalidArgument(f"text: must be a str, got {text!r}", field="text")
    return float(percent)


class Reporter(Protocol):
    """Where a handler's words go: to the worker's session, or to the process that has it."""

    def progress(self, run: Any, percent: float, text: str) -> None: ...
    def log(self, run: Any, line: str) -> None: ...
    def checkpoint(self, run: Any, checkpoint: Checkpoint) -> None: ...

    def write_output(self, run: Any, write: bytes) -> None:
        """Queues a serialized OutputWrite."""

    def report_cost(self, run: Any, amounts: Mapping[str, int]) -> None:
        """Adds to the run's totals."""

    def flush_output(self, run: Any, done: Callable[[Any], None]) -> None:
        """After all earlier writes and cost reports, `done` receives None or a write's Error, on any thread."""

    def step_call(self, run: Any, method: str, request: bytes, done: Callable[[Any], None]) -> None:
        """Starts a call of WorkflowService. `done` receives the serialized response or an Error, on any thread."""

    def file_call(self, run: Any, method: str, request: bytes, done: Callable[[Any], None]) -> None:
        """Like `step_call`, for FileService."""

    def attempts_reset(self, run: Any) -> None:
        """The run has stored a new step, so the broker counts it as the first attempt."""

    def restart_timeout(self, run: Any, seconds: float) -> None: ...

    @property
    def draining(self) -> bool: ...

    @property
    def limits(self) -> Limits: ...


class Context:
    """A task as its handler sees it. All threads of the handler may use it until the handler returns."""

    __slots__ = (
        "_attaching",
        "_attempts_reset",
        "_began",
        "_blocked_loop",
        "_branches",
        "_callbacks",
        "_checkpoint_type",
        "_deadline",
        "_delivery",
        "_detached",
        "_ended",
        "_has_checkpoint",
        "_inputs",
        "_interrupted",
        "_is_argument",
        "_output",
        "_reason",
        "_repeatable",
        "_reporter",
        "_root",
        "_run",
        "_scheduler",
        "_sleepers",
        "_stored_tasks",
        "_task_bytes",
        "_tasks",
        "_variables",
        "payload",
    )

    _blocked_loop: asyncio.AbstractEventLoop | None  # set only by test helpers that call a handler from a coroutine
    _deadline: float  # set only when a step has restarted the run timeout
    _has_checkpoint: bool  # set only by save_checkpoint
    _inputs: Mapping[str, File]  # set only by files
    _is_argument: bool  # set only if the handler takes this context, and so may well use steps
    _variables: contextvars.Context  # set only in a batch
    _checkpoint_type: Any  # set only by read_checkpoint
    _repeatable: Iterator[Any] | None  # stored follow-up tasks, which the run may repeat until it reads its checkpoint

    def __init__(self, delivery: Any, reporter: Reporter, run: Any = None) -> None:
        self._delivery = delivery
        self._reporter = reporter
        self._run = run
        self._began = monotonic()
        self._reason: CancelReason | None = None
        self._sleepers: list[threading.Event] = []
        self._callbacks: list[Callable[[], None]] = []
        self._tasks: list[bytes] | None = None
        self._task_bytes = 0
        self._stored_tasks = 0  # with a checkpoint
        self._repeatable = None
        if delivery.follow_ups:
            self._repeatable = iter(delivery.follow_ups)
            self._tasks = [spec.SerializeToString() for spec in delivery.follow_ups]
            self._task_bytes, self._stored_tasks = sum(map(len, self._tasks)), len(self._tasks)
        self._interrupted = False  # asked to stop for a shutdown, even if another reason has followed
        self._attempts_reset = False
        self._detached: set[Future[Any]] | None = None
        self._scheduler: Scheduler | None = None
        self._branches: Branches | None = None
        self._output: Writer | None = None
        self._attaching: list[str] | None = None  # the names of unfinished attachments outside steps
        self._ended = False
        self._root: Any = None  # the thread or asyncio task that runs the handler
        self.payload: bytes = delivery.spec.payload
        """The task's payload as it came. A middleware may put another in its place, for instance decrypted."""

    def __repr__(self) -> str:
        return f"<penstock.Context task={self.id} type={self.type} attempt={self.attempt}>"

    @property
    def id(self) -> str:
        return str(self._delivery.task_id)

    @property
    def queue(self) -> str:
        return str(self._delivery.spec.queue)

    @property
    def type(self) -> str:
        return str(self._delivery.spec.type)

    @property
    def attempt(self) -> int:
        """Which run this is, from 1."""
        return int(self._delivery.attempt)

    @property
    def max_attempts(self) -> int:
        return int(self._delivery.max_attempts)

    @property
    def fencing_token(self) -> int:
        """Grows with every delivery. Other systems can refuse writes with a smaller one than they have seen."""
        return int(self._delivery.fencing_token)

    @property
    def key(self) -> str:
        return str(self._delivery.spec.key)

    @property
    def group(self) -> str:
        return str(self._delivery.spec.group)

    @property
    def headers(self) -> Mapping[str, str]:
        return {name: value for name, value in self._delivery.spec.headers.items() if name != POSITIONAL_HEADER}

    @property
    def tags(self) -> list[str]:
        return list(self._delivery.spec.tags)

    @property
    def content_type(self) -> str:
        return str(self._delivery.spec.content_type)

    @property
    def create_time(self) -> datetime.datetime:
        return to_datetime(self._delivery.create_time)

    @property
    def time_left(self) -> float:
        """Seconds until the attempt fails by its run timeout, which each stored step restarts."""
        if hasattr(self, "_deadline"):
            return self._deadline - monotonic()
        timeout = self._delivery.run_timeout
        limit: float = timeout.seconds + timeout.nanos / 1e9
        return self._began + limit - monotonic() if limit > 0 else float("inf")

    def _restart_timeout(self, seconds: float) -> None:
        if seconds > 0:
            self._deadline = monotonic() + seconds
            self._reporter.restart_timeout(self._run, seconds)

    @property
    def variables(self) -> contextvars.Context:
        """A copy of the task's context variables. A batch handler finds here what middleware has set for this task."""
        return self._variables.copy() if hasattr(self, "_variables") else contextvars.copy_context()

    # Files.

    @property
    def files(self) -> Mapping[str, File]:
        """The input files by name."""
        if not hasattr(self, "_inputs"):
            self._inputs = {file.name: read(File, file) for file in self._delivery.spec.files}
        return self._inputs

    def open(self, file: str | StoredFile) -> FileReader:
        """Opens an input file by its name, or any `File` that a task still has."""
        return FileReader(block_on(HandlerFiles.blocking(self, "open").open(file)))

    def download(self, file: str | StoredFile, destination: Destination) -> File:
        """Writes the file of `open` to a binary file object, or to a path, which it replaces atomically."""
        return block_on(HandlerFiles.blocking(self, "download").download(file, destination))

    def attach(self, name: str, source: FileSource, content_type: str | None = None) -> File:
        """Stores an output file, which is published when the task completes. A `str` is a path."""
        return block_on(HandlerFiles.blocking(self, "attach").attach(name, source, content_type))

    async def aopen(self, file: str | StoredFile) -> AsyncFileReader:
        """`open` for async handlers."""
        return AsyncFileReader(await HandlerFiles.awaiting(self).open(file))

    async def adownload(self, file: str | StoredFile, destination: Destination) -> File:
        """`download` for async handlers."""
        return await HandlerFiles.awaiting(self).download(file, destination)

    async def aattach(self, name: str, source: FileSource, content_type: str | None = None) -> File:
        """`attach` for async handlers. It also takes an asynchronous reader or iterator."""
        return await HandlerFiles.awaiting(self).attach(name, source, content_type)

    def _blocks_other_handlers(self) -> bool:
        """Whether the caller is on an event loop, unless a test helper has called a blocking handler there."""
        return asyncio._get_running_loop() not in (None, getattr(self, "_blocked_loop", None))

    # Workflows.

    @property
    def parent(self) -> TaskParent | None:
        """The workflow and step that enqueued this task."""
        spec = self._delivery.spec
        return read(TaskParent, spec.parent) if spec.HasField("parent") else None

    @property
    def step(self) -> Steps:
        """Durable steps, such as run, sleep and call. In async code this is `astep`, so await them."""
        if asyncio._get_running_loop() in (None, getattr(self, "_blocked_loop", None)):
            return Steps(self)
        return cast(Steps, self.astep)

    @property
    def astep(self) -> AsyncSteps:
        """`step` with the types that it has in async code."""
        return AsyncSteps(self)

    # Ending early.

    @property
    def cancelled(self) -> bool:
        """The handler should end soon. A return still completes a cancelled task, but never one that is shut down."""
        return self._reason is not None

    @property
    def cancel_reason(self) -> CancelReason | None:
        """`cancelled` by somebody, `lease_lost`: others have the task, `timeout`, or `shutdown` of the worker."""
        return self._reason

    def check(self) -> None:
        """Raises `penstock.Cancelled` if the handler should end."""
        if self._reason is not None:
            raise Cancelled(self._reason)

    def sleep(self, seconds: Seconds) -> bool:
        """Waits; less if the handler should end. Returns `cancelled`."""
        return self._wait(threading.Event(), to_seconds(seconds, "seconds"))

    def _wait(self, woken: threading.Event, timeout: float | None) -> bool:
        self._sleepers.append(woken)
        try:
            return self._reason is not None or woken.wait(timeout)
        finally:
            self._sleepers.remove(woken)

    def _cancel(self, reason: CancelReason) -> bool:
        """False: it was told before, and this changes nothing."""
        if self._reason is not None and reason not in ("lease_lost", "timeout"):
            return False
        self._interrupted |= reason == "shutdown"
        self._reason = reason
        for woken in self._sleepers.copy():
            woken.set()
        callbacks, self._callbacks = self._callbacks, []
        for callback in callbacks:
            try:
                callback()
            except BaseException:  # even sys.exit must not end the thread of the session
                _log.exception("an on_cancel callback failed task=%s", self.id)
        return True

    def _track(self, work: Future[Any]) -> None:
        """Records code that a timeout cannot stop, and that may therefore outlive the handler."""
        if self._detached is None:
            self._detached = set()
        self._detached.add(work)
        work.add_done_callback(self._detached.discard)

    def on_cancel(self, callback: Callable[[], None]) -> None:
        """Calls it, on another thread, when the handler should end: to close a connection that the handler waits for."""
        self._callbacks.append(callback)
        if self._reason is not None and callback in self._callbacks:
            self._callbacks.remove(callback)
            callback()

    # Telling.

    def progress(self, percent: float, text: str = "") -> None:
        """Shown to operators and watchers. Only the newest report counts, and it stays with the attempt's outcome."""
        self._reporter.progress(self._run, checked_progress(percent, text), text)

    def log(self, line: str) -> None:
        """Kept with the task: 4 KiB a line, 64 KiB in all. A replay of durable steps does not repeat a line."""
        if (scheduler := self._durable_scheduler()) is not None:
            scheduler.log(line)
        else:
            self._reporter.log(self._run, line)

    def emit(self, value: Any) -> Any:
        """Appends a JSON value to the task's output stream. In async code, await the call.

        It waits while 256 KiB are unconfirmed, and raises the error of an earlier write that has failed.
        """
        return (self._output or self._open_output()).emit(value)

    def report_cost(self, costs: Mapping[str, int] | None = None, /, **amounts: int) -> None:
        """Corrects throttles with what this run has really used, as in `tokens=830`. Calls add up and never block."""
        if amounts := checked_costs({**(costs or {}), **amounts}, "report_cost"):
            self._open_output().count_cost(amounts)
            if (scheduler := self._durable_scheduler()) is not None:
                scheduler.report_cost(amounts)
            else:
                self._reporter.report_cost(self._run, amounts)

    def _durable_scheduler(self) -> Scheduler | None:
        if self._root is None or (self._scheduler is None and not self._delivery.has_steps):
            return None
        return scheduler_of(self)

    def _open_output(self) -> Writer:
        with _writer_creation:
            self._output = self._output or Writer(self)
            return self._output

    @property
    def checkpoint(self) -> bytes:
        """What an attempt before this one saved last. Empty: nothing."""
        self._repeatable = None
        return bytes(self._delivery.checkpoint)

    def read_checkpoint(self, type: Any = Any, default: Any = None) -> Any:
        """The same as the value that was saved, or the default if there is none."""
        data, self._checkpoint_type = self.checkpoint, type
        return _payload.decode_checkpoint(data, type) if data else default

    def save_checkpoint(self, value: Any) -> None:
        """Keeps how far the task is for its next attempt, whatever ends this one: bytes, or what JSON can hold.

        At most 64 KiB. It also stores the follow-up tasks so far, at most 1 MiB, and the next attempt starts with them.
        Saving often is cheap: only the newest travels.
        """
        data = _payload.encode_checkpoint(value, getattr(self, "_checkpoint_type", Any))
        with _follow_ups_lock:
            checkpoint = Checkpoint(data, self._tasks or (), len(self._tasks or ()), self._task_bytes)
        checkpoint.check(self._reporter.limits)
        if checkpoint.count > self._stored_tasks and self._scheduler and self._scheduler.journal.history.called:
            raise FailedPrecondition(
                "a checkpoint after a durable step cannot store follow-up tasks, because a replay would add them again; "
                "enqueue them after the last checkpoint, or use steps instead of checkpoints"
            )
        if self._output is None:
            self._reporter.checkpoint(self._run, checkpoint)
        else:
            self._output.checkpoint(checkpoint)
        self._stored_tasks, self._has_checkpoint = checkpoint.count, True

    @explain_queue_option
    def enqueue(
        self, queue: str | NewTask, type: str | None = None, payload: Any = None, **options: Unpack[EnqueueOptions]
    ) -> None:
        """Enqueues a task in the commit that completes this one: both happen, or neither.

        It counts only if the handler returns. At most 1,000 tasks and 2 MiB.
        """
        task = new_task(queue, type, payload, options)
        spec = self.variables.run(write_follow_up, task) if hasattr(self, "_variables") else write_follow_up(task)
        if self._scheduler is not None:
            self._scheduler.check_follow_up()
        with _follow_ups_lock:
            self._add(spec)

    def _add(self, spec: bytes) -> None:
        if (repeatable := self._repeatable) is not None:
            if is_repeat(spec, next(repeatable, None)):
                return
            self._repeatable = None
        if self._tasks is None:
            self._tasks = []
        if len(self._tasks) >= _TASKS_MAX:
            raise TooManyFollowUps(
                f"a handler can enqueue at most {_TASKS_MAX:,} tasks; use context.step.map or client.enqueue_all"
            )
        if self._task_bytes + len(spec) > _TASK_BYTES_MAX:
            raise TooManyFollowUps(
                f"a handler can enqueue at most {_TASK_BYTES_MAX:,} bytes of tasks; use context.step.map or "
                "client.enqueue_all, or pass large data in files"
            )
        self._task_bytes += len(spec)
        self._tasks.append(spec)
