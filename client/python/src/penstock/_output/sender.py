"""The worker's side of output and cost reports: sends those of all its runs, and confirms their flushes."""

from __future__ import annotations

import logging
import os
import threading
from collections import Counter, deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from penstock._clock import monotonic
from penstock._outcome import Limits, OutputRejected
from penstock._proto import output_service_pb2 as pb
from penstock._proto import throttle_service_pb2 as throttle_pb
from penstock._rpc.calls import Calls, Done, Method
from penstock._worker.checkpoint import Checkpoint
from penstock._worker.worker_core import Run
from penstock._workflows.transport import CALL_TIMEOUT, RETRY_DELAY, call_broker, is_transient
from penstock.errors import Aborted, Error, FailedPrecondition

_log = logging.getLogger("penstock.worker")
_EMIT = Method("OutputService/Emit", pb.EmitResponse)
_REQUEST_BYTES = 1 << 20
_BATCHES_MAX = 10_000
# Upper bounds for the bytes around the writes.
_REQUEST_OVERHEAD = 512
_BATCH_OVERHEAD = 64
_WRITE_OVERHEAD = 5
_IDLE_SECONDS = 10.0
_LEASE_ENDED = "this run no longer holds the task's lease"

Write = bytes | Checkpoint
"""A serialized OutputWrite, or a checkpoint, which is serialized only if no newer one replaces it."""


@dataclass(eq=False, slots=True)
class Channel:
    """What one run has yet to store."""

    unsent: deque[Write] = field(default_factory=deque)
    in_flight: list[Write] = field(default_factory=list)
    written: int = 0
    stored: int = 0
    error: Error | None = None
    costs: Counter[str] = field(default_factory=Counter)
    reports: int = 0
    settled_reports: int = 0
    flushes: deque[tuple[int, int, Done]] = field(default_factory=deque)
    """Each waits for a number of writes and a number of cost reports."""


@dataclass(slots=True)
class _Lane:
    """The runs of one queue that have unsent writes, in the order of their turns."""

    ready: threading.Condition
    runs: dict[Run, Channel] = field(default_factory=dict)


