"""The handler's side of one run's output: labels its items, applies back pressure and remembers a failed write."""

from __future__ import annotations

import asyncio
import contextlib
import copy
import threading
from collections import Counter
from collections.abc import AsyncIterable, Awaitable, Generator, Iterator, Mapping
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any

from google.protobuf.message import Message

from penstock._codecs.base import reject
from penstock._codecs.untyped import dumps
from penstock._costs import checked_costs
from penstock._outcome import Cancelled, Outcome, OutputRejected
from penstock._proto import output_service_pb2 as pb
from penstock._worker.checkpoint import Checkpoint
from penstock._workflows.call import enclosing_step
from penstock.errors import Aborted, Error, FailedPrecondition, PayloadError

if TYPE_CHECKING:
    from penstock._context import Context

_BUFFER_BYTES = 256 << 10
# Only calls on an event loop that nobody awaits get this far.
_UNAWAITED_BYTES_MAX = 16 << 20
_KEEP = pb.OutputWrite(keep=True).SerializeToString()


def _encode(value: Any) -> bytes:
    try:
        return dumps(value, "value")
    except PayloadError:
        if isinstance(value, bytes | bytearray | memoryview):
            reject("value", "is binary data, but output items are JSON; emit decoded text or a Base64 str")
        if isinstance(value, Iterator | AsyncIterable):
            reject("value", "is a generator or stream; loop over it, and emit each item")
        if isinstance(value, Message):
            reject("value", "is a Protobuf message, but output items are JSON; use json_format.MessageToDict")
        raise