class OutputSender:
    """Thread-safe. Each queue with recent output has a thread, with one request in flight."""

    def __init__(self, calls: Calls, limits: Limits, log: Callable[[Run, str], None]) -> None:
        self._calls = calls
        self._limits = limits
        self._task_log = log
        self._lock = threading.Lock()
        self._lanes: dict[str, _Lane] = {}
        self._closed = False
        self._pid = os.getpid()

    def write(self, run: Run, write: bytes) -> None:
        if os.getpid() != self._pid:
            raise FailedPrecondition(
                "cannot emit from a process that the handler has forked; pass the value to the handler"
            )
        with self._lock:
            channel = run.output = run.output or Channel()
            if not channel.written and run.checkpoint is not None:  # the broker ignores its frame if that is late
                self._add(run, channel, run.checkpoint)
                run.checkpoint = None
            self._add(run, channel, write)

    def checkpoint(self, run: Run, checkpoint: Checkpoint) -> bool:
        """Returns False if the run has no output, so that the checkpoint belongs in a Work frame."""
        if (channel := run.output) is None or not channel.written:
            return False
        with self._lock:
            if channel.unsent and isinstance(channel.unsent[-1], Checkpoint):
                channel.unsent[-1] = checkpoint
            else:
                self._add(run, channel, checkpoint)
        return True

    def report_cost(self, run: Run, amounts: Mapping[str, int]) -> None:
        with self._lock:
            channel = run.output = run.output or Channel()
            channel.costs.update(amounts)
            idle = channel.reports == channel.settled_reports
            channel.reports += 1
        if idle:
            self._send_costs(run, channel)

    def flush(self, run: Run, done: Done) -> None:
        with self._lock:
            channel = run.output = run.output or Channel()
            channel.flushes.append((channel.written, channel.reports, done))
        self.confirm(run)

    def confirm(self, run: Run) -> None:
        """Completes the flushes that have nothing left to wait for. Also call it when the run loses its lease."""
        if (channel := run.output) is None:
            return
        if not run.ours:
            self._fail(run, channel, Aborted(_LEASE_ENDED))
        due = []
        with self._lock:
            while channel.flushes:
                writes, reports, _ = channel.flushes[0]
                if (writes > channel.stored and not channel.error) or (reports > channel.settled_reports and run.ours):
                    break
                due.append(channel.flushes.popleft()[2])
        for done in due:
            done(channel.error)

    def close(self) -> None:
        with self._lock:
            self._closed = True
            for lane in self._lanes.values():
                lane.ready.notify()

    def _add(self, run: Run, channel: Channel, write: Write) -> None:
        if channel.error is not None:
            return
        if not channel.unsent:
            queue = run.delivery.spec.queue
            if (lane := self._lanes.get(queue)) is None:
                lane = _Lane(threading.Condition(self._lock))
                threading.Thread(target=self._serve, args=(queue, lane), name="penstock-output", daemon=True).start()
                self._lanes[queue] = lane
            lane.runs[run] = channel
            lane.ready.notify()
        channel.unsent.append(write)
        channel.written += 1

    def _serve(self, queue: str, lane: _Lane) -> None:
        while True:
            with self._lock:
                lane.ready.wait_for(lambda: lane.runs or self._closed, _IDLE_SECONDS)
                if not lane.runs:
                    del self._lanes[queue]
                    return
            self._send_round(queue, lane)

    def _send_round(self, queue: str, lane: _Lane) -> None:
        with self._lock:
            batches = self._take(lane)
        try:
            errors = self._emit(queue, batches)
        except Error as refusal:
            errors = [refusal] * len(batches)
        except Exception as bug:  # the handlers would wait until their run timeout
            _log.exception("cannot send output queue=%s", queue)
            errors = [Error(f"{type(bug).__name__}: {bug}")] * len(batches)
        for (run, channel, writes), error in zip(batches, errors, strict=True):
            if error is None:
                with self._lock:
                    channel.stored += len(writes)
                    channel.in_flight = []
            else:
                self._fail(run, channel, error)
            self.confirm(run)

    def _fail(self, run: Run, channel: Channel, error: Error) -> None:
        """Drops the pending writes. Without a lease, the task's outcome cannot report that, so it is logged."""
        with self._lock:
            dropped = [write for write in (*channel.in_flight, *channel.unsent) if isinstance(write, bytes)]
            channel.error, channel.in_flight = error, []
            channel.unsent.clear()
            if (lane := self._lanes.get(run.delivery.spec.queue)) is not None:
                lane.runs.pop(run, None)
        if isinstance(error, Aborted) and (
            items := sum(pb.OutputWrite.FromString(write).HasField("json") for write in dropped)
        ):
            _log.warning(
                "discarding unconfirmed output after a run timeout, shutdown or lost lease task=%s items=%d",
                run.id,
                items,
            )

    def _take(self, lane: _Lane) -> list[tuple[Run, Channel, list[Write]]]:
        """Fills one request. A run that does not fit entirely continues after the others."""
        batches: list[tuple[Run, Channel, list[Write]]] = []
        room = min(_REQUEST_BYTES, self._limits.message) - _REQUEST_OVERHEAD
        for run, channel in list(lane.runs.items())[:_BATCHES_MAX]:
            room -= _BATCH_OVERHEAD
            writes: list[Write] = []
            while channel.unsent and (_size(channel.unsent[0]) <= room or not (batches or writes)):
                writes.append(channel.unsent.popleft())
                room -= _size(writes[-1])
            if not writes:
                break
            channel.in_flight = writes
            batches.append((run, channel, writes))
            del lane.runs[run]
            if channel.unsent:
                lane.runs[run] = channel
        return batches

    def _emit(self, queue: str, batches: list[tuple[Run, Channel, list[Write]]]) -> list[Error | None]:
        request = pb.EmitRequest(queue=queue)
        for run, channel, writes in batches:
            batch = request.batches.add(task_id=run.id, fencing_token=run.token, offset=channel.stored)
            for write in writes:
                if isinstance(write, Checkpoint):
                    write.fill(batch.writes.add())
                else:
                    batch.writes.add().MergeFromString(write)
        while any(run.ours for run, _, _ in batches):
            try:
                response = self._calls.ask(_EMIT, request.SerializeToString(), monotonic() + CALL_TIMEOUT)
            except Error as error:
                if not is_transient(error):
                    raise
                self._calls.connection.closing.wait(RETRY_DELAY)
            else:
                return [_error_of(response.results[index]) for index in range(len(batches))]
        raise Aborted(_LEASE_ENDED)

    def _send_costs(self, run: Run, channel: Channel) -> None:
        with self._lock:
            reports = channel.reports
            request = throttle_pb.ReportCostRequest(task_id=run.id, fencing_token=run.token, costs=channel.costs)

        def done(response: bytes | Error) -> None:
            if isinstance(response, Error) and not isinstance(response, Aborted) and run.ours:
                _log.error("cost report rejected task=%s problem=%r", run.id, str(response))
                self._task_log(run, f"the broker rejected the cost report: {response}")
            with self._lock:
                channel.settled_reports = reports
                has_more = channel.reports > reports
            if has_more:
                self._send_costs(run, channel)
            self.confirm(run)

        call_broker(self._calls, "ThrottleService/ReportCost", request.SerializeToString(), done, lambda: run.ours)


def _size(write: Write) -> int:
    return (write.size + _WRITE_OVERHEAD if isinstance(write, Checkpoint) else len(write)) + _WRITE_OVERHEAD


def _error_of(result: pb.OutputBatchResult) -> Error | None:
    if result.failure == pb.OutputBatchResult.FAILURE_STALE_LEASE:
        return Aborted(_LEASE_ENDED)
    return OutputRejected(result.message) if result.failure else None