class Writer:
    """Thread-safe. Its lock nests inside the journal's."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._lock = threading.RLock()  # a child process runs on_cancel callbacks from a signal handler
        self._written_bytes = 0
        self._stored_bytes = 0
        self._tracking = False
        self._last_is_checkpoint = False
        self._after_sequence = 0
        self._ordinal = 0
        self._has_unkept = False
        self._steps: set[str] = set()
        self._costs: Counter[str] = Counter()
        self._error: Error | None = None
        self._error_raised = False

    def emit(self, value: Any) -> Awaitable[None] | None:
        context = self._context
        data = _encode(value)
        context._reporter.limits.check_output_item(data)
        on_loop = asyncio._get_running_loop() not in (None, getattr(context, "_blocked_loop", None))
        while not self._append(data, _UNAWAITED_BYTES_MAX if on_loop else _BUFFER_BYTES):
            if on_loop:
                raise OutputRejected("16 MiB of output are waiting to be stored; await each call of context.emit")
            self._block_for_room()
        self._track()
        return _Room(self) if on_loop else None

    def _append(self, data: bytes, capacity: int) -> bool:
        body, scheduler = enclosing_step.get(), self._context._scheduler
        inferred = scheduler.attribution.infer_body() if body is None and scheduler is not None else None
        with self._lock:
            self._check()
            if self._written_bytes - self._stored_bytes >= capacity:
                return False
            write = pb.OutputWrite(json=data.decode())
            if inferred is not None and not inferred.ended:
                body = inferred
            if body is None:
                if scheduler is not None and (received := scheduler.journal.history.received) > self._after_sequence:
                    self._after_sequence, self._ordinal = received, 0
                self._ordinal += 1
                write.point.after_sequence, write.point.ordinal = self._after_sequence, self._ordinal
                self._has_unkept = True
            elif body.ended:
                raise FailedPrecondition(f"cannot emit, because step {body.name!r} has ended or timed out")
            elif body.is_repeat:
                return True
            else:
                write.step = body.name
                self._steps.add(body.name)
            self._write(write.SerializeToString())
            return True

    def keep(self) -> None:
        """Declares that later runs only replay the items without a step so far."""
        with self._lock:
            if self._has_unkept:
                self._has_unkept = False
                self._write(_KEEP)

    def restart_step(self, name: str) -> None:
        with self._lock:
            if name in self._steps:
                self._steps.remove(name)
                self._write(pb.OutputWrite(restart_step=name).SerializeToString())

    def checkpoint(self, checkpoint: Checkpoint) -> None:
        """Never waits, because the sender keeps only the last of consecutive checkpoints."""
        with self._lock:
            if not isinstance(self._error, Aborted):  # as without output, a lost lease is no error here
                self._raise_failed_write()
            self._context._reporter.checkpoint(self._context._run, checkpoint)
            if self._written_bytes and not self._last_is_checkpoint:
                self._written_bytes += checkpoint.size
            self._last_is_checkpoint = True

    def count_cost(self, amounts: Mapping[str, int]) -> None:
        """Raises if the broker would reject the run's totals."""
        with self._lock:
            if self._context._ended:
                raise FailedPrecondition("cannot report a cost, because this run of the handler has ended")
            totals = self._costs.copy()
            totals.update(amounts)
            self._costs = Counter(checked_costs(totals, "report_cost"))

    def _write(self, write: bytes) -> None:
        self._context._reporter.write_output(self._context._run, write)
        self._written_bytes += len(write)
        self._last_is_checkpoint = False

    # Flushing and back pressure.

    def flush(self) -> Future[None]:
        """The future finishes when all earlier writes and cost reports are stored or have failed."""
        flushed: Future[None] = Future()
        flushed.set_running_or_notify_cancel()
        with self._lock:
            size = self._written_bytes

        def done(error: Error | None) -> None:
            with self._lock:
                self._stored_bytes = max(self._stored_bytes, size)
                self._error = self._error or error
            flushed.set_result(None)

        self._context._reporter.flush_output(self._context._run, done)
        return flushed

    def flush_checkpoint(self) -> Future[None]:
        """Also covers a checkpoint that went into a Work frame, because a run's first write sends it again."""
        with self._lock:
            self._check()
            if not self._written_bytes:
                self._write(_KEEP)  # the checkpoint has the same effect
        return self.flush()

    def drain(self) -> None:
        """Blocks until a flush has finished. Only the loss of the lease cuts it short."""
        while True:
            with contextlib.suppress(Cancelled):  # a child process raises it from a signal handler
                return self.flush().result()

    async def drain_async(self) -> None:
        flushed = self.flush()
        while not flushed.done():
            with contextlib.suppress(asyncio.CancelledError):  # the handler has ended, and `settle` sees the reason
                await asyncio.wrap_future(flushed)

    def _track(self, previous: Future[None] | None = None) -> None:
        """Keeps a flush open while writes are pending, to learn of free space and of failures."""
        with self._lock:
            if self._tracking and previous is None:
                return
            self._tracking = self._stored_bytes < self._written_bytes and not self._context._ended
            if not self._tracking:
                return
        self.flush().add_done_callback(self._track)

    def _block_for_room(self) -> None:
        woken = threading.Event()
        with self._holding_outcomes():
            self.flush().add_done_callback(lambda _: woken.set())
            self._context._wait(woken, None)
        self._context.check()

    async def wait_for_room(self) -> None:
        if self._written_bytes - self._stored_bytes >= _BUFFER_BYTES:
            with self._holding_outcomes():
                await asyncio.wrap_future(self.flush())
            self._raise_failed_write()

    def _holding_outcomes(self) -> contextlib.AbstractContextManager[None]:
        """A replay may wait at other items, so no step outcome may reach the handler during the wait."""
        scheduler = self._context._scheduler
        return contextlib.nullcontext() if scheduler is None or enclosing_step.get() else scheduler.holding()

    # Failures.

    def _check(self) -> None:
        if self._context._ended:
            raise FailedPrecondition("cannot emit, because this run of the handler has ended")
        if self._context.cancel_reason in ("lease_lost", "timeout"):
            self._context.check()
        self._raise_failed_write()

    def _raise_failed_write(self) -> None:
        if isinstance(self._error, Aborted):
            raise Cancelled("lease_lost")
        if self._error is not None:
            self._error_raised = True
            raise copy.copy(self._error)

    def forced_outcome(self) -> Outcome | None:
        """After a flush: how a failed write ends the run, if the handler must not complete or store a step."""
        error = self._error
        if isinstance(error, Aborted):
            return Outcome("cancelled")
        if error is None or self._error_raised:
            return None
        outcome = Outcome(
            "reject" if isinstance(error, OutputRejected) else "retry",
            error_type=type(error).__qualname__,
            message=f"the handler's output cannot be stored: {error}",
            surprise=True,
        )
        outcome.error = error
        return outcome

    def decide(self, outcome: Outcome) -> Outcome:
        """Returns what to report, given the handler's own outcome."""
        if outcome.kind in ("retry", "reject"):
            return outcome
        return self.forced_outcome() or outcome


class _Room:
    """What `emit` returns on an event loop. Unlike a coroutine, it need not be awaited."""

    __slots__ = ("_writer",)

    def __init__(self, writer: Writer) -> None:
        self._writer = writer

    def __await__(self) -> Generator[Any]:
        return self._writer.wait_for_room().__await__()
